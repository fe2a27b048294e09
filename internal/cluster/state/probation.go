package state

import (
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Probation is how long after its last eviction a node may not join: the first
// evictions cost nothing, each one after them doubles the wait. A link or a node that comes
// and goes would else take its groups along each time. No node waits while a group waits for disks: it may have
// the only complete copy.
func Probation(s *pb.State, node string) time.Duration {
	n := int(s.GetNodeStatus()[node].GetEvictions()) - freeEvictions
	if n <= 0 || awaitsDisks(s) {
		return 0
	}
	return min(time.Second<<min(n-1, 10), maxProbation)
}

// SteadyAfter so long as a member a node's evictions are forgotten.
const SteadyAfter = 5 * time.Minute

const (
	freeEvictions = 3
	// maxProbation is short, since volumes lack the copies on that node meanwhile.
	maxProbation = 8 * time.Second
)

// awaitsDisks: a group should run, and no member has one of its disk groups online.
func awaitsDisks(s *pb.State) bool {
	for _, name := range SortedKeys(s.GetGroupStatus()) {
		status := s.GroupStatus[name]
		for _, r := range s.Groups[name].GetResources() {
			wanted := r.GetType() == "DiskGroup" && Enabled(r) && Book(status, "").GetIntentOnline()
			if wanted && !onlineOnMember(s, status, r.GetName()) {
				return true
			}
		}
	}
	return false
}

func onlineOnMember(s *pb.State, status *pb.GroupStatus, resource string) bool {
	for _, m := range s.GetView().GetMembers() {
		on := status.GetNodes()[m.GetNode()]
		if on.GetResources()[resource].GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE {
			return true
		}
	}
	return false
}
