package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
)

const (
	// pollEvery is the pause between two looks at a group. It also bounds how exactly a pause is measured.
	pollEvery = 10 * time.Millisecond
	// restAtMost is that pause once a wait has become long.
	restAtMost = 200 * time.Millisecond
	// startPatience is how long a group may stay offline before it is told to start: it usually does by itself.
	startPatience = time.Second
	// probePatience takes its place while a node looks for the group's resources, which may use up their time limits.
	probePatience = 30 * time.Second
	// electionPatience is how long a step waits for a new leader.
	electionPatience = 20 * time.Second
	// startOrders is how often it is told.
	startOrders = 5
)

const online = v1.GroupState_GROUP_STATE_ONLINE

// until repeats look until that is done or fails.
func until(ctx context.Context, look func() (done bool, err error)) error {
	for begun := time.Now(); ; {
		if done, err := look(); done || err != nil {
			return err
		}
		if err := retry.Sleep(ctx, min(max(pollEvery, time.Since(begun)/100), restAtMost)); err != nil {
			return err
		}
	}
}

// show waits for a quorum: without one, the state is only what this node last knew.
func (p *Plan) show(ctx context.Context, group string) (info *v1.GroupInfo, err error) {
	begun := time.Now()
	err = until(ctx, func() (bool, error) {
		shown, err := call(ctx, p.cluster.Show, &v1.ShowGroupRequest{Group: group})
		if err == nil && !shown.GetSource().GetQuorum() && time.Since(begun) > electionPatience {
			err = errors.New(shown.GetSource().GetNote())
		}
		info = shown.GetGroup()
		return shown.GetSource().GetQuorum(), err
	})
	return info, err
}

// await the end of an operation.
func (p *Plan) await(ctx context.Context, op *v1.Operation) error {
	return until(ctx, func() (bool, error) {
		now, err := p.cluster.Operation(ctx, op.GetId())
		if now.GetState() == v1.OperationState_OPERATION_STATE_FAILED {
			err = errors.New(now.GetMessage())
		}
		return now.GetState() == v1.OperationState_OPERATION_STATE_DONE, plain(err)
	})
}

// A starter brings one group online: a parallel one on all of some nodes, any other on one node.
type starter struct {
	group    string
	parallel bool
	nodes    []string
	// moved is when it was last seen to do something, or was told to.
	moved  time.Time
	orders int
}

// start brings groups online together, since one may wait for another. It clears the faults of an earlier run.
func (p *Plan) start(groups []*v1.Group, nodes []string) work {
	return func(ctx context.Context, report func(*v1.WorkResponse)) error {
		var all []*starter
		for _, g := range groups {
			all = append(all, &starter{group: g.GetName(), parallel: g.GetParallel(), nodes: nodes, moved: time.Now()})
			if err := p.clear(ctx, g.GetName(), nodes); err != nil {
				return err
			}
		}
		return until(ctx, func() (bool, error) {
			done := true
			for _, s := range all {
				waits, err := s.look(ctx, p)
				if err != nil {
					return false, err
				}
				if waits != "" && done {
					done = false
					report(&v1.WorkResponse{Progress: waits})
				}
			}
			return done, nil
		})
	}
}

func (p *Plan) clear(ctx context.Context, group string, nodes []string) error {
	info, err := p.show(ctx, group)
	for _, on := range info.GetNodes() {
		if on.GetFaulted() && slices.Contains(nodes, on.GetNode()) && err == nil {
			_, err = call(ctx, p.cluster.Clear, &v1.ClearGroupRequest{Group: group, Node: on.GetNode()})
		}
	}
	return err
}

// look says what the group waits for; "" when it is online.
func (s *starter) look(ctx context.Context, p *Plan) (waits string, err error) {
	info, err := p.show(ctx, s.group)
	if err != nil {
		return "", err
	}
	if err := faultOf(info, s.nodes); err != nil {
		return "", err
	}
	state, node, why := info.GetState(), "", info.GetMessage()
	if s.parallel {
		state = online
		for _, name := range s.nodes {
			if on := onNode(info, name); on.GetState() != online {
				state, node, why = on.GetState(), name, on.GetMessage()
			}
		}
	}
	switch {
	case state == online:
		return "", nil
	case node != "" && !p.cluster.Running(ctx, node):
		return "", fmt.Errorf("%s has left the cluster", node)
	case state == v1.GroupState_GROUP_STATE_STARTING || info.GetOperation() != 0:
		s.moved = time.Now()
	case time.Since(s.moved) < startPatience:
	case time.Since(s.moved) < probePatience && isBeingProbed(info, s.nodes):
	case s.orders == startOrders:
		return "", fmt.Errorf("group %s does not start: %s; holdfast explain group %[1]s says more", s.group, why)
	default:
		s.moved, s.orders = time.Now(), s.orders+1
		// A refusal shows in the group's state and message.
		_, _ = call(ctx, p.cluster.Online, &v1.OnlineGroupRequest{Group: s.group, Node: node})
	}
	return strings.TrimSuffix("waits for group "+s.group+": "+why, ": "), nil
}

// isBeingProbed says whether a node has yet to find out what of a group runs there. No order would start it before.
func isBeingProbed(info *v1.GroupInfo, nodes []string) bool {
	return slices.ContainsFunc(nodes, func(node string) bool { return !onNode(info, node).GetProbed() })
}

func onNode(info *v1.GroupInfo, node string) *v1.GroupOnNodeInfo {
	for _, on := range info.GetNodes() {
		if on.GetNode() == node {
			return on
		}
	}
	return nil
}

func faultOf(info *v1.GroupInfo, nodes []string) error {
	for _, node := range nodes {
		if on := onNode(info, node); on.GetFaulted() {
			return fmt.Errorf("group %s has failed on %s: %s; holdfast explain group %[1]s says more", info.GetName(),
				node, on.GetMessage())
		}
	}
	return nil
}

func hasType(g *v1.Group, kind string) bool {
	return slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool { return r.GetType() == kind })
}

// awaitFollowers waits until a leader group has a copy on each of some nodes, and a successor.
func (p *Plan) awaitFollowers(g *v1.Group, nodes []string) work {
	return func(ctx context.Context, report func(*v1.WorkResponse)) error {
		return until(ctx, func() (bool, error) {
			for _, child := range g.GetDependsOn() {
				copies, err := p.show(ctx, child.GetGroup())
				if err := errors.Join(err, faultOf(copies, nodes)); err != nil {
					return false, err
				}
			}
			info, err := p.show(ctx, g.GetName())
			waits := behind(info, nodes)
			report(&v1.WorkResponse{Progress: waits})
			return waits == "", err
		})
	}
}

// behind says what keeps a leader group from surviving the loss of its node; "" if nothing does.
func behind(info *v1.GroupInfo, nodes []string) string {
	l := info.GetLeadership()
	for _, node := range nodes {
		keepsUp := func(f *v1.Follower) bool { return f.GetNode() == node && f.GetState() == v1.Follower_STATE_CURRENT }
		if node != info.GetNode() && !slices.ContainsFunc(l.GetFollowers(), keepsUp) {
			return "waits for the copy on " + node
		}
	}
	if l.GetSuccessor() == "" && !l.GetManual() {
		return "waits for a successor: " + l.GetFailover()
	}
	return ""
}

// drill returns an error unless a group would come online on a node.
func (p *Plan) drill(ctx context.Context, g *v1.Group, node string) error {
	r, err := call(ctx, p.cluster.Drill, &v1.DrillGroupRequest{Group: g.GetName(), Node: node})
	switch {
	case err != nil:
		return err
	case !r.GetWould() && !onlyLeavesBehind(r.GetChecks()):
		return errors.New(r.GetVerdict())
	}
	if err := p.portsAreOpen(ctx, g, node); err != nil {
		return err
	}
	if hasType(g, "Leader") { // its own copy listens there
		return nil
	}
	return p.portsAreFree(ctx, g.GetService(), node)
}

// onlyLeavesBehind says whether a drill has failed only for what a guest would forget.
func onlyLeavesBehind(checks []*v1.DrillCheck) (found bool) {
	for _, c := range checks {
		switch result := c.GetResult(); {
		case c.GetCheck() == terms.LeftBehindCheck:
			found = true
		case result == v1.DrillResult_DRILL_RESULT_FAILED, result == v1.DrillResult_DRILL_RESULT_UNKNOWN:
			return false
		}
	}
	return found
}

// portsAreFree looks at what only the recipe knows. A program may have taken a port since the service was made.
func (p *Plan) portsAreFree(ctx context.Context, origin *v1.ServiceOrigin, node string) error {
	if len(origin.GetPorts()) == 0 {
		return nil
	}
	found, err := p.surveyOne(ctx, node, &v1.SurveyRequest{Service: origin.GetName(), Ports: origin.GetPorts(),
		Address: origin.GetParameters()["address"]})
	if err != nil {
		return fmt.Errorf("%s: %w", node, err)
	}
	if busy := found.GetBusyPorts(); len(busy) > 0 {
		return fmt.Errorf("another program listens on port %d of %s: stop it; ss -tlpn names it", busy[0], node)
	}
	return nil
}

// change the configuration, and turn its faults into an error.
func (p *Plan) change(edit func(*v1.Configuration) error) work {
	return func(ctx context.Context, _ func(*v1.WorkResponse)) error {
		faults, err := p.cluster.Change(ctx, false, edit)
		for _, f := range faults {
			if !f.GetNote() {
				return errors.New(faultText(f))
			}
		}
		return plain(err)
	}
}

func faultText(f *v1.Fault) string {
	return strings.TrimSuffix(strings.TrimPrefix(f.GetPath()+": ", ": ")+f.GetProblem()+"; "+f.GetFix(), "; ")
}
