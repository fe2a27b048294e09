package target

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// summing takes the checksums of a long request on another processor. To the mirror it is as if a disk took longer: a
// write waits for it as for one more plex, and the answer to a read counts only when it has ended.
type summing struct {
	job  block.Job
	data []byte
	// sums has one for each block of data; it is empty unless the job has been begun.
	sums []uint32
	done func()
}

// worthSumming says whether the data at an offset is long enough, and of whole blocks.
func (m *mirror) worthSumming(offset int64, data []byte) bool {
	return m.sums != nil && len(data) >= m.core.Bulk && (offset|int64(len(data)))%page == 0
}

// init for one request of the mirror, which is told by done.
func (s *summing) init(done func()) { s.job.Owner, s.job.Work, s.done = s, s.work, done }

func (s *summing) begin(loop block.Loop, data []byte) {
	s.data = data
	s.sums = slices.Grow(s.sums[:0], len(data)/page)[:len(data)/page]
	block.Offload(loop, &s.job)
}

func (s *summing) work() {
	for i := range s.sums {
		s.sums[i] = sumOf(s.data[i*page:][:page])
	}
}

// Completed implements [block.Owner].
func (s *summing) Completed(*block.Request) {
	s.data = nil
	s.done()
}

// take the checksums, if there are any. They stay valid until the next begin.
func (s *summing) take() []uint32 {
	sums := s.sums
	s.sums = s.sums[:0]
	return sums
}

// setAll notes the checksums of the blocks from an offset on.
func (s *sums) setAll(from int64, sums []uint32) {
	for i, sum := range sums {
		s.set(from/page+int64(i), sum)
	}
}

// match says whether the blocks from an offset on may have these checksums. The caller has ensured the pages.
func (s *sums) match(from int64, sums []uint32) bool {
	for i, sum := range sums {
		b := from/page + int64(i)
		if known := s.pages[b/sumsPerPage].sums[b%sumsPerPage]; known != 0 && known != sum {
			return false
		}
	}
	return true
}
