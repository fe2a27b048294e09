package enrol

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
	"github.com/holdfast-ha/holdfast/internal/node/setup/setuppb"
)

// Options are the flags of holdfast setup.
type Options struct {
	ResponseFile, TokenFile string
	// Checks of the machine: "stop" at a failure, "warn" or "skip".
	Checks                          string
	OnlyCheck, NoWait, OpenFirewall bool
	// talk asks a person; nil: there is none.
	talk *setup.Interview
}

// A Terminal is what the command lends to a set-up.
type Terminal struct {
	admin.Session
	In          io.Reader
	Interactive bool
	// Dial connects with the first call.
	Dial func(socket string) (*Node, error)
}

// A Node is the daemon that a set-up starts.
type Node struct {
	Address string
	Ask     operation.Daemon
	Config  apiclient.ConfigService
	// Located turns an error of Config into a failure that names the lines of the documents. Notes prints so.
	Located func(error, *config.Documents) error
	Notes   func(*config.Documents, []*v1.Fault)
	// ChangePoints does what holdfast quorum add does.
	ChangePoints func(context.Context, *v1.ChangeQuorumRequest) error
}

// callLimit is how long an answer may take.
const callLimit = 30 * time.Second

// Run a set-up, or the rest of one that was interrupted.
func Run(ctx context.Context, a *Terminal, o Options) error {
	if o.guided() {
		o.Checks = cmp.Or(o.Checks, "stop")
		return guideSetup(ctx, a, o)
	}
	return setupFromFile(ctx, a, o.ResponseFile, o)
}

// guided: a person runs the command, and it makes the response file itself.
func (o Options) guided() bool { return o.ResponseFile == "" }

func setupFromFile(ctx context.Context, a *Terminal, name string, o Options) error {
	f, err := readSetup(a, name)
	if err != nil {
		return err
	}
	s, err := planSetup(ctx, a, f, o)
	if err != nil {
		return err
	}
	if o.OnlyCheck {
		return s.tell()
	}
	return s.run(ctx)
}

// setupRun carries a plan out.
type setupRun struct {
	*Terminal
	*setup.Plan
	Options
	c *Node
	// Steps begun, and changes made.
	step, changes int
	report        setuppb.Report
}

// errLater ends a run that leaves the rest to the next one.
var errLater = errors.New("later")

// readSetup reads a response file.
func readSetup(a *Terminal, name string) (*setup.File, error) {
	var text []byte
	var err error
	shown, dir := name, filepath.Dir(name)
	if name == "-" {
		shown, dir = "standard input", "."
		text, err = io.ReadAll(io.LimitReader(a.In, admin.MaxFile))
	} else {
		text, err = admin.ReadFile(name)
	}
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return nil, &failure.Error{Code: errcode.Usage, Message: err.Error()}
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	return setup.Read(shown, text, dir, host), nil
}

// planSetup checks a response file, and the machine.
func planSetup(ctx context.Context, a *Terminal, f *setup.File, o Options) (*setupRun, error) {
	c, err := a.Dial(filepath.Join(f.Response.GetRunDir(), filepath.Base(admin.DefaultAPI)))
	if err != nil {
		return nil, err
	}
	known := setup.Known{}
	if f.Own != nil {
		if known, err = knownOf(ctx, c); err != nil {
			return nil, err
		}
	}
	plan, faults := f.Check(known)
	if len(faults) > 0 {
		return nil, admin.BadConfig(faults)
	}
	s := &setupRun{Terminal: a, Plan: plan, Options: o, c: c}
	if s.GetJoin() != nil || o.OnlyCheck { // the members connect to a joining machine during the checks
		if err := s.offerFirewall(ctx); err != nil {
			return nil, err
		}
	}
	return s, s.checkMachine(ctx)
}

// knownOf the node. One that does not run, or has yet to join, knows nothing. One that fails to answer is an error:
// the plan would do again what is done.
func knownOf(ctx context.Context, c *Node) (setup.Known, error) {
	var quorum *v1.ShowQuorumResponse
	exported, err := operation.Ask[v1.ExportResponse](ctx, c.Ask, &v1.ExportRequest{})
	if err == nil {
		quorum, err = operation.Ask[v1.ShowQuorumResponse](ctx, c.Ask, &v1.ShowQuorumRequest{})
	}
	if code := codeOf(err); code == errcode.Unreachable || code == errcode.Conflict {
		return setup.Known{}, nil
	}
	if err != nil {
		return setup.Known{}, err
	}
	points := append(named.Names(quorum.GetWanted()), pointNames(quorum.GetPoints())...)
	return setup.Known{Configuration: exported.GetConfiguration(), Points: points}, nil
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

// stepsOfOwnNode come first, and make this machine a member.
const stepsOfOwnNode = 3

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
	if len(s.Zones()) > 0 {
		all = append(all, setupStep{"zones", s.setZones})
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
			s.leaveFrom(i + 1)
			if len(s.report.Left) == 0 {
				return nil
			}
			_, err = fmt.Fprintf(s.Out, "left to the next run: %s\n", strings.Join(s.report.Left, ", "))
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
	f := *failure.Of(err)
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
