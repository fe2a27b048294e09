package state

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Promotable OCF agents expect a notification before and after each step of any copy. These pass through the log, so
// that a copy sees the node attributes that were set before. The planner alone says who leads.
//
//	N1  a copy gets its notifications in the order of the log
//	N2  a step that was announced and taken has both notifications. A role that is lost has the second one,
//	    once its node is proven to have stopped
//	N3  a role that was found and not announced has none, and neither has a group that is left alone: agents would
//	    take replication apart that works
//	N4  a copy that starts gets what happens after its announcement, once it runs. Nobody waits for it until then
//	N5  the same holds for a copy whose node is detached, until that node is back

// The steps of a copy.
const (
	StepStart   = "start"
	StepStop    = "stop"
	StepPromote = "promote"
	StepDemote  = "demote"
)

// mostNotifications wait for a copy whose agent hangs.
const mostNotifications = 256

func (a *applier) tellClone(c *pb.TellClone) *Refused {
	if m := MemberOf(a.s, c.GetNode()); m == nil || m.GetRaftId() != c.GetRaftId() {
		return refuse(CodeStale, "raft id %d of node %s is not in the view", c.GetRaftId(), c.GetNode())
	}
	if !hasResource(a.s.Groups[c.GetGroup()], c.GetResource()) {
		return refuse(CodeNotFound, "group %s has no resource %s", c.GetGroup(), c.GetResource())
	}
	k := a.s.Clones[c.GetResource()]
	if k == nil {
		k = &pb.Clone{Group: c.GetGroup()}
	}
	switch what := c.GetWhat().(type) {
	case *pb.TellClone_Announce:
		if !slices.Contains([]string{StepStart, StepStop, StepPromote, StepDemote}, what.Announce) {
			return refuse(CodeInvalid, "a copy takes no step %q", what.Announce)
		}
		if what.Announce == StepStart { // its end may have gone untold, for want of a quorum
			a.setRole(c.GetResource(), k, c.GetNode(), pb.Copy_ROLE_STOPPED)
		}
		n := Step(k, what.Announce, c.GetNode())
		put(&k.Copies, c.GetNode(), &pb.Copy{Role: k.Copies[c.GetNode()].GetRole(), Announced: n})
		a.notify(k, n)
	case *pb.TellClone_Role:
		a.setRole(c.GetResource(), k, c.GetNode(), what.Role)
	case *pb.TellClone_Notified:
		deliver(k, c.GetNode(), what.Notified)
	default:
		return refuse(CodeInvalid, "nothing is said about the copy")
	}
	put(&a.s.Clones, c.GetResource(), k)
	return nil
}

// Step describes a step that the copy of a node would take now.
func Step(k *pb.Clone, operation, node string) *pb.CloneNotification {
	n := &pb.CloneNotification{Operation: operation, Node: node}
	for _, other := range SortedKeys(k.GetCopies()) {
		switch k.Copies[other].GetRole() {
		case pb.Copy_ROLE_FOLLOWER:
			n.Followers = append(n.Followers, other)
		case pb.Copy_ROLE_LEADER:
			n.Leaders = append(n.Leaders, other)
		}
	}
	return n
}

// notify the copies that there are now of a step, before or after it.
func (a *applier) notify(k *pb.Clone, step *pb.CloneNotification) {
	k.LastNumber++
	step.Number = k.LastNumber
	if a.leftAlone(k.Group) {
		return
	}
	n := proto.CloneOf(step)
	for _, node := range SortedKeys(k.Copies) {
		if n.Post || k.Copies[node].GetRole() != pb.Copy_ROLE_STOPPED {
			n.Waiting = append(n.Waiting, node)
		}
	}
	if len(n.Waiting) > 0 {
		k.Notifications = append(k.Notifications, n)
		k.Notifications = k.Notifications[max(0, len(k.Notifications)-mostNotifications):]
	}
}

// leftAlone: a group is frozen, and so is each leader group on top of it. Then people decide who replicates from whom.
func (a *applier) leftAlone(group string) bool {
	frozen := func(g *v1.Group) bool { return g.GetFrozen() || a.s.GroupStatus[g.GetName()].GetFreeze() != nil }
	if !frozen(a.s.Groups[group]) {
		return false
	}
	for g := range values(a.s.Groups) {
		if hasResource(a.s.Groups[group], LeaderOf(g).GetAttributes()["Resource"]) && !frozen(g) {
			return false
		}
	}
	return true
}

// setRole goes through the steps between the recorded role of a copy and its role now.
func (a *applier) setRole(resource string, k *pb.Clone, node string, role pb.Copy_Role) {
	was, announced := k.Copies[node].GetRole(), k.Copies[node].GetAnnounced()
	var steps []*pb.CloneNotification
	took := func(operation string, lost bool) {
		if announced.GetOperation() == operation {
			steps = append(steps, announced)
		} else if lost {
			steps = append(steps, Step(k, operation, node))
		}
	}
	if was == pb.Copy_ROLE_STOPPED && role != pb.Copy_ROLE_STOPPED {
		took(StepStart, false)
	}
	if was != pb.Copy_ROLE_LEADER && role == pb.Copy_ROLE_LEADER {
		took(StepPromote, false)
		k.Demoted = ""
	}
	if was == pb.Copy_ROLE_LEADER && role != pb.Copy_ROLE_LEADER {
		took(StepDemote, true)
		if announced.GetOperation() == StepDemote && a.s.GetProtocol() >= LeadProtocol {
			k.Demoted = node
		}
		k.Copies[node].Role = pb.Copy_ROLE_FOLLOWER
	}
	if role == pb.Copy_ROLE_STOPPED {
		took(StepStop, was != pb.Copy_ROLE_STOPPED)
	}
	if put(&k.Copies, node, &pb.Copy{Role: role}); role == pb.Copy_ROLE_STOPPED {
		dropCopy(k, node)
		// Agents remove it when they stop, which a crashed copy has not done.
		delete(a.s.NodeAttributes[node].GetUntilReboot(), terms.ScoreAttribute(resource))
	}
	for _, step := range steps {
		step.Post = true
		a.notify(k, step)
	}
}

// deliver takes a node off the notifications up to a number.
func deliver(k *pb.Clone, node string, upTo uint64) {
	k.Notifications = slices.DeleteFunc(k.Notifications, func(n *pb.CloneNotification) bool {
		if n.Number <= upTo {
			n.Waiting = slices.DeleteFunc(n.Waiting, func(other string) bool { return other == node })
		}
		return len(n.Waiting) == 0
	})
}

func dropCopy(k *pb.Clone, node string) {
	delete(k.Copies, node)
	deliver(k, node, k.LastNumber)
}

// missCopies of a node that has left the view. They may still run, so they keep their roles and their notifications.
func (a *applier) missCopies(node string) {
	for k := range values(a.s.Clones) {
		if own := k.Copies[node]; own != nil {
			own.Away = true
		}
	}
}

// loseCopies of a node that is known to run nothing but the groups that it was detached with.
func (a *applier) loseCopies(node string, detached []string) {
	for _, resource := range SortedKeys(a.s.Clones) {
		if k := a.s.Clones[resource]; !contains(detached, k.Group) {
			a.setRole(resource, k, node, pb.Copy_ROLE_STOPPED)
		}
	}
	if attributes := a.s.NodeAttributes[node]; attributes != nil && len(detached) == 0 {
		attributes.UntilReboot = nil
	}
}

// fitClones forgets resources that are not configured any more, and copies where their groups have no place.
func (a *applier) fitClones() {
	maps.DeleteFunc(a.s.Clones, func(resource string, k *pb.Clone) bool {
		return !hasResource(a.s.Groups[k.Group], resource)
	})
	for k := range values(a.s.Clones) {
		for _, node := range SortedKeys(k.Copies) {
			if !contains(a.s.Groups[k.Group].GetSystemList(), node) {
				dropCopy(k, node)
			}
		}
	}
}

// Due is the notification that the copy of a node is to get now; nil: none.
func Due(k *pb.Clone, node string) *pb.CloneNotification {
	for _, n := range k.GetNotifications() {
		if k.Copies[node].GetRole() != pb.Copy_ROLE_STOPPED && slices.Contains(n.Waiting, node) {
			return n
		}
	}
	return nil
}

// Unnotified are the members whose copies run and still have to get a notification up to a number.
func Unnotified(k *pb.Clone, upTo uint64) []string {
	return slices.DeleteFunc(SortedKeys(k.GetCopies()), func(node string) bool {
		due := Due(k, node)
		return due == nil || due.Number > upTo || k.Copies[node].GetAway()
	})
}

// EarlierPromotions are the nodes whose copies have announced a promotion before that of a number, and not ended it.
func EarlierPromotions(k *pb.Clone, number uint64) []string {
	return slices.DeleteFunc(SortedKeys(k.GetCopies()), func(node string) bool {
		step := k.Copies[node].GetAnnounced()
		return step.GetOperation() != StepPromote || step.GetNumber() >= number
	})
}
