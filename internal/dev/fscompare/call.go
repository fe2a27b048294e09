package fscompare

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// programs is how many each side has.
const programs = 4

func nodeOf(program int) int { return program / 2 }

// Call is one line of a sequence, such as "p2 root pwrite f1 4096 100 7".
type Call struct {
	Program int
	User    string
	Op      string
	Args    []string
}

func (c Call) String() string {
	return strings.TrimSpace(fmt.Sprintf("p%d %s %s %s", c.Program, c.User, c.Op, strings.Join(c.Args, " ")))
}

func byRoot(program int, op string, args ...string) Call { return Call{program, "root", op, args} }

// has says whether one of these words is the operation, an argument or a flag.
func (c Call) has(words ...string) bool {
	own := strings.Split(c.Op+"|"+strings.Join(c.Args, "|"), "|")
	return slices.ContainsFunc(own, func(word string) bool { return slices.Contains(words, word) })
}

// Parse reads the calls that a Failure has printed. Anything after a # is a comment.
func Parse(text string) (calls []Call, _ error) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		program, err := strconv.Atoi(strings.TrimPrefix(words[0], "p"))
		if err != nil || program < 0 || program >= programs || len(words) < 3 {
			return nil, fmt.Errorf("%q does not begin with a program, a user and an operation", line)
		}
		c := Call{program, words[1], words[2], words[3:]}
		if _, known := users[c.User]; !known {
			return nil, fmt.Errorf("%q has an unknown user", line)
		}
		if op := operationsByName[c.Op]; op.run == nil || len(op.kinds()) != len(c.Args) {
			return nil, fmt.Errorf("%q has an unknown operation, or a wrong number of arguments", line)
		}
		calls = append(calls, c)
	}
	return calls, nil
}

// args are those of a call.
type args []string

// int reads a number, or flags that are joined by |.
func (a args) int(i int) (value int) {
	for word := range strings.SplitSeq(a[i], "|") {
		if flag, known := symbols[word]; known {
			value |= flag
			continue
		}
		number, err := strconv.ParseInt(word, 0, 64)
		if err != nil {
			panic(fmt.Sprintf("%q is neither a number nor a flag", word))
		}
		value |= int(number)
	}
	return value
}

func (a args) int64(i int) int64 { return int64(a.int(i)) }

func (a args) uint32(i int) uint32 { return uint32(a.int(i)) }

// path spells out the names that would not fit into a line.
func (a args) path(i int) string {
	switch a[i] {
	case "LONGEST":
		return strings.Repeat("n", 255)
	case "TOO_LONG":
		return strings.Repeat("n", 256)
	case "ODD":
		return "\xff \n"
	}
	return a[i]
}
