package server

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// A crash can take a deletion back, and the next server frees nothing until all clients have repeated their changes.
// So no change may depend on space that is not free on the volume itself.

// freed is what the server knows of such space.
type freed struct {
	// frees counts deletions and truncations, and durableFrees those that no crash takes back.
	frees, durableFrees uint64
	// safeToSpend is how far spent may rise without the others.
	safeToSpend int64
}

func (s *Server) spendable() int64 { return s.spent + s.free - margin }

// noteFreed follows a deletion or truncation. It gets what was spendable before that.
func (s *Server) noteFreed(before int64) {
	if s.frees == s.durableFrees {
		s.safeToSpend = before
	}
	s.frees++
}

func (s *Server) needsFreedSpace() bool {
	return s.frees > s.durableFrees && (s.limited || s.spent+s.admitted > s.safeToSpend)
}

// secureFreedSpace comes before an admitted change. After an error, the change meets that too.
func (s *Server) secureFreedSpace(c *fspb.Change) {
	if c.GetRemove() != nil || !s.needsFreedSpace() {
		return
	}
	frees, spendable := s.frees, s.spendable()
	if s.flush([]fs.Handle{fs.Root}, false) == fs.OK && frees > s.durableFrees {
		s.durableFrees, s.safeToSpend = frees, spendable
	}
}

// mustNotBeRepeated says whether a repetition might not get the blocks back that a change frees. Under a credit, the
// client sees to that.
func (s *Server) mustNotBeRepeated(c *fspb.Change) bool {
	return fs.FreesBlocks(c) && !c.GetBehind() && (!s.isAmple() || s.recalling > 0)
}
