package state

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func hasResource(g *v1.Group, name string) bool {
	for _, r := range g.GetResources() {
		if r.GetName() == name {
			return true
		}
	}
	return false
}

// places yields the places of a group that a command names.
func (a *applier) places(group, resource, node string) ([]*pb.GroupOnNode, *Refused) {
	g := a.s.Groups[group]
	if g == nil {
		return nil, noGroup(group)
	}
	if resource != "" && !hasResource(g, resource) {
		return nil, noResource(group, resource)
	}
	gs := a.s.GroupStatus[group]
	if node != "" {
		on := gs.Nodes[node]
		if on == nil {
			return nil, refuse(CodeConflict, "group %s has no place on node %s: the node is down or not in its system list", group, node)
		}
		return []*pb.GroupOnNode{on}, nil
	}
	var all []*pb.GroupOnNode
	for on := range values(gs.Nodes) {
		all = append(all, on)
	}
	return all, nil
}

func (a *applier) clear(c *pb.Clear) *Refused {
	if _, err := a.places(c.GetGroup(), c.GetResource(), c.GetNode()); err != nil {
		return err
	}
	if !Mixed(a.s) {
		a.release(c)
		a.forgive(c)
	}
	a.cleared(c)
	a.event(&v1.Event{Severity: v1.Severity_SEVERITY_INFORMATION, Code: "group.cleared", Group: c.GetGroup(), Resource: c.GetResource(), Node: c.GetNode(),
		Message: "faults of group " + c.GetGroup() + " were cleared"})
	return nil
}

// cleared takes faults off places that are there.
func (a *applier) cleared(c *pb.Clear) {
	places, _ := a.places(c.GetGroup(), c.GetResource(), c.GetNode())
	for _, on := range places {
		on.Faulted = false
		for name, st := range on.Resources {
			faulty := st.GetUnableToOffline() || st.GetVerdict() != v1.Verdict_VERDICT_UNSPECIFIED || st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
			if !faulty || c.GetResource() != "" && c.GetResource() != name {
				continue // and is not written to: a simulation shares it
			}
			st.UnableToOffline = false
			st.Verdict = v1.Verdict_VERDICT_UNSPECIFIED
			if st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED {
				st.State, st.Message, st.ChangedMs = v1.ResourceState_RESOURCE_STATE_OFFLINE, "cleared", a.c.GetTimeMs()
			}
		}
	}
	a.planChanged()
}

// release what was kept offline because of its fault only: it comes online again with its group.
func (a *applier) release(c *pb.Clear) {
	places, _ := a.places(c.GetGroup(), c.GetResource(), c.GetNode())
	for _, on := range places {
		if len(on.HeldResources) > 0 { // else it is not written to: a simulation shares it
			on.HeldResources = slices.DeleteFunc(slices.Clone(on.HeldResources), func(name string) bool {
				return (c.GetResource() == "" || c.GetResource() == name) &&
					on.Resources[name].GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
			})
		}
	}
}

// MadeWayProtocol is the first in which the planner notes who has made way for a group, since a clear removes that.
const MadeWayProtocol = 4

// forgive has a group tried again where it has failed, and lets others make way for it again.
func (a *applier) forgive(c *pb.Clear) {
	for _, b := range a.s.GroupStatus[c.GetGroup()].Instances { // in any order: one has nothing to do with another
		if delete(b.Vetoes, c.GetNode()); c.GetNode() == "" {
			b.Vetoes = nil
		}
		b.MadeWay = nil
		tried := len(b.Tried)
		if b.Tried = slices.DeleteFunc(b.Tried, func(n string) bool {
			return c.GetNode() == "" || n == c.GetNode()
		}); len(b.Tried) < tried {
			b.Retries, b.Clears, b.NoTarget = 0, 0, false
		}
	}
}

func (a *applier) flush(c *pb.Flush) *Refused {
	if c.GetMigration() {
		return a.cancelMigration(c.GetGroup())
	}
	places, err := a.places(c.GetGroup(), "", c.GetNode())
	if err != nil {
		return err
	}
	for _, on := range places {
		a.s.NextIntent++
		on.Want, on.Intent, on.ResourceWants, on.Flushed, on.Migration = v1.Want_WANT_NOTHING, a.s.NextIntent, nil, true, nil
	}
	for _, op := range a.s.Operations {
		if op.GetGroup() == c.GetGroup() && op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
			a.endOperation(op, v1.OperationState_OPERATION_STATE_FAILED, "flushed by an administrator")
		}
	}
	a.planChanged()
	a.event(&v1.Event{Severity: v1.Severity_SEVERITY_WARNING, Code: "group.flushed", Group: c.GetGroup(), Node: c.GetNode(),
		Message: "what was being done with group " + c.GetGroup() + " was abandoned by an administrator"})
	return nil
}

func (a *applier) probe(c *pb.Probe) *Refused {
	_, err := a.places(c.GetGroup(), c.GetResource(), c.GetNode())
	return err
}

func noResource(group, name string) *Refused {
	return refuse(CodeNotFound, "group %s has no resource %s: holdfast resource list shows all", group, name)
}
