package state

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// mix has n2 run a program of protocol 1.
func mix(s *pb.State) *pb.State {
	s.Standings = map[string]*pb.Standing{"n1": {ProtocolMax: 2}, "n2": {ProtocolMax: 1}}
	return s
}

func reconfigure(s *pb.State, change func(*v1.Configuration)) *pb.Command {
	c := Configuration(s)
	change(c)
	return &pb.Command{Change: &pb.Command_Configure{
		Configure: &pb.Configure{BaseRevision: s.ConfigRevision, Configuration: c}}}
}

func correctPath(c *v1.Configuration) {
	c.Groups[0].Resources[0].Attributes = map[string]string{"PathName": "/right"}
}

func TestMixedEndsWithTheUpgrade(t *testing.T) {
	s := three(t)
	if Mixed(s) {
		t.Error("a new cluster is mixed")
	}
	if !Mixed(mix(s)) {
		t.Error("n2 runs an old program")
	}
	if s.Protocol = 2; Mixed(s) {
		t.Error("the old program is refused by now")
	}
}

// Each case expects what a program of protocol 1 makes of the command.
func TestMixedClusterAppliesAsItsOldestMember(t *testing.T) {
	faulted := func(t *testing.T) (*pb.State, *pb.GroupOnNode) {
		s := mix(three(t))
		on := s.GroupStatus["web"].Nodes["n1"]
		on.Faulted, on.HeldResources = true, []string{"file"}
		on.Resources = map[string]*v1.ResourceStatus{"file": {State: v1.ResourceState_RESOURCE_STATE_FAULTED}}
		s.GroupStatus["web"].Instances = map[string]*pb.Instance{"": {Tried: []string{"n1"}}}
		return s, on
	}
	t.Run("a correction", func(t *testing.T) {
		s, on := faulted(t)
		before := s.PlanRevision
		must(t, s, reconfigure(s, correctPath))
		if s.PlanRevision != before+1 || !on.Faulted {
			t.Errorf("plan revision %d after %d: %v", s.PlanRevision, before, on)
		}
	})
	t.Run("a clear", func(t *testing.T) {
		s, on := faulted(t)
		must(t, s, &pb.Command{Change: &pb.Command_Clear{Clear: &pb.Clear{Group: "web"}}})
		if on.Faulted || len(on.HeldResources) != 1 || len(s.GroupStatus["web"].Instances[""].Tried) != 1 {
			t.Errorf("%v", s.GroupStatus["web"])
		}
	})
	t.Run("a monitor that never worked", func(t *testing.T) {
		s := mix(three(t))
		s.Types["FileOnOff"].Attributes = []*v1.Attribute{{Name: "PathName", Default: "/typo", Looks: true}}
		for _, on := range s.GroupStatus["web"].Nodes {
			on.ReportedIntent, on.Vouched = on.Intent, true
			on.Resources = map[string]*v1.ResourceStatus{
				"file": {State: v1.ResourceState_RESOURCE_STATE_UNKNOWN, Untouched: true}}
		}
		refused(t, s, reconfigure(s, func(c *v1.Configuration) { c.Groups = nil }), CodeConflict)
		must(t, s, reconfigure(s, correctPath))
		if kept := s.GroupStatus["web"].Nodes["n1"].Resources["file"].GetAttributes(); kept["PathName"] != "/typo" {
			t.Errorf("it keeps %v", kept)
		}
	})
	t.Run("a loss during a detach", func(t *testing.T) {
		s := mix(three(t))
		online(t, s, "n3", 1)
		must(t, s, stopDetached("n3"))
		lost(t, s)
		if op := s.Operations[0]; op.State != v1.OperationState_OPERATION_STATE_DONE {
			t.Errorf("%v", op)
		}
	})
	t.Run("storage that was cut off", func(t *testing.T) {
		s := mix(powered(t, v1.Takeover_TAKEOVER_STORAGE))
		lose(t, s, time.Hour)
		must(t, s, start(s))
		must(t, s, cut(1))
		if f := s.NodeStatus["n3"].Fence; f == nil || f.Cut || !PowerWanted(s, "n3") {
			t.Errorf("fence %v", f)
		}
	})
}
