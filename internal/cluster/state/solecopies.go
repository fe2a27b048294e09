package state

import pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"

// SoleCopies names the shared volumes whose only complete copy is on a node's own disks, as that node has reported
// them; empty: there are none. They fail when the node goes. copying says that another copy is catching up.
func SoleCopies(s *pb.State, node string) (volumes string, copying bool) {
	for _, name := range SortedKeys(s.GetGroupStatus()) {
		resources := s.GroupStatus[name].GetNodes()[node].GetResources()
		for _, r := range s.GetGroups()[name].GetResources() {
			if st := resources[r.GetName()]; st.GetSoleCopies() != "" {
				return st.GetSoleCopies(), st.GetCopying()
			}
		}
	}
	return "", false
}

// AwaitsCopy says which copy a node that is being stopped waits for; empty: none. Once it has left, that copy could
// not be completed, and the services that have just moved away would lose their volumes.
func AwaitsCopy(s *pb.State, node string) string {
	if volumes, copying := SoleCopies(s, node); copying {
		return "the only complete copy of " + volumes + " is on " + node + ", and another one is catching up"
	}
	return ""
}
