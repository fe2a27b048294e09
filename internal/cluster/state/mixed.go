package state

import pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"

// Mixed reports whether a program of protocol 1 may apply this log, as in the middle of an upgrade. A command that it
// knows must then do exactly what it does there. Otherwise the states would differ, and each side would refuse the
// other's plans as stale.
func Mixed(s *pb.State) bool {
	if s.GetProtocol() > 1 {
		return false
	}
	for _, st := range s.GetStandings() { // in any order: one is enough
		if st.GetProtocolMax() == 1 {
			return true
		}
	}
	return false
}
