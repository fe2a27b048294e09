package enrol

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/statedir"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/linux/systemctl"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/setup"
)

// makeState makes this machine a node.
func (s *setupRun) makeState(ctx context.Context) error {
	dir := s.GetStateDir()
	switch {
	case s.Own != nil:
		s.say("%s is there: %s of cluster %s", dir, s.Own.Node, s.Own.ClusterName)
		return nil
	case s.GetJoin() != nil:
		s.recordState()
		node, cluster, err := statedir.Join(ctx, s.JoinToken, dir)
		if err != nil {
			return statedir.JoinFailure(err)
		}
		s.done("joined: this machine is %s of cluster %s; its state is in %s", node, cluster, dir)
		if want := s.GetCluster(); want != "" && want != cluster {
			return &failure.Error{Code: errcode.Conflict,
				Message: fmt.Sprintf("the token was for cluster %s, not %s", cluster, want),
				Next: "correct the response file, or remove the node there (holdfast node remove " + node +
					") and move " + dir + " away"}
		}
		return nil
	}
	s.recordState()
	return s.makeCluster(dir)
}

func (s *setupRun) makeCluster(dir string) error {
	cfg := &v1.Configuration{Cluster: &v1.Cluster{Name: s.GetCluster()}, Nodes: s.GetNodes()}
	if s.GetTokensInto() != "" {
		cfg.Nodes = []*v1.Node{s.Self()}
	}
	plan, err := identity.Init(identity.Spec{Configuration: config.Complete(cfg, catalog.Types())})
	if err != nil {
		return &failure.Error{Code: errcode.BadConfig, Message: err.Error()}
	}
	var made []string
	write := func(node, dir string) error {
		err := plan.WriteNodeDir(node, dir)
		if err == nil {
			made = append(made, dir)
		}
		return err
	}
	if s.GetDirectoriesInto() != "" {
		for _, n := range s.Others() {
			if err == nil {
				err = write(n.GetName(), filepath.Join(s.GetDirectoriesInto(), n.GetName()))
			}
		}
	}
	if err == nil {
		err = write(s.GetNode(), dir) // last: from then on the cluster is made
	}
	if err != nil {
		for _, d := range made {
			err = errors.Join(err, os.RemoveAll(d))
		}
		return err
	}
	s.done("made cluster %s, %s; its state is in %s", s.GetCluster(), plan.Configuration.GetCluster().GetUuid(), dir)
	for _, d := range made[:len(made)-1] {
		s.say("%s: move it to %s as its state directory", d, filepath.Base(d))
	}
	return nil
}

// status of the node, which must be this one.
func (s *setupRun) status(ctx context.Context) (*v1.StatusResponse, error) {
	m, err := operation.Ask[v1.StatusResponse](ctx, s.c.Ask, &v1.StatusRequest{})
	if err != nil {
		return nil, err
	}
	if node := m.GetSource().GetNode(); node != s.GetNode() {
		return nil, &failure.Error{Code: errcode.Usage,
			Message: fmt.Sprintf("the daemon at %s is that of node %s", s.c.Address, node),
			Next:    "name another run-dir"}
	}
	return m, nil
}

// codeOf an error of a call.
func codeOf(err error) string {
	f := new(failure.Error)
	_ = errors.As(err, &f)
	return f.Code
}

// notReady are what a node answers that is on its way: one that joins has no state yet.
var notReady = []string{errcode.Unreachable, errcode.Conflict, errcode.NoQuorum, errcode.Unknown}

func (s *setupRun) startDaemon(ctx context.Context) error {
	_, err := s.status(ctx)
	switch {
	case err == nil, codeOf(err) == errcode.Conflict: // it joins
		s.say("it runs")
		return nil
	case codeOf(err) != errcode.Unreachable:
		return err
	}
	command := fmt.Sprintf("holdfast guard --state-dir %s --run-dir %s", s.GetStateDir(), s.GetRunDir())
	const unit = systemctl.Node
	hasUnit := s.Defaults() && systemctl.Run(ctx, "cat", unit) == nil
	if hasUnit {
		command = "systemctl enable --now " + unit
	}
	switch {
	case s.Start != nil && !s.GetStart():
		s.say("it is not started (start: false); start it with: %s", command)
		return errLater
	case !hasUnit:
		s.say("there is no unit %s for these directories; start it with: %s", unit, command)
		return nil
	}
	s.record("start the node")
	if err := systemctl.Run(ctx, "enable", "--now", unit); err != nil {
		return &failure.Error{Code: errcode.Failed, Message: err.Error(), Next: "journalctl -u " + unit + " says more"}
	}
	s.done("started: %s", command)
	return nil
}

// await asks the node until it is as wanted: missing returns what is missing, in words.
func (s *setupRun) await(ctx context.Context, missing func(*v1.StatusResponse) string) error {
	limit := s.Waiting()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var why string
	err := s.Until(ctx, func() (bool, error) {
		m, err := s.status(ctx)
		switch {
		case err == nil:
			why = missing(m)
		case ctx.Err() != nil:
			why = cmp.Or(why, "the daemon does not answer yet")
		case codeOf(err) == errcode.Unreachable:
			why = "the daemon does not answer yet"
		case slices.Contains(notReady, codeOf(err)):
			why = err.Error()
		default:
			return false, err
		}
		s.Show(why)
		return why == "", nil
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return &failure.Error{Code: errcode.WaitedTooLong,
			Message: fmt.Sprintf("timed out after %s: %s", protoyaml.Duration(limit), why)}
	}
	return err
}

func (s *setupRun) awaitMember(ctx context.Context) error {
	err := s.await(ctx, func(m *v1.StatusResponse) string {
		i := slices.IndexFunc(m.GetNodes(), func(n *v1.NodeInfo) bool { return n.GetName() == s.GetNode() })
		switch {
		case s.Checks == "stop" && linksDown(m) != "":
			return linksDown(m)
		case !m.GetSource().GetQuorum() && s.GetDirectoriesInto() != "":
			return "the node is not part of a quorum yet: start the other nodes"
		case !m.GetSource().GetQuorum() || i < 0 || m.GetNodes()[i].GetPhase() != v1.NodePhase_NODE_PHASE_RUNNING:
			return "the node is not a member yet"
		}
		return ""
	})
	if err == nil {
		s.say("%s is a member", s.GetNode())
	}
	return err
}

func (s *setupRun) awaitOthers(ctx context.Context) error {
	missing := func(m *v1.StatusResponse) string {
		var names []string
		for _, n := range s.Others() {
			if !slices.ContainsFunc(m.GetNodes(), func(i *v1.NodeInfo) bool {
				return i.GetName() == n.GetName() && i.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING
			}) {
				names = append(names, n.GetName())
			}
		}
		if len(names) == 0 {
			return ""
		}
		return "not members yet: " + strings.Join(names, ", ")
	}
	if len(s.NewPoints) == 0 {
		s.say("nothing needs them")
		return nil
	}
	if s.OnlyCheck {
		return nil
	}
	if s.NoWait {
		m, err := s.status(ctx)
		if err != nil {
			return err
		}
		if why := missing(m); why != "" {
			s.say("%s", why)
			return errLater
		}
	}
	err := s.await(ctx, missing)
	if err == nil {
		s.say("all are members")
	}
	return err
}

func (s *setupRun) addUsers(ctx context.Context) error {
	m, err := operation.Ask[v1.ListUsersResponse](ctx, s.c.Ask, &v1.ListUsersRequest{})
	if err != nil {
		return err
	}
	for _, u := range s.Users {
		if i := slices.IndexFunc(m.GetUsers(), func(h *v1.User) bool { return h.GetName() == u.GetName() }); i >= 0 &&
			covers(m.GetUsers()[i], u) {
			s.say("%s is there", u.GetName())
			continue
		}
		s.record("add the user %s", u.GetName())
		if s.OnlyCheck {
			continue
		}
		if err := operation.Tell(ctx, s.c.Ask, &v1.SetUserRequest{User: u, Add: true}); err != nil {
			return err
		}
		s.done("%s was added", u.GetName())
	}
	return nil
}

// covers says whether adding u would change nothing.
func covers(have, u *v1.User) bool {
	for g, r := range u.GetGroups() {
		if have.GetGroups()[g] != r {
			return false
		}
	}
	return u.GetRole() == v1.Role_ROLE_UNSPECIFIED || u.GetRole() == have.GetRole()
}

// makeTokens for nodes that have never joined and have no good token.
func (s *setupRun) makeTokens(ctx context.Context) error {
	security, err := operation.Ask[v1.SecurityResponse](ctx, s.c.Ask, &v1.SecurityRequest{})
	if err != nil {
		return err
	}
	m, err := operation.Ask[v1.ListInvitationsResponse](ctx, s.c.Ask, &v1.ListInvitationsRequest{})
	if err != nil {
		return err
	}
	status, err := s.status(ctx)
	if err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	for _, n := range s.Others() {
		name := n.GetName()
		file := filepath.Join(s.GetTokensInto(), name+setup.TokenSuffix)
		has := tokenID(file)
		joined := slices.ContainsFunc(security.GetNodes(),
			func(x *v1.NodeSecurity) bool { return x.GetNode() == name && x.GetCertificateEndsMs() > 0 }) ||
			slices.ContainsFunc(status.GetNodes(),
				func(x *v1.NodeInfo) bool { return x.GetName() == name && x.GetRaftId() != 0 })
		i := slices.IndexFunc(m.GetInvitations(),
			func(x *v1.InvitationInfo) bool { return x.GetNode() == name && x.GetId() == has })
		switch {
		case joined:
			s.say("%s has joined", name)
			continue
		case i >= 0 && m.GetInvitations()[i].GetUsed():
			s.say("%s is joining", name)
			continue
		case i >= 0 && m.GetInvitations()[i].GetExpiresMs() > now:
			s.say("%s exists, valid until %s", file, moment(m.GetInvitations()[i].GetExpiresMs()))
			s.showToken(name, file)
			continue
		}
		s.record("make a token for %s", name)
		if s.OnlyCheck {
			continue
		}
		r, err := operation.Ask[v1.InviteNodeResponse](ctx, s.c.Ask, &v1.InviteNodeRequest{Node: &v1.Node{Name: name}})
		if err != nil {
			return err
		}
		if err := writeSecret(file, r.GetToken()+"\n"); err != nil {
			return err // the next run makes another token, and this one void
		}
		s.done("%s: bring it to %s; valid once, until %s", file, name, moment(r.GetExpiresMs()))
		s.showToken(name, file)
	}
	return nil
}

// tokenID of a token in a file; empty: there is none.
func tokenID(file string) string {
	raw, err := os.ReadFile(file)
	if err != nil {
		return ""
	}
	inv, err := peer.ParseToken(string(raw))
	if err != nil {
		return ""
	}
	return inv.GetId()
}

// writeSecret replaces a file as a whole.
func writeSecret(file, text string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(file, []byte(text), 0o600)
}

func (s *setupRun) addPoints(ctx context.Context) error {
	known, err := knownOf(ctx, s.c)
	if err != nil {
		return err
	}
	have := known.Points
	add := slices.DeleteFunc(slices.Clone(s.NewPoints),
		func(p *v1.PointSpec) bool { return slices.Contains(have, p.GetName()) })
	if len(add) == 0 {
		s.say("they are there: %s", strings.Join(have, ", "))
		return nil
	}
	for _, p := range add {
		s.record("add the coordination point %s", p.GetName())
	}
	if s.OnlyCheck {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, s.Waiting())
	defer cancel()
	s.changes++
	return s.c.ChangePoints(limited, &v1.ChangeQuorumRequest{Add: add})
}

func moment(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
