package setupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
)

// setupOptions are the flags of holdfast setup.
type setupOptions struct {
	file, join, preflight string
	check, noWait         bool
	openFirewall          bool
	// talk asks a person; nil: there is none.
	talk *setup.Interview
}

// guided: a person runs the command, and it makes the response file itself.
func (o setupOptions) guided() bool { return o.file == "" }

func Command(a *kit.App) *cobra.Command {
	var o setupOptions
	var example bool
	c := &cobra.Command{
		Use: "setup [--join FILE | -r FILE]", Short: "Make a cluster on this machine, or join one",
		Args: kit.Args(0, 0),
		Long: `Make a cluster on this machine, or join one. The node starts now and at boot.

On the first machine, run it without options. It asks for names, addresses and
a coordination point, checks the machine, shows its plan, and prints a token for
each other machine. There, run it with --join.

The answers become a response file, ` + savedResponse + `. With -r the
command asks nothing, and can also apply a configuration and add users.

It skips steps that are done: after an interruption, run the
command again.`,
		Example: "  holdfast setup\n  holdfast setup --join -\n  holdfast setup --example > n1.yaml\n" +
			"  holdfast setup -r n1.yaml --check\n  holdfast setup -r n1.yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case example && (o.file != "" || o.join != "" || o.check):
				return kit.Usage("--example stands alone").Hint(cmd)
			case example:
				_, err := fmt.Fprint(a.Out, setup.Example)
				return err
			case o.file != "" && o.join != "":
				return kit.Usage("give either --join or -r").Hint(cmd)
			case !slices.Contains([]string{"", "stop", "warn", "skip"}, o.preflight):
				return kit.Usage("--preflight %s: write stop, warn or skip", o.preflight)
			case o.guided():
				o.preflight = cmp.Or(o.preflight, "stop")
				return guideSetup(cmd.Context(), a, o)
			}
			return setupFromFile(cmd.Context(), a, o.file, o)
		},
	}
	f := c.Flags()
	f.StringVarP(&o.file, "response", "r", "", "the response file, - for standard input")
	f.StringVar(&o.join, "join", "", "join a cluster with the token in this file, - to paste it")
	f.StringVar(&o.preflight, "preflight", "",
		"checks of machine and network: stop at a failure, warn, or skip them (default stop; with -r warn)")
	f.BoolVar(&o.check, "check", false, "only report faults, and what there is to do")
	f.BoolVar(&example, "example", false, "print a response file with comments")
	f.BoolVar(&o.noWait, "no-wait", false, "do not wait for other nodes: leave what needs them to the next run")
	f.BoolVar(&o.openFirewall, "open-firewall", false, "open the cluster's ports in firewalld without a question")
	kit.Must(c.MarkFlagFilename("response", "yaml", "yml"))
	return c
}

func setupFromFile(ctx context.Context, a *kit.App, name string, o setupOptions) error {
	f, err := readSetup(a, name)
	if err != nil {
		return err
	}
	s, err := planSetup(ctx, a, f, o)
	if err != nil {
		return err
	}
	if o.check {
		return s.tell()
	}
	return s.run(ctx)
}

// setupRun carries a plan out.
type setupRun struct {
	*kit.App
	*setup.Plan
	setupOptions
	c *kit.Client
	// Steps begun, and changes made.
	step, changes int
}

// errLater ends a run that leaves the rest to the next one.
var errLater = errors.New("later")

// readSetup reads a response file.
func readSetup(a *kit.App, name string) (*setup.File, error) {
	var text []byte
	var err error
	shown, dir := name, filepath.Dir(name)
	if name == "-" {
		shown, dir = "standard input", "."
		text, err = io.ReadAll(io.LimitReader(a.In, kit.MaxFile))
	} else {
		text, err = kit.ReadFile(name)
	}
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return nil, &kit.Failure{Code: errcode.Usage, Message: err.Error()}
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	return setup.Read(shown, text, dir, host), nil
}

// planSetup checks a response file, and the machine.
func planSetup(ctx context.Context, a *kit.App, f *setup.File, o setupOptions) (*setupRun, error) {
	local := *a
	local.API = filepath.Join(f.Response.GetRunDir(), filepath.Base(kit.DefaultAPI))
	c, err := local.Dial()
	if err != nil {
		return nil, err
	}
	known := setup.Known{}
	if f.Own != nil {
		known = knownOf(ctx, c)
	}
	plan, faults := f.Check(known)
	if len(faults) > 0 {
		return nil, kit.BadConfig(faults)
	}
	s := &setupRun{App: &local, Plan: plan, setupOptions: o, c: c}
	if s.GetJoin() != nil || o.check { // the members connect to a joining machine during the checks
		if err := s.offerFirewall(ctx); err != nil {
			return nil, err
		}
	}
	return s, s.checkMachine(ctx)
}

// knownOf the node, if it answers.
func knownOf(ctx context.Context, c *kit.Client) (k setup.Known) {
	ctx, cancel := context.WithTimeout(ctx, kit.CompleteLimit)
	defer cancel()
	if m, err := kit.Call(ctx, c, c.Config.Export, &v1.ExportRequest{}); err == nil {
		k.Configuration = m.GetConfiguration()
	}
	if m, err := kit.Call(ctx, c, c.Quorum.Show, &v1.ShowQuorumRequest{}); err == nil {
		k.Points = append(kit.NamesOf(m.GetWanted()), pointNames(m.GetPoints())...)
	}
	return k
}

func pointNames(list []*v1.PointInfo) (names []string) {
	for _, p := range list {
		names = append(names, p.GetPoint().GetName())
	}
	return names
}

// A setupStep does one thing, or sees that it is done.
type setupStep struct {
	name string
	do   func(context.Context) error
}

func (s *setupRun) steps() []setupStep {
	all := []setupStep{{"state directory", s.makeState}, {"daemon", s.startDaemon}, {"membership", s.awaitMember}}
	if s.GetJoin() != nil {
		return all
	}
	if len(s.Others()) > 0 || s.Documents != nil {
		all = append(all, setupStep{"configuration", s.configure})
	}
	if len(s.Users) > 0 {
		all = append(all, setupStep{"users", s.addUsers})
	}
	if s.GetTokensInto() != "" {
		all = append(all, setupStep{"tokens", s.makeTokens})
	}
	if len(s.GetPoints()) > 0 {
		if len(s.Others()) > 0 {
			all = append(all, setupStep{"other nodes", s.awaitOthers})
		}
		all = append(all, setupStep{"coordination points", s.addPoints})
	}
	return all
}

// tell what there is to do.
func (s *setupRun) tell() error {
	var names []string
	for _, step := range s.steps() {
		names = append(names, step.name)
	}
	_, err := fmt.Fprintf(s.Out, "no faults; nothing was changed\nsteps for %s: %s\n", s.GetNode(),
		strings.Join(names, ", "))
	return err
}

func (s *setupRun) run(ctx context.Context) error {
	if s.GetJoin() == nil {
		if err := s.offerFirewall(ctx); err != nil {
			return err
		}
	}
	all := s.steps()
	for i, step := range all {
		s.step = i + 1
		fmt.Fprintf(s.Out, "%d/%d %s\n", i+1, len(all), step.name)
		err := step.do(ctx)
		if errors.Is(err, errLater) {
			var left []string
			for _, l := range all[i+1:] {
				left = append(left, l.name)
			}
			if len(left) == 0 {
				return nil
			}
			_, err = fmt.Fprintf(s.Out, "left to the next run: %s\n", strings.Join(left, ", "))
			return err
		}
		if err != nil {
			return afterwards(err)
		}
	}
	if s.Defaults() {
		if err := os.RemoveAll(unfinishedSetup); err != nil {
			return err
		}
	}
	if s.changes == 0 {
		_, err := fmt.Fprintf(s.Out, "%s is set up; there was nothing to do\n", s.GetNode())
		return err
	}
	_, err := fmt.Fprintf(s.Out, "%s is set up\n", s.GetNode())
	return err
}

// afterwards says that the rest is not lost.
func afterwards(err error) error {
	f := *kit.FailureOf(err)
	const again = "repeat the command when you are ready: it goes on from here"
	if f.Next == "" {
		f.Next = again
	} else {
		f.Next += "; then repeat this command: it goes on from here"
	}
	return &f
}

func (s *setupRun) done(format string, args ...any) {
	s.changes++
	s.say(format, args...)
}

func (s *setupRun) say(format string, args ...any) {
	fmt.Fprintf(s.Out, "    "+format+"\n", args...)
}
