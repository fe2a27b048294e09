package machine

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// A line is the arguments of a command. Reading it notes the first thing that is wrong.
type line struct {
	operands []string
	flags    map[string][]string
	err      error
	// ask is for the few commands whose request depends on what there is.
	ask func(to operation.Target, request, answer proto.Message) error
}

// switches are the flags without a value.
var switches = []string{"init", "shared", "remove", "fs", "read-only", "force"}

// parse refuses what is not in commands.
func parse(arguments []string) (command, *line, error) {
	for _, argument := range arguments {
		if strings.ContainsFunc(argument, func(r rune) bool { return r < ' ' }) {
			return command{}, nil, refuse(api.CodeBadRequest, "%q has a control character", argument)
		}
	}
	for _, c := range commands {
		words := strings.Fields(c.words)
		if len(arguments) >= len(words) && slices.Equal(arguments[:len(words)], words) {
			l, err := c.parse(arguments[len(words):])
			return c, l, err
		}
	}
	return command{}, nil,
		refuse(api.CodeBadRequest, "this command does not run through the API: use a shell on the node")
}

func (c command) parse(arguments []string) (*line, error) {
	l := &line{flags: map[string][]string{}}
	for i := 0; i < len(arguments); i++ {
		flag, value, hasValue := strings.Cut(arguments[i], "=")
		name := strings.TrimPrefix(flag, "--")
		switch {
		case !strings.HasPrefix(flag, "-"):
			l.operands = append(l.operands, arguments[i])
			continue
		case !slices.Contains(strings.Fields(c.flags), name):
			return nil, refuse(api.CodeBadRequest, "holdfast %s takes no %q through the API", c.words, flag)
		case hasValue:
		case slices.Contains(switches, name):
			value = "true"
		case i+1 < len(arguments):
			i++
			value = arguments[i]
		}
		if value == "" && name != "name" {
			l.wrong("%s needs a value", flag)
		}
		l.flags[name] = append(l.flags[name], value)
	}
	return l, nil
}

func (l *line) wrong(format string, args ...any) {
	l.err = cmp.Or(l.err, operation.Refuse(errcode.Usage, "", format, args...))
}

// next takes an operand.
func (l *line) next() string {
	if len(l.operands) == 0 {
		l.wrong("an argument is missing")
		return ""
	}
	first := l.operands[0]
	l.operands = l.operands[1:]
	return first
}

// rest takes all operands, and at least one.
func (l *line) rest() []string {
	all := []string{l.next()}
	all, l.operands = append(all, l.operands...), nil
	return all
}

// inGroup splits GROUP/NAME for names of one disk group.
func (l *line) inGroup(operands ...string) (group string, names []string) {
	for _, operand := range operands {
		own, name, _ := strings.Cut(operand, "/")
		if group = cmp.Or(group, own); own == "" || name == "" || own != group {
			l.wrong("%q: write GROUP/NAME, with the same group for all", operand)
		}
		names = append(names, name)
	}
	return group, names
}

// replica takes GROUP or GROUP/NAME.
func (l *line) replica() (group, name string) {
	group, name, _ = strings.Cut(l.next(), "/")
	return group, name
}

func (l *line) text(flag string) string {
	if values := l.flags[flag]; len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

func (l *line) has(flag string) bool {
	on, err := strconv.ParseBool(cmp.Or(l.text(flag), "false"))
	if err != nil {
		l.wrong("--%s is true or false", flag)
	}
	return on
}

func (l *line) count(flag string) uint32 {
	n, err := strconv.ParseUint(cmp.Or(l.text(flag), "0"), 10, 32)
	if err != nil {
		l.wrong("--%s takes a number", flag)
	}
	return uint32(n)
}

// size is never 0, which would mean all the room there is.
func (l *line) size(text string) int64 {
	n, err := human.ParseSize(text)
	if err != nil || n == 0 {
		l.wrong("%q is not a size; write 512M, 10G or 1.5T", text)
	}
	return n
}
