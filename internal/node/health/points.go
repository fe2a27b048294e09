package health

import (
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func (j *judge) points() {
	points := j.GetWitness().GetPoints()
	if len(points) == 0 && len(j.GetNodes()) == 2 {
		j.add(noPoints, args{"node": j.Local.Node})
	}
	var away []string
	var cause *condition
	for _, p := range points {
		if c := j.point(p); c != nil {
			away, cause = append(away, p.GetName()), c
		}
	}
	if len(away) > 0 && len(points)-len(away) < state.Majority(len(points)) {
		j.add(noArbitration, args{"node": j.Local.Node, "points": away}).cause = cause
	}
}

// point judges one, and returns the condition for which this node can't use it.
func (j *judge) point(p *v1.CoordinationPoint) *condition {
	name, here := p.GetName(), j.Local.Node
	switch st := j.PointStatus(name); {
	case st == nil:
	case st.Abstains:
		return j.add(pointAbstains, args{"node": here, "name": name})
	case st.Known && !st.Reachable && st.For >= PointGrace:
		return j.add(pointUnreachable, args{"node": here, "name": name, "where": Where(p, here),
			"time": st.For.Round(time.Second), "why": st.Error})
	case len(st.NotSeen) > 0:
		j.add(lockDiskNotShared, args{"node": here, "name": name, "nodes": st.NotSeen})
	default:
		j.pointElsewhere(p)
	}
	return nil
}

func (j *judge) pointElsewhere(p *v1.CoordinationPoint) {
	for _, node := range j.Others() {
		for _, t := range state.PointTroubles(j.State, node) {
			if t.GetPoint() == p.GetName() {
				a := args{"node": node, "name": p.GetName(), "where": Where(p, node), "why": t.GetWhy()}
				j.add(pointUnreachable, a).level = warns
			}
		}
	}
}

// PointGrace is how long a point may be away before people are told.
const PointGrace = 10 * time.Second

func (f *Facts) PointStatus(name string) *PointStatus {
	for i := range f.Local.Points {
		if f.Local.Points[i].Name == name {
			return &f.Local.Points[i]
		}
	}
	return nil
}

// saysSoAfter: others have said by then that they can't use a point either.
const saysSoAfter = 3 * PointGrace

// Usable says which points do what they are asked for a member: this node by what it sees, another one by its word.
// Until that can be there it fares as this node does.
func (f *Facts) Usable(member string) (names []string) {
	troubles := state.PointTroubles(f.State, member)
	said := member != f.Local.Node && f.GetStandings()[member].GetWitnessRaftId() == f.GetWitness().GetRaftId()
	for _, p := range f.GetWitness().GetPoints() {
		name := p.GetName()
		st := f.PointStatus(name)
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
func (f *Facts) reachable() []string {
	names := f.Usable(f.Local.Node)
	for _, m := range f.LiveMembers() {
		other := f.Usable(m)
		names = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(other, name) })
	}
	return names
}

// Where a point is, for people.
func Where(p *v1.CoordinationPoint, node string) string {
	if a := p.GetArbiter(); a != nil {
		return "arbiter " + a.GetAddress()
	}
	d := p.GetLockDisk()
	return fmt.Sprintf("disk %s, slot %d", DiskPath(d, node), d.GetSlot())
}

// DiskPath of a lock disk on a node.
func DiskPath(d *v1.LockDiskPoint, node string) string {
	if own := d.GetPaths()[node]; own != "" {
		return own
	}
	return d.GetPath()
}
