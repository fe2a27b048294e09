package snapshot

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// A loop device sends fstrim as zeroes over all free space, however often that was trimmed before. Each block would
// pass the log, take room in the cache and count as changed. So a source zeroes only what is no hole yet.

func isTrim(r *block.Request) bool {
	const flags = block.Unmap | block.FUA | block.Fast
	return r.Op == block.Zero && r.Flags&flags == block.Unmap && r.Length >= page
}

// trim zeroes the parts of a range that are no holes. The caller's request is active, so no moment falls between them
// (S1).
func (s *source) trim(r *block.Request) error {
	for at := r.Offset; at < r.End(); {
		holes, end, _ := s.holesOf(s.submitPart, at, r.End()) // without an answer, all counts as data
		for _, x := range holes.Whole(page).Gaps(at, end) {
			zero := &block.Request{Op: block.Zero, Flags: r.Flags, Offset: x.From, Length: x.To - x.From}
			if err := s.ask(s.submitPart, zero).Err; err != nil {
				return err
			}
		}
		at = end
	}
	return nil
}

// submitPart of a user's request that is active. It passes a hold, which waits for the whole.
func (s *source) submitPart(r *block.Request) {
	if s.closed != nil {
		s.Loop.Complete(r, s.closed)
		return
	}
	s.active++
	s.newOp(r, false).begin()
}
