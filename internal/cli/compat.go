package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// A compatTool is a command of another cluster product. As with a [vxTool], its synopses are its grammar, and nothing
// that it does not understand is ignored. It reads its own options, because pflag has no words behind a single dash.
type compatTool struct {
	name, short string
	// native is the command to look at for all that no form does.
	native string
	// getopt: options are letters that may be joined, as in -vf line, or words behind two dashes.
	getopt bool
	// mayBeEmpty is the one option whose value may be empty.
	mayBeEmpty string
	// aliases are other spellings of options and verbs.
	aliases map[string]string
	forms   []compatForm
	// instead has advice for options and verbs that have no form.
	instead map[string]string
}

// A compatForm is one way to call a tool.
type compatForm struct {
	// synopsis is the help and the [compatGrammar].
	synopsis string
	// native is Holdfast's own command for the same job; empty for the start of a node, which is systemd's.
	native string
	run    func(*compatCall) error
}

// A compatCall is a command line that fits a form.
type compatCall struct {
	*app
	compatLine
	ctx context.Context
	c   *client
}

// A compatFamily is the tools of one product.
type compatFamily struct {
	name, title string
	tools       []compatTool
}

func compatFamilies() []compatFamily {
	return []compatFamily{
		{"vcs", "Veritas Cluster Server", []compatTool{hastatus(), hagrp(), hares(), hasys(), hatype(), haclus(),
			hauser(), haconf(), hacf(), halog(), hastart(), hastop(), lltstat(), lltconfig(), gabconfig(), vxfenadm(),
			cpsadm()}},
		{"serviceguard", "Serviceguard", []compatTool{cmviewcl(), cmquerycl(), cmgetconf(), cmcheckconf(),
			cmapplyconf(), cmruncl(), cmhaltcl(), cmrunnode(), cmhaltnode(), cmrunpkg(), cmhaltpkg(), cmmodpkg()}},
		{"pacemaker", "Pacemaker", []compatTool{crmMon(), pcs(), crm(), crmAttribute(), crmMaster(), attrdUpdater(),
			crmNodeTool(), crmResourceTool()}},
	}
}

func compatTools() (all []compatTool) {
	for _, f := range compatFamilies() {
		all = append(all, f.tools...)
	}
	return all
}

func (a *app) compatCommands() []*cobra.Command {
	all := []*cobra.Command{a.compatCommand()}
	for _, t := range compatTools() {
		all = append(all, &cobra.Command{Use: t.name, Short: t.short, Hidden: true, DisableFlagParsing: true,
			RunE: func(c *cobra.Command, args []string) error { return a.runCompat(c.Context(), t, args) }})
	}
	return all
}

func (a *app) runCompat(ctx context.Context, t compatTool, args []string) error {
	args = a.takeAddress(args)
	asksForHelp := len(args) > 0 && slices.Contains([]string{"--help", "-help", "-h", "help"}, args[0]) ||
		slices.Contains(args, "--help")
	if asksForHelp {
		return t.help(a.Out)
	}
	form, line, fault := t.match(args)
	if fault != "" {
		return t.refuse(form, fault, args)
	}
	c, err := a.dial()
	if err != nil {
		return err
	}
	return form.run(&compatCall{app: a, compatLine: line, ctx: ctx, c: c})
}

// takeAddress takes the flags that all commands have out of a line that cobra has not parsed.
func (a *app) takeAddress(args []string) (rest []string) {
	flags := map[string]*string{"--api": &a.api, "--client-dir": &a.client}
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

func (t compatTool) usage(f *compatForm) string { return strings.TrimSpace(t.name + " " + f.synopsis) }

func (f compatForm) own() string {
	return either(f.native == "", "systemctl start holdfast", "holdfast "+f.native)
}

func (t compatTool) help(w io.Writer) error {
	text := t.short + ". Below each form stands Holdfast's own command.\n\n"
	for _, f := range t.forms {
		text += fmt.Sprintf("  %s\n      %s\n", t.usage(&f), f.own())
	}
	_, err := io.WriteString(w, text)
	return err
}

// refuse names the command to use instead. meant is the form that the line comes nearest to, or nil.
func (t compatTool) refuse(meant *compatForm, why string, args []string) error {
	native := t.native
	if meant != nil {
		why += "; the form is: " + t.usage(meant)
		native, _, _ = strings.Cut(cmp.Or(meant.native, native), " --")
	}
	f := &failure{code: errcode.Usage, message: t.name + ": " + why,
		next: fmt.Sprintf("%s --help lists its forms, and holdfast %s --help has the rest", t.name, native)}
	for _, arg := range slices.Backward(args) { // the first word that has advice wins
		key, _, _ := strings.Cut(arg, "=")
		if t.getopt && len(key) > 2 && key[0] == '-' && key[1] != '-' {
			key = key[:2]
		}
		f.next = cmp.Or(t.instead[key], f.next)
	}
	return f
}

// runNative runs one of Holdfast's commands against the same daemon.
func (a *app) runNative(ctx context.Context, s Streams, command string, flags, operands []string) error {
	root := (&app{Streams: s}).root()
	root.SetArgs(slices.Concat(strings.Fields(command), flags,
		[]string{"--api=" + a.api, "--client-dir=" + a.client, "--"}, operands))
	return root.ExecuteContext(ctx)
}

// native runs one of Holdfast's commands. Like the original tools, it prints nothing when it succeeds.
func (x *compatCall) native(command string, flags []string, operands ...string) error {
	quiet := x.Streams
	quiet.Out = io.Discard
	return x.runNative(x.ctx, quiet, command, flags, operands)
}

// aloud is native with its output.
func (x *compatCall) aloud(command string, flags []string, operands ...string) error {
	return x.runNative(x.ctx, x.Streams, command, flags, operands)
}

// flags translates the options that were given. It takes pairs of an option and Holdfast's flag; a flag that ends
// in = gets the option's value.
func (x *compatCall) flags(pairs ...string) (flags []string) {
	for pair := range slices.Chunk(pairs, 2) {
		for _, value := range x.options[pair[0]] {
			if !strings.HasSuffix(pair[1], "=") {
				value = ""
			}
			flags = append(flags, pair[1]+value)
		}
	}
	return flags
}

// runs makes a form that is one of Holdfast's commands with other names for its flags.
func runs(synopsis, command string, pairs ...string) compatForm {
	return compatForm{synopsis, command, func(x *compatCall) error {
		return x.native(command, x.flags(pairs...), x.operands...)
	}}
}

// begins is runs for a command that starts an operation.
func begins(synopsis, command string, pairs ...string) compatForm {
	return compatForm{synopsis, command, func(x *compatCall) error {
		return x.begin(command, x.flags(pairs...), x.operands...)
	}}
}

// begin starts an operation, and returns when the cluster has taken it up, as the ha commands and pcs do. Unlike
// --no-wait it reports a refusal, which the planner makes a moment after the request.
func (x *compatCall) begin(command string, flags []string, operands ...string) error {
	var out strings.Builder
	quiet := x.Streams
	quiet.Out = &out
	if err := x.runNative(x.ctx, quiet, command, append(flags, "--no-wait"), operands); err != nil {
		return err
	}
	var id uint64
	if _, err := fmt.Sscanf(out.String(), "operation %d:", &id); err != nil {
		return fmt.Errorf("holdfast %s has named no operation: %w", command, err)
	}
	ctx, cancel := context.WithTimeout(x.ctx, callLimit)
	defer cancel()
	stream, err := x.c.operations.Watch(ctx, connect.NewRequest(&v1.WatchOperationRequest{Id: id}))
	if err != nil {
		return x.c.failed(err)
	}
	defer stream.Close()
	for stream.Receive() {
		switch op := stream.Msg().GetOperation(); {
		case op.GetState() == v1.OperationState_OPERATION_STATE_FAILED:
			return operationFailure(op, false)
		case op.GetState() == v1.OperationState_OPERATION_STATE_DONE, stream.Msg().GetProgress() != "":
			return nil
		}
	}
	return &failure{code: errcode.Unknown, message: fmt.Sprintf("operation %d has not begun yet", id),
		next: fmt.Sprintf("follow it with: holdfast operation wait %d", id)}
}

// seconds is the value of an option that counts them; 0 without it.
func (x *compatCall) seconds(option string) (time.Duration, error) {
	n, err := strconv.ParseUint(cmp.Or(x.value(option), "0"), 10, 24)
	if err != nil {
		return 0, usage("%s %s: write a number of seconds", option, x.value(option))
	}
	return time.Duration(n) * time.Second, nil
}

// poll asks until the answer is yes. A daemon that does not answer is asked again: it may be starting. A limit of 0
// is none.
func (x *compatCall) poll(limit time.Duration, what string, done func() (bool, error)) error {
	for start := time.Now(); ; {
		ok, err := done()
		if ok || err != nil && !hasCode(err, errcode.Unreachable) {
			return err
		}
		if limit > 0 && time.Since(start) >= limit {
			return cmp.Or[error](err, &failure{code: errcode.WaitedTooLong,
				message: fmt.Sprintf("%s after %s", what, spanOf(limit)), next: "holdfast status says why"})
		}
		select {
		case <-x.ctx.Done():
			return x.ctx.Err()
		case <-time.After(vxPoll):
		}
	}
}

func hasCode(err error, code string) bool {
	f := new(failure)
	return errors.As(err, &f) && f.code == code
}

// printf writes a line without the blanks that padding leaves at its end.
func (x *compatCall) printf(format string, args ...any) {
	fmt.Fprintln(x.Out, strings.TrimRight(fmt.Sprintf(format, args...), " "))
}

// either is one of two words.
func either(is bool, then, otherwise string) string {
	if is {
		return then
	}
	return otherwise
}
