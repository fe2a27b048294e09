package tool

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// A grammar is a parsed synopsis:
//
//	-online       at the beginning: the option that chooses the form
//	status        a word that stands for itself
//	GROUP         an operand; GROUP... is one or more
//	-sys SYSTEM   an option with a value; -sys SYSTEM... takes all words up to the next option
//	[-n NODE]...  brackets mark what is optional, and dots behind them an option that may be repeated
//	[--wait=N]    an option whose value may be left out
type grammar struct {
	chooser     string
	Verbs       []string
	options     map[string]compatOption
	least, most int
}

type compatOption struct{ required, valued, mayHaveValue, list, repeats bool }

// A parsedLine is a command line, sorted by a grammar. An option without a value has one empty value.
type parsedLine struct {
	Options  map[string][]string
	Operands []string
}

func (l parsedLine) Has(option string) bool { return len(l.Options[option]) > 0 }

func (l parsedLine) Value(option string) string { return kit.ArgAt(l.Options[option], 0) }

func (l parsedLine) Operand(i int) string { return kit.ArgAt(l.Operands, i) }

var compatToken = regexp.MustCompile(`\[[^]]*\](?:\.\.\.)?|-\S+(?: [A-Z]\S*)?|\S+`)

func ParseCompat(synopsis string) grammar {
	g := grammar{options: map[string]compatOption{}}
	if strings.HasPrefix(synopsis, "-") {
		g.chooser, synopsis, _ = strings.Cut(synopsis, " ")
		g.options[g.chooser] = compatOption{}
	}
	for _, token := range compatToken.FindAllString(synopsis, -1) {
		required := token[0] != '['
		token, repeats := strings.CutSuffix(token, "]...")
		token, list := strings.CutSuffix(strings.Trim(token, "[]"), "...")
		switch {
		case token[0] == '-':
			name, _, valued := strings.Cut(token, " ")
			name, _, mayHaveValue := strings.Cut(name, "=")
			g.options[name] = compatOption{required, valued, mayHaveValue, list, repeats}
		case token == strings.ToLower(token):
			g.Verbs = append(g.Verbs, token)
		default:
			if g.most++; required {
				g.least++
			}
			if list {
				g.most = math.MaxInt16
			}
		}
	}
	return g
}

// Match finds the form that args fit. If there is none, it returns what is wrong, with the form that comes nearest.
func (t Command) Match(args []string) (meant *Form, line parsedLine, fault string) {
	fault, best := fmt.Sprintf("%q is not supported", strings.Join(args, " ")), -1
	if len(args) == 0 {
		fault = "an argument is missing"
	}
	for i, f := range t.Forms {
		g := ParseCompat(f.Synopsis)
		line, wrong := t.sort(g, args)
		chosen := g.chooser == "" || line.Has(g.chooser) && (t.Getopt || t.Spelled(args[0]) == g.chooser)
		verbs := line.Operands[:min(len(g.Verbs), len(line.Operands))]
		if !chosen || !slices.EqualFunc(verbs, g.Verbs, func(a, b string) bool { return t.Spelled(a) == b }) {
			continue
		}
		line.Operands = line.Operands[len(verbs):]
		if wrong = cmp.Or(wrong, g.lacks(line)); wrong == "" {
			return &t.Forms[i], line, ""
		}
		// A form that takes no operand is not meant by a line with further verbs.
		if nearness := len(verbs)<<8 + len(line.Options); nearness > best && (g.most > 0 || len(line.Operands) == 0 ||
			len(verbs) == 0) {
			meant, fault, best = &t.Forms[i], wrong, nearness
		}
	}
	return meant, parsedLine{}, fault
}

func (t Command) Spelled(word string) string { return cmp.Or(t.Aliases[word], word) }

// isOption: a text with blanks is a value, such as the arguments of a program, and so is a negative score.
func isOption(word string) bool {
	return len(word) > 1 && word[0] == '-' && !strings.Contains(word, " ") && (word[1] < '0' || word[1] > '9') &&
		word != "-INFINITY"
}

// sort tells options from operands. It goes on after a fault, so that the caller sees whether the form is meant.
func (t Command) sort(g grammar, args []string) (line parsedLine, fault string) {
	line.Options = map[string][]string{}
	args = slices.Clone(args)
	for len(args) > 0 {
		name, value, joined := args[0], "", false
		args = args[1:]
		switch {
		case t.Getopt && strings.HasPrefix(name, "--"):
			name, value, joined = strings.Cut(name, "=")
		case t.Getopt && len(name) > 1 && name[0] == '-':
			name, value = name[:2], name[2:]
			if joined = value != "" && g.options[t.Spelled(name)].valued; value != "" && !joined {
				args, value = append([]string{"-" + value}, args...), ""
			}
		case !isOption(name):
			line.Operands = append(line.Operands, name)
			continue
		}
		option, known := g.options[t.Spelled(name)]
		values := []string{value}
		if option.valued && !joined {
			n := 0
			for n < len(args) && !isOption(args[n]) && (n == 0 || option.list) {
				n++
			}
			values, args = args[:n:n], args[n:]
		}
		empty := slices.Contains(values, "") && t.Spelled(name) != t.MayBeEmpty
		switch {
		case !known:
			fault = cmp.Or(fault, name+" is not supported")
			continue
		case option.valued && (len(values) == 0 || empty):
			fault = cmp.Or(fault, name+" needs a value")
		case joined && !option.valued && !option.mayHaveValue:
			fault = cmp.Or(fault, name+" takes no value")
		case line.Has(t.Spelled(name)) && option.valued && !option.repeats:
			fault = cmp.Or(fault, name+" is given twice")
		}
		line.Options[t.Spelled(name)] = append(line.Options[t.Spelled(name)], values...)
	}
	return line, fault
}

func (g grammar) lacks(line parsedLine) string {
	for _, name := range slices.Sorted(maps.Keys(g.options)) {
		if g.options[name].required && !line.Has(name) {
			return name + " is missing"
		}
	}
	switch {
	case len(line.Operands) < g.least:
		return "an argument is missing"
	case len(line.Operands) > g.most:
		return fmt.Sprintf("%q is not supported", line.Operands[g.most])
	case slices.Contains(line.Operands[:min(len(line.Operands), 2)], ""): // from the third on, they may be values
		return "an argument is empty" // an unset variable of a script must not come to mean "all"
	}
	return ""
}
