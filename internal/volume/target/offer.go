package target

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Offer blocks that came from elsewhere, as the Data of a Read below the layer. Those that have the checksum of what
// was written there are written back. The others are read as usual.
func (v *Volume) Offer(r *block.Request) {
	if len(v.mirrors) == 0 {
		v.Loop.Complete(r, fmt.Errorf("%w: the volume has no checksums", block.ErrInvalid))
		return
	}
	r.Flags |= block.Offered
	v.SubmitBelow(r)
}

// takeOffer writes the request's data to all plexes if the checksums prove it. After a crash they prove nothing: M9.
func (r *read) takeOffer() bool {
	m := r.m
	from := r.user.Offset
	to := r.user.End()
	if r.stage != alone || m.sums == nil || m.sums.unsure || m.inRecovery(from, to) || (from|to)%page != 0 {
		return false
	}
	for at := from; at < to; at += page {
		known := m.sums.pages[at/page/sumsPerPage].sums[at/page%sumsPerPage]
		if known != sumOf(r.user.Data[at-from:][:page]) {
			return false
		}
	}
	if m.plexesWith(from, to) == 0 {
		return false
	}
	r.tried, r.mixed = m.plexesWith(from, to), true
	r.writeBack()
	return true
}
