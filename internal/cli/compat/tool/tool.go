package tool

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// A Command is a command of another cluster product. Its synopses are its grammar, and nothing
// that it does not understand is ignored. It reads its own options, because pflag has no words behind a single dash.
type Command struct {
	Name, Short string
	// Native is the command to look at for all that no form does.
	Native string
	// Getopt: options are letters that may be joined, as in -vf line, or words behind two dashes.
	Getopt bool
	// MayBeEmpty is the one option whose value may be empty.
	MayBeEmpty string
	// Aliases are other spellings of options and verbs.
	Aliases map[string]string
	Forms   []Form
	// Instead has advice for options and verbs that have no form.
	Instead map[string]string
}

// A Form is one way to call a tool.
type Form struct {
	// Synopsis is the help and the grammar.
	Synopsis string
	// Native is Holdfast's own command for the same job; empty for the start of a node, which is systemd's.
	Native string
	Run    func(*Call) error
}

// NewForm makes a form that has code of its own. [Runs] and [Begins] make those that only rename flags.
func NewForm(synopsis, native string, run func(*Call) error) Form {
	return Form{Synopsis: synopsis, Native: native, Run: run}
}

// A Call is a command line that fits a form.
type Call struct {
	*kit.App
	parsedLine
	Ctx    context.Context
	Client *kit.Client
}

func RunCompat(ctx context.Context, a *kit.App, t Command, args []string) error {
	args = takeAddress(a, args)
	asksForHelp := len(args) > 0 && slices.Contains([]string{"--help", "-help", "-h", "help"}, args[0]) ||
		slices.Contains(args, "--help")
	if asksForHelp {
		return t.help(a.Out)
	}
	form, line, fault := t.Match(args)
	if fault != "" {
		return t.Refuse(form, fault, args)
	}
	c, err := a.Dial()
	if err != nil {
		return err
	}
	return form.Run(&Call{App: a, parsedLine: line, Ctx: ctx, Client: c})
}

// takeAddress takes the flags that all commands have out of a line that cobra has not parsed.
func takeAddress(a *kit.App, args []string) (rest []string) {
	flags := map[string]*string{"--api": &a.API, "--client-dir": &a.ClientDir}
	for i := 0; i < len(args); i++ {
		name, value, joined := strings.Cut(args[i], "=")
		switch to := flags[name]; {
		case to != nil && joined:
			*to = value
		case to != nil && i+1 < len(args):
			i++
			*to = args[i]
		default:
			rest = append(rest, args[i])
		}
	}
	return rest
}

func (t Command) Usage(f *Form) string { return strings.TrimSpace(t.Name + " " + f.Synopsis) }

func (f Form) Own() string {
	return kit.Either(f.Native == "", "systemctl start holdfast", "holdfast "+f.Native)
}

func (t Command) help(w io.Writer) error {
	text := t.Short + ". Below each form stands Holdfast's own command.\n\n"
	for _, f := range t.Forms {
		text += fmt.Sprintf("  %s\n      %s\n", t.Usage(&f), f.Own())
	}
	_, err := io.WriteString(w, text)
	return err
}

// Refuse names the command to use instead. meant is the form that the line comes nearest to, or nil.
func (t Command) Refuse(meant *Form, why string, args []string) error {
	native := t.Native
	if meant != nil {
		why += "; the form is: " + t.Usage(meant)
		native, _, _ = strings.Cut(cmp.Or(meant.Native, native), " --")
	}
	f := &kit.Failure{Code: errcode.Usage, Message: t.Name + ": " + why,
		Next: fmt.Sprintf("%s --help lists its forms, and holdfast %s --help has the rest", t.Name, native)}
	for _, arg := range slices.Backward(args) { // the first word that has advice wins
		key, _, _ := strings.Cut(arg, "=")
		if t.Getopt && len(key) > 2 && key[0] == '-' && key[1] != '-' {
			key = key[:2]
		}
		f.Next = cmp.Or(t.Instead[key], f.Next)
	}
	return f
}

// Native runs one of Holdfast's commands. Like the original tools, it prints nothing when it succeeds.
func (x *Call) Native(command string, flags []string, operands ...string) error {
	quiet := x.Streams
	quiet.Out = io.Discard
	return x.RunNative(x.Ctx, quiet, command, flags, operands)
}

// Aloud is native with its output.
func (x *Call) Aloud(command string, flags []string, operands ...string) error {
	return x.RunNative(x.Ctx, x.Streams, command, flags, operands)
}

// Flags translates the options that were given. It takes pairs of an option and Holdfast's flag; a flag that ends
// in = gets the option's value.
func (x *Call) Flags(pairs ...string) (flags []string) {
	for pair := range slices.Chunk(pairs, 2) {
		for _, value := range x.Options[pair[0]] {
			if !strings.HasSuffix(pair[1], "=") {
				value = ""
			}
			flags = append(flags, pair[1]+value)
		}
	}
	return flags
}

// Runs makes a form that is one of Holdfast's commands with other names for its flags.
func Runs(synopsis, command string, pairs ...string) Form {
	return Form{synopsis, command, func(x *Call) error {
		return x.Native(command, x.Flags(pairs...), x.Operands...)
	}}
}

// Begins is runs for a command that starts an operation.
func Begins(synopsis, command string, pairs ...string) Form {
	return Form{synopsis, command, func(x *Call) error {
		return x.Begin(command, x.Flags(pairs...), x.Operands...)
	}}
}

// Begin starts an operation, and returns when the cluster has taken it up, as the ha commands and pcs do. Unlike
// --no-wait it reports a refusal, which the planner makes a moment after the request.
func (x *Call) Begin(command string, flags []string, operands ...string) error {
	var out strings.Builder
	quiet := x.Streams
	quiet.Out = &out
	if err := x.RunNative(x.Ctx, quiet, command, append(flags, "--no-wait"), operands); err != nil {
		return err
	}
	var id uint64
	if _, err := fmt.Sscanf(out.String(), "operation %d", &id); err != nil { // its site may follow
		return fmt.Errorf("holdfast %s has named no operation: %w", command, err)
	}
	ctx, cancel := context.WithTimeout(x.Ctx, kit.CallLimit)
	defer cancel()
	stream, err := x.Client.Operations.Watch(ctx, &v1.WatchOperationRequest{Id: id})
	if err != nil {
		return x.Client.Failed(err)
	}
	defer stream.Close()
	for stream.Receive() {
		switch op := stream.Msg().GetOperation(); {
		case op.GetState() == v1.OperationState_OPERATION_STATE_FAILED:
			return apiview.OrderFailure(op, false)
		case op.GetState() == v1.OperationState_OPERATION_STATE_DONE, stream.Msg().GetProgress() != "":
			return nil
		}
	}
	return &kit.Failure{Code: errcode.Unknown, Message: fmt.Sprintf("operation %d has not begun yet", id),
		Next: fmt.Sprintf("follow it with: holdfast operation wait %d", id)}
}

// Seconds is the value of an option that counts them; 0 without it.
func (x *Call) Seconds(option string) (time.Duration, error) {
	n, err := strconv.ParseUint(cmp.Or(x.Value(option), "0"), 10, 24)
	if err != nil {
		return 0, kit.Usage("%s %s: write a number of seconds", option, x.Value(option))
	}
	return time.Duration(n) * time.Second, nil
}

// Poll asks until the answer is yes. A daemon that does not answer is asked again: it may be starting. A limit of 0
// is none.
func (x *Call) Poll(limit time.Duration, what string, done func() (bool, error)) error {
	start := time.Now()
	return x.App.Wait(x.Ctx, func(*kit.Progress) (bool, error) {
		ok, err := done()
		if ok || err != nil && !kit.HasCode(err, errcode.Unreachable) {
			return ok, err
		}
		if limit > 0 && time.Since(start) >= limit {
			return false, cmp.Or[error](err, &kit.Failure{Code: errcode.WaitedTooLong,
				Message: fmt.Sprintf("%s after %s", what, kit.SpanOf(limit)), Next: "holdfast status says why"})
		}
		return false, nil
	})
}

// Printf writes a line without the blanks that padding leaves at its end.
func (x *Call) Printf(format string, args ...any) {
	fmt.Fprintln(x.Out, strings.TrimRight(fmt.Sprintf(format, args...), " "))
}
