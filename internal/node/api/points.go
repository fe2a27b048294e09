package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// PointBackend is what a node does about coordination points.
type PointBackend interface {
	// PreparePoint makes a place for this cluster: it registers at the arbiter,
	// with register as the lowest register number that will be used there, or
	// claims a slot on the lock disk. It can be repeated, and undoing it is not needed.
	PreparePoint(ctx context.Context, spec *v1.PointSpec, register uint64) (*v1.CoordinationPoint, error)
	// TryPoint has a node open a point and look at it; an empty name: this one.
	// An error: the node could not be asked, or has not answered.
	TryPoint(ctx context.Context, node string, q *v1.TryPointRequest) (*v1.TryPointResponse, error)
}

// PointStatus is a coordination point as this node sees it.
type PointStatus struct {
	Name string
	// Known: it has answered, or failed to, at least once.
	Known, Reachable bool
	// For is how long it has been so.
	For       time.Duration
	RoundTrip time.Duration
	// Error is why it can't be used, or what went wrong last.
	Error string
	// Abstains: it has forgotten what it promised.
	Abstains bool
	// Against: it has given this node up, at the request of another.
	Against bool
	// NotSeen are members that are heard, and whose writes to a lock disk this node does not find there.
	NotSeen []string
}

// PointGrace is how long a point may be away before people are told.
const PointGrace = 10 * time.Second

func (l *look) pointStatus(name string) *PointStatus {
	for i := range l.local.Points {
		if l.local.Points[i].Name == name {
			return &l.local.Points[i]
		}
	}
	return nil
}

// others are the members of the view but this one.
func (l *look) others() (names []string) {
	for _, m := range l.GetView().GetMembers() {
		if m.GetNode() != l.local.Node {
			names = append(names, m.GetNode())
		}
	}
	return names
}

// saysSoAfter: others have said by then that they can't use a point either.
const saysSoAfter = 3 * PointGrace

// usable says which points do what they are asked for a member: this node by what it sees, another one by its word.
// Until that can be there it fares as this node does.
func (l *look) usable(member string) (names []string) {
	troubles := state.PointTroubles(l.State, member)
	said := member != l.local.Node && l.GetStandings()[member].GetWitnessRaftId() == l.GetWitness().GetRaftId()
	for _, p := range l.GetWitness().GetPoints() {
		name := p.GetName()
		st := l.pointStatus(name)
		can := st != nil && st.Reachable && !st.Abstains
		if said && (can || st != nil && st.For >= saysSoAfter) {
			can = !slices.ContainsFunc(troubles, func(t *statepb.PointTrouble) bool { return t.GetPoint() == name })
		}
		if can {
			names = append(names, name)
		}
	}
	return names
}

// reachable points: those that all members that are heard can use.
func (l *look) reachable() []string {
	names := l.usable(l.local.Node)
	for _, m := range l.liveMembers() {
		other := l.usable(m)
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(other, name) })
	}
	return names
}

// survives says which failures the cluster survives. What one member can't do is told of it alone, if others can.
func (l *look) survives() []string {
	live := l.liveMembers()
	var best, able, unable []string
	for _, m := range live {
		usable := l.usable(m)
		if len(usable) > len(best) {
			best = usable
		}
		if len(usable) >= state.Majority(len(l.GetWitness().GetPoints())) {
			able = append(able, m)
		} else {
			unable = append(unable, m)
		}
	}
	lines := Survives(l.State, best, live)
	if len(l.GetWitness().GetPoints()) > 0 && len(able) > 0 && len(unable) > 0 {
		lines = slices.Insert(lines, 1, fmt.Sprintf("But %s can't use the coordination points: %s the groups if only %s left, or on %s side of an even split.",
			human.List(unable), plural(unable, "it stops", "they stop"), plural(unable, "it is", "they are"),
			plural(unable, "its", "their")))
	}
	return lines
}

// liveMembers of the view: those that this node hears, itself included.
func (l *look) liveMembers() (names []string) {
	for _, m := range l.GetView().GetMembers() {
		p := l.peer(m.GetNode())
		heard := p != nil && !p.GetSuspected() && linkState(p.GetState()) != v1.LinkState_LINK_STATE_DOWN && linkState(p.GetState()) != v1.LinkState_LINK_STATE_CONNECTING
		if m.GetNode() == l.local.Node || l.local.Peers == nil || heard {
			names = append(names, m.GetNode())
		}
	}
	return names
}

// tolerance of the present view, as if all its members were there.
func (l *look) tolerance() tolerance {
	return tolerates(len(l.GetView().GetMembers()), len(l.GetWitness().GetPoints()), len(l.reachable()))
}

// where a point is, for people.
func where(p *v1.CoordinationPoint, node string) string {
	if a := p.GetArbiter(); a != nil {
		return "arbiter " + a.GetAddress()
	}
	d := p.GetLockDisk()
	return fmt.Sprintf("disk %s, slot %d", diskPath(d, node), d.GetSlot())
}

// awayPoints are those that have not been usable for longer than the grace.
func (l *look) awayPoints() (names []string) {
	for _, p := range l.GetWitness().GetPoints() {
		if st := l.pointStatus(p.GetName()); st != nil && (st.Abstains || st.Known && !st.Reachable && st.For >= PointGrace) {
			names = append(names, p.GetName())
		}
	}
	return names
}

// quorumConditions of this node.
func (l *look) quorumConditions() (out []*v1.Condition) {
	add := func(severity v1.Severity, code, format string, args ...any) {
		out = append(out, &v1.Condition{Code: code, Severity: severity, Node: l.local.Node, Message: fmt.Sprintf(format, args...)})
	}
	const warning = v1.Severity_SEVERITY_WARNING
	out = l.causes()
	points := l.GetWitness().GetPoints()
	if len(points) == 0 {
		if len(l.GetNodes()) == 2 {
			add(v1.Severity_SEVERITY_INFORMATION, "no-coordination-points",
				"two nodes and no coordination point: when one fails, the other stops its groups (holdfast quorum add makes a point)")
		}
		return out
	}
	for _, p := range points {
		st := l.pointStatus(p.GetName())
		switch {
		case st == nil:
		case st.Abstains:
			add(warning, "point-abstains", "coordination point %s has lost its state, and does not vote until it is "+
				"replaced: holdfast quorum replace %s NAME, with a new token or another disk",
				p.GetName(), p.GetName())
		case st.Known && !st.Reachable && st.For >= PointGrace:
			why := ""
			if st.Error != "" {
				why = ": " + st.Error
			}
			add(warning, "point-unreachable", "coordination point %s (%s) can't be used from %s, for %s now%s", p.GetName(), where(p, l.local.Node), l.local.Node, st.For.Round(time.Second), why)
		case len(st.NotSeen) > 0:
			add(warning, "lockdisk-not-shared", "what %s to the lock disk %s does not arrive where %s looks: it is another disk there, or has become a copy, and after a split both sides could win (holdfast lockdisk show)",
				human.List(st.NotSeen)+plural(st.NotSeen, " writes", " write"), p.GetName(), l.local.Node)
		default:
			for _, m := range l.others() {
				for _, t := range state.PointTroubles(l.State, m) {
					if t.GetPoint() == p.GetName() {
						out = append(out, &v1.Condition{Code: "point-unreachable", Severity: warning, Node: m, Message: fmt.Sprintf("%s can't use the coordination point %s: %s", m, p.GetName(), t.GetWhy())})
					}
				}
			}
		}
	}
	if away := l.awayPoints(); len(points)-len(away) < len(points)/2+1 {
		add(warning, "no-arbitration", "of %s %s can't be used: nothing stops while the nodes see each other, but the next failure of a node, or a split, may stop everything",
			human.Count(len(points), "coordination point"), human.List(away))
	}
	return out
}

// judgePoints says that less can fail than should.
func (l *look) judgePoints() []finding {
	away := l.awayPoints()
	if len(away) == 0 {
		return nil
	}
	return []finding{{text: fmt.Sprintf("the coordination %s %s can't be used", plural(away, "point", "points"),
		human.List(away))}}
}
