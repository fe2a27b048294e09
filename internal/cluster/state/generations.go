package state

import (
	"strings"

	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// OtherNodes stands, among the lowest accepted generations, for each node that has no entry.
const OtherNodes = "node/*"

// generationLeap is more than the machines that ever join under one name.
const generationLeap = 1 << 20

// RefuseFormerNodes revokes the certificates of all nodes but the founder of a new lineage, also those that this state
// has not heard of. The time tells two lineages from one backup apart. It returns the lowest accepted generation.
func RefuseFormerNodes(s *pb.State, founder string, nowMs int64) uint64 {
	own := s.GetCertificates()[CertificateOf(founder)]
	if s.Certificates == nil {
		s.Certificates = map[string]uint64{}
	}
	lowest := uint64(max(nowMs, generationLeap))
	holders := []string{OtherNodes}
	for _, holder := range SortedKeys(s.Certificates) {
		if strings.HasPrefix(holder, CertificateOf("")) {
			holders = append(holders, holder)
			lowest = max(lowest, s.Certificates[holder]+generationLeap)
		}
	}
	for _, holder := range holders {
		s.Certificates[holder] = lowest
	}
	s.Certificates[CertificateOf(founder)] = own
	return lowest
}

// nextGeneration is later than that of all certificates that machines of this name have had.
func (a *applier) nextGeneration(node string) uint64 {
	last := a.s.GetCertificates()[CertificateOf(node)]
	if a.s.GetProtocol() >= CredentialsProtocol { // older members must arrive at the same state
		last = max(last, a.s.GetCertificates()[OtherNodes])
	}
	return last + 1
}
