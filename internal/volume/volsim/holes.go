package volsim

import (
	"bytes"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Thin makes the disk one that zeroes fast and tells its holes: all blocks of zeroes.
func (d *Disk) Thin() { d.info.Sparse, d.info.FastZero = true, true }

var zeroBlock [4096]byte

// status answers as a file does. It often ends early.
func (d *Disk) status(r *block.Request) {
	mayLand := func(t *transfer) bool { return t.given }
	if !d.info.Sparse || slices.ContainsFunc(d.flight, mayLand) || slices.ContainsFunc(d.waiting, mayLand) {
		r.Extents = append(r.Extents, block.Extent{Length: r.Length})
		return
	}
	var holes block.Spans
	size, most := int64(d.info.BlockSize), 1+d.rand.IntN(16)
	at := r.Offset
	for ; at < r.End() && len(holes) <= most; at += size {
		if bytes.Equal(d.now[at:at+size], zeroBlock[:size]) {
			holes = holes.With(at, at+size)
		}
	}
	r.Extents = block.Describe(r.Extents, holes, r.Offset, at)
}
