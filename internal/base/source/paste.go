package source

import (
	"regexp"
	"strings"
)

var (
	// prompt matches "[root@a ~]# ", "root@a:~# ", "a:~ # ", "a# ", "$ ", and "crm(live)configure# ".
	prompt = regexp.MustCompile(`^ *(\[[\w.-]+@[^\]\n]+\] ?[#$]|[\w.-]+@[\w.-]+(:[^\s#$]*)? ?[#$>]|` +
		`[\w.-]+:[~/][^\s#$]* ?[#$]|[A-Za-z][\w.-]*#|\$|crm\([^)\n]*\)\w*#)( +|$)`)
	// shows matches commands that print a configuration, or change nothing.
	shows = regexp.MustCompile(`^(sudo +)?(\S*/)?($|(cat|less|more|cd|ls|pwd|clear|exit|quit|cibadmin|cmgetconf|` +
		`haconf|hacf)( |$)|pcs +(config|cluster +cib)( |$)|(crm +)?(configure *)?(show( |$)|$)|crm$)`)
	// markup matches what stands around a listing in a guide, and what a pager leaves.
	markup = regexp.MustCompile("^ *(```\\w*|--More--(\\(\\d+%\\))?|\\(END\\)) *$")
	// colours matches those of crmsh, and of grep.
	colours = regexp.MustCompile("\x1b(\\[[0-9;]*[mK]|\\(B)")
)

// WithoutColours takes out the codes by which a program has coloured its text for a terminal.
func WithoutColours(text string) string { return colours.ReplaceAllString(text, "") }

// Pasted takes out what stands around a configuration that was copied from a terminal or a guide. All places stay as
// they are. What follows a prompt stays if isStatement says so, which may be nil. Any other command may have changed
// the configuration, and is an error.
func Pasted(file, text string, errs *Errors, isStatement func(string) bool) string {
	var out strings.Builder
	number, continued := 0, false
	for line := range strings.Lines(WithoutColours(text)) {
		number++
		bare := strings.TrimRight(line, " \t\n")
		start := len(prompt.FindString(bare))
		if rest := strings.TrimLeft(bare, " "); continued && strings.HasPrefix(rest, "> ") {
			start = len(bare) - len(rest) + 1
		}
		switch command := bare[start:]; {
		case markup.MatchString(bare):
			line = "\n"
		case start == 0:
		case continued, isStatement != nil && isStatement(command) && !shows.MatchString(command):
			line = strings.Repeat(" ", start) + line[start:]
		case shows.MatchString(command):
			line = "\n"
		default:
			errs.Add(Pos{File: file, Line: number, Column: 1}, "this line is a shell's prompt with a command",
				"remove it, and keep only the configuration")
			line = "\n"
		}
		continued = strings.HasSuffix(bare, `\`)
		out.WriteString(line)
	}
	return out.String()
}

// Typeset names the cause if a text that can't be read has the quotes or dashes of a word processor; else it is empty.
func Typeset(text string) (fix string) {
	switch {
	case strings.ContainsAny(text, "“”„‘’″"):
		return `it has the quotes of a word processor: write " in their place`
	case strings.ContainsAny(text, "–—−‑"):
		return "it has the dash of a word processor: write - in its place"
	}
	return ""
}
