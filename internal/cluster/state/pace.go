package state

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
)

// Where peerinact is auto, it is what the most restless member needs. It becomes longer in the very entry that says so,
// and shorter step by step, when the leader finds everything in order (package view).

// AutoProtocol is the version of the protocol from which on all members know how to choose peerinact.
const AutoProtocol = 2

// Auto says whether the cluster chooses its peerinact.
func Auto(s *pb.State) bool { return s.GetCluster().GetTimers().GetPeerinactAuto() }

// PaceOf a node: what it is known to need.
func PaceOf(s *pb.State, node string) *pb.Pace {
	if p := s.GetNodeStatus()[node].GetPace(); p != nil {
		return p
	}
	return &pb.Pace{Peerinact: durationpb.New(timers.DefaultPeerinact), Why: "it has not reported its measurements yet"}
}

// Needed is the shortest peerinact that suits all members, by the one that needs the longest.
func Needed(s *pb.State) (pace *pb.Pace, node string) {
	for _, m := range s.GetView().GetMembers() {
		if p := PaceOf(s, m.GetNode()); p.GetPeerinact().AsDuration() > pace.GetPeerinact().AsDuration() {
			pace, node = p, m.GetNode()
		}
	}
	return pace, node
}

// chosen completes timers that leave the choice to the cluster: they go on from what was.
func chosen(s *pb.State, t *v1.Timers, before time.Duration) {
	if t.GetPeerinactAuto() {
		needed, _ := Needed(s)
		t.Peerinact = durationpb.New(min(max(before, needed.GetPeerinact().AsDuration()), timers.LongestAuto))
	}
}

func (a *applier) setPace(c *pb.SetPace) *Refused {
	if m := MemberOf(a.s, c.GetNode()); m == nil || m.GetRaftId() != c.GetRaftId() ||
		c.GetPace().GetPeerinact().AsDuration() <= 0 {
		return refuse(CodeStale, "%s has restarted meanwhile", c.GetNode())
	}
	a.status(c.GetNode()).Pace = c.GetPace()
	a.lengthen()
	return nil
}

// lengthen peerinact if a member needs it.
func (a *applier) lengthen() {
	if !Auto(a.s) {
		return
	}
	if pace, node := Needed(a.s); pace.GetPeerinact().AsDuration() > Peerinact(a.s) {
		severity := v1.Severity_SEVERITY_INFORMATION
		if pace.GetBeyond() {
			severity = v1.Severity_SEVERITY_WARNING
		}
		a.retime(severity, pace.GetPeerinact().AsDuration(), fmt.Sprintf("%s: %s", node, pace.GetWhy()))
	}
}

// shorten peerinact, after the change before has settled.
func (a *applier) shorten(c *pb.Shorten) *Refused {
	needed, _ := Needed(a.s)
	to, now := c.GetPeerinact().AsDuration(), Peerinact(a.s)
	if !Auto(a.s) || c.GetTimersRevision() != a.s.GetTimersRevision() || to >= now ||
		to < needed.GetPeerinact().AsDuration() || a.s.GetLongestPeerinact().AsDuration() != now {
		return refuse(CodeStale, "peerinact has changed again, or a node needs a longer one")
	}
	a.retime(v1.Severity_SEVERITY_INFORMATION, to, "all members have been regular enough for a day")
	return nil
}

func (a *applier) retime(severity v1.Severity, to time.Duration, why string) {
	before := Peerinact(a.s)
	a.s.Cluster.Timers.Peerinact = durationpb.New(to)
	a.s.LongestPeerinact = maxDuration(maxDuration(a.s.GetLongestPeerinact(), before), to)
	a.s.TimersRevision++
	a.out.ViewChanged = true // timers have changed
	a.event(&v1.Event{Severity: severity, Code: "timers.changed",
		Message: fmt.Sprintf("peerinact is %v now, and was %v: %s", to, before, why)})
}
