package state

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestNoProbationWhileAGroupAwaitsDisks(t *testing.T) {
	disks := &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE}
	book := &pb.Instance{IntentOnline: true}
	s := &pb.State{
		View:       &pb.View{Members: []*pb.Member{{Node: "n1"}}},
		NodeStatus: map[string]*pb.NodeStatus{"n2": {Evictions: 20}},
		Groups:     map[string]*v1.Group{"db": {Resources: []*v1.Resource{{Name: "disks", Type: "DiskGroup"}}}},
		GroupStatus: map[string]*pb.GroupStatus{"db": {
			Instances: map[string]*pb.Instance{"": book},
			Nodes:     map[string]*pb.GroupOnNode{"n1": {Resources: map[string]*v1.ResourceStatus{"disks": disks}}},
		}},
	}
	if got := Probation(s, "n2"); got != maxProbation {
		t.Errorf("the group runs: %v", got)
	}
	disks.State = v1.ResourceState_RESOURCE_STATE_OFFLINE
	if got := Probation(s, "n2"); got != 0 {
		t.Errorf("the group waits: %v", got)
	}
	book.IntentOnline = false
	if got := Probation(s, "n2"); got != maxProbation {
		t.Errorf("the group is not wanted: %v", got)
	}
}
