// Package printable keeps text from a file, a disk, a program or a peer from steering a terminal. Its results are valid
// UTF-8. The caller limits their length.
package printable

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// Line returns text that can't pass for two lines. White space becomes blanks, and what can't be printed "?".
func Line(text string) string { return strings.Map(inLine, strings.ToValidUTF8(text, "?")) }

func inLine(r rune) rune {
	switch {
	case unicode.IsSpace(r):
		return ' '
	case !unicode.IsPrint(r):
		return '?'
	}
	return r
}

// Lines is [Line] for each line of a text.
func Lines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = Line(line)
	}
	return strings.Join(lines, "\n")
}

// Name escapes what can't be printed, so that two names of files never look the same.
func Name(name string) string {
	quoted := strconv.Quote(name)
	return quoted[1 : len(quoted)-1]
}

// Output is what a program printed without what only a terminal understands.
func Output(b []byte) string {
	return strings.TrimSpace(strings.ToValidUTF8(strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, string(terminalCodes.ReplaceAll(b, nil))), "?"))
}

var terminalCodes = regexp.MustCompile("\x1b\\[[0-9;?]*[ -/]*[@-~]")
