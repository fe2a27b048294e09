package enrol

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/admin/statedir"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
)

// SavedResponse has the answers of a guided set-up.
const SavedResponse = "/etc/holdfast/setup.yaml"

func guideSetup(ctx context.Context, a *Terminal, o Options) error {
	if admin.IsNode() {
		return resumeSetup(ctx, a, o)
	}
	if identity.Occupied(admin.DefaultStateDir) {
		return &failure.Error{Code: errcode.Conflict,
			Message: admin.DefaultStateDir + " has files of an earlier use; nothing was changed",
			Next: "deport this machine's disk groups, run systemctl stop holdfast-volumes, " +
				"and move the directory away"}
	}
	if os.Geteuid() != 0 && !o.OnlyCheck {
		fmt.Fprintln(a.Err, "warning: you are not root, so the checks will fail")
	}
	talk := setup.NewInterview(a.In, a.Out, a.Interactive)
	o.talk = talk
	draft, err := draft(ctx, a, talk, o.TokenFile)
	if err != nil {
		return unanswered(err)
	}
	s, err := planSetup(ctx, a, draft.File(SavedResponse), o)
	if err != nil {
		return err
	}
	if o.OnlyCheck {
		fmt.Fprintf(a.Out, "\n%s\n", draft.Text())
		return s.tell()
	}
	if o.TokenFile == "" {
		s.showPlan()
		if yes, err := talk.Confirm(ctx, "Go ahead?"); err != nil {
			return unanswered(err)
		} else if !yes {
			return &failure.Error{Message: "cancelled; nothing was changed"}
		}
	}
	dir := filepath.Dir(SavedResponse)
	err = os.MkdirAll(dir, 0o755)
	for name, token := range draft.Tokens {
		err = errors.Join(err, writeSecret(filepath.Join(dir, name), token+"\n"))
	}
	err = errors.Join(err, writeSecret(SavedResponse, string(draft.Text())), writeSecret(unfinishedSetup, ""))
	if err != nil {
		return err
	}
	return s.run(ctx)
}

// resumeSetup goes on with a set-up that was interrupted. It never repeats one that has ended: that would bring back
// nodes and coordination points that were removed since.
func resumeSetup(ctx context.Context, a *Terminal, o Options) error {
	if _, err := os.Stat(unfinishedSetup); err != nil {
		return &failure.Error{Code: errcode.Conflict, Message: "this machine is a node already; nothing was changed",
			Next: "holdfast status shows its cluster, and holdfast node token NODE invites another machine"}
	}
	fmt.Fprintf(a.Out, "going on with %s\n", SavedResponse)
	return setupFromFile(ctx, a, SavedResponse, o)
}

// unfinishedSetup exists from the first step of a guided set-up to the last.
const unfinishedSetup = SavedResponse + ".unfinished"

func unanswered(err error) error {
	if errors.Is(err, setup.ErrNoAnswer) {
		return &failure.Error{Code: errcode.Usage, Message: err.Error() + "; nothing was changed",
			Next: "answer on a terminal, or name the response file with -r"}
	}
	return err
}

func draft(ctx context.Context, a *Terminal, talk *setup.Interview, join string) (d *setup.Draft, err error) {
	switch {
	case join == "":
		fmt.Fprintln(a.Out, "This makes a new cluster. To join one, press Ctrl-C and run: holdfast setup --join -")
		return talk.NewCluster(ctx)
	case join == "-":
		err = talk.Ask(ctx, "Token?", "", func(token string) (err error) {
			d, err = setup.Joining(token)
			return err
		})
		return d, err
	case strings.HasPrefix(join, "holdfast-join-"):
		return nil,
			&failure.Error{Code: errcode.Usage, Message: "--join takes a file: every user can read a command line",
				Next: "run holdfast setup --join - and paste the token"}
	}
	token, err := admin.ReadFile(join)
	if err != nil {
		return nil, failure.Usage("%v", err)
	}
	if d, err = setup.Joining(string(token)); err != nil {
		return nil, statedir.JoinFailure(err)
	}
	return d, nil
}

// checkMachine reports the checks of the machine and its network.
func (s *setupRun) checkMachine(ctx context.Context) error {
	if s.Checks == "skip" {
		return nil
	}
	failed := false
	s.Preflight(ctx, func(f setup.Finding) {
		failed = failed || f.Level == setup.Failed
		fmt.Fprintf(s.Err, "  %-8s%s\n", f.Level, f.Text)
		if f.Level != setup.OK {
			s.recordWarning("%s", f.Text)
		}
	})
	if failed && s.Checks == "stop" && ctx.Err() == nil {
		return &failure.Error{Code: errcode.Conflict,
			Message: "a check has failed; nothing " + human.Either(s.changes > 0, "else ", "") + "was changed",
			Next:    "repair that and repeat the command, or go on in spite of it with --preflight warn"}
	}
	return ctx.Err()
}

func (s *setupRun) showPlan() {
	addresses := func(n *v1.Node) string {
		var all []string
		for _, l := range n.GetLinks() {
			all = append(all, l.GetAddress())
		}
		return n.GetName() + " (" + strings.Join(all, ", ") + ")"
	}
	fmt.Fprintln(s.Out, "The plan:")
	s.say("save the answers in %s", SavedResponse)
	s.say("make cluster %s with this machine as %s", s.GetCluster(), addresses(s.Self()))
	s.say("start the node, now and at every boot")
	for _, n := range s.Others() {
		s.say("print a token for %s", addresses(n))
	}
	for _, p := range s.GetPoints() {
		s.say("wait until all nodes have joined, then add the coordination point %q", p.GetName())
	}
}

// showToken prints a token for the person who answers the questions. Unattended runs keep it out of their logs.
func (s *setupRun) showToken(node, file string) {
	if token, err := os.ReadFile(file); err == nil && s.guided() {
		s.say("on %s run: holdfast setup --join -", node)
		s.say("and paste: %s", strings.TrimSpace(string(token)))
	}
}

// linksDown names the links on which this node and a member do not hear each other. Only the running daemons can
// check UDP towards a member, whose guard has the port.
func linksDown(m *v1.StatusResponse) string {
	for _, n := range m.GetNodes() {
		if n.GetSelf() || n.GetPhase() != v1.NodePhase_NODE_PHASE_RUNNING {
			continue
		}
		for i, state := range n.GetLinkStates() {
			if state != v1.LinkState_LINK_STATE_UP && i < len(n.GetLinks()) {
				return fmt.Sprintf("no heartbeats with %s at %s yet; if this lasts, open UDP in its firewall",
					n.GetName(), n.GetLinks()[i].GetAddress())
			}
		}
	}
	return ""
}
