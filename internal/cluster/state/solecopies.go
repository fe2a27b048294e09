package state

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// SoleCopies returns the shared volumes whose only complete copy is on a node's own disks, as that node has reported
// them. They fail when the node goes. copying says that another copy is catching up.
func SoleCopies(s *pb.State, node string) (volumes []string, copying bool) {
	for _, gs := range s.GetGroupStatus() {
		for _, st := range gs.GetNodes()[node].GetResources() {
			sole := SoleVolumes(st)
			volumes = append(volumes, sole...)
			copying = copying || len(sole) > 0 && st.GetCopying()
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes), copying
}

// SoleVolumes are those that one resource has reported. An older node sends only their names in one text.
func SoleVolumes(st *v1.ResourceStatus) []string {
	if st.GetCopies() == nil && st.GetSoleCopies() != "" {
		return strings.Split(st.GetSoleCopies(), ", ")
	}
	return st.GetCopies().GetSoleVolumes()
}

// AwaitsCopy says which copy a node that is being stopped waits for; empty: none. Once it has left, that copy could
// not be completed, and the services that have just moved away would lose their volumes.
func AwaitsCopy(s *pb.State, node string) string {
	if volumes, copying := SoleCopies(s, node); copying {
		return "the only complete copy of " + strings.Join(volumes, ", ") + " is on " + node +
			", and another one is catching up"
	}
	return ""
}
