package state

import (
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// HealthProtocol is the first whose nodes prove their writes, and announce and acknowledge conditions.
const HealthProtocol = 4

// mostConditions are announced at a time, and as many acknowledged.
const mostConditions = 10_000

func (a *applier) announceConditions(c *pb.AnnounceConditions) *Refused {
	if a.s.GetProtocol() < HealthProtocol {
		return refuse(CodeConflict, "a member runs an older release without events of conditions")
	}
	for _, id := range c.GetEnded() {
		delete(a.s.Acknowledged, id)
		if begun := a.s.Announced[id]; begun != nil {
			delete(a.s.Announced, id)
			a.event(&v1.Event{Severity: v1.Severity_SEVERITY_INFORMATION, Code: "condition.ended",
				Node: begun.GetNode(), Group: begun.GetGroup(), Resource: begun.GetResource(),
				Message: "condition " + id + " is over"})
		}
	}
	for _, id := range SortedKeys(c.GetBegun()) {
		e := c.Begun[id]
		if e == nil || a.s.Announced[id] != nil || len(a.s.Announced) >= mostConditions {
			continue
		}
		if a.s.Announced == nil {
			a.s.Announced = map[string]*v1.Event{}
		}
		a.s.Announced[id] = proto.CloneOf(e)
		a.event(&v1.Event{Severity: e.GetSeverity(), Code: "condition.begun",
			Node: e.GetNode(), Group: e.GetGroup(), Resource: e.GetResource(), Message: e.GetMessage()})
	}
	return nil
}

func (a *applier) acknowledgeConditions(c *pb.AcknowledgeConditions) *Refused {
	if a.s.GetProtocol() < HealthProtocol {
		return refuse(CodeConflict, "a member runs an older release without acknowledgements")
	}
	kept := map[string]*v1.Acknowledgement{}
	for id, old := range a.s.GetAcknowledged() {
		if old.GetUntilMs() > a.c.GetTimeMs() {
			kept[id] = old
		}
	}
	for _, id := range c.GetIds() {
		delete(kept, id)
		if c.GetAcknowledgement() != nil {
			kept[id] = proto.CloneOf(c.GetAcknowledgement())
		}
	}
	if len(kept) > mostConditions {
		return refuse(CodeConflict, "at most %d conditions can be acknowledged", mostConditions)
	}
	a.s.Acknowledged = kept
	return nil
}
