package target

import (
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// heatRegions bounds the counters of a volume, at 12 bytes each. A region of 16 TiB has 1 GiB.
	heatRegions = 1 << 14
	// leastHeatShift makes regions of 1 MiB: space is given out in no smaller units.
	leastHeatShift = 20
	// longWrite is the length from which a write that continues another one belongs to a stream. Shorter ones are
	// commits to a log, which wait for each trip to the disk.
	longWrite = 64 << 10
)

// heat counts the accesses of users by region. It keeps nothing on disks.
type heat struct {
	shift  int
	counts []heatCount
	// weighted has the accesses before aged, each with less weight the older it is. span is the time, weighted alike.
	weighted    []float32
	span        float64
	began, aged time.Duration
}

type heatCount struct {
	accesses uint32
	// next is the low half of the number of the sector behind the last request that ended in this region.
	next uint32
}

// Heat is how often the regions of a volume were used lately.
type Heat struct {
	// Region is their length in bytes.
	Region   int64
	Accesses []float32
	// Watched is the time since the counting began. Accesses divided by Span are accesses per time.
	Watched, Span time.Duration
}

// CountAccess adds a request to the heat. Streams do not count: slow disks are good at them, and a backup would make
// everything hot.
func (v *Volume) CountAccess(r *block.Request) {
	h := &v.heat
	first, last := uint64(r.Offset)>>h.shift, uint64(r.End())>>h.shift
	if r.Op != block.Read && r.Op != block.Write || first >= uint64(len(h.counts)) {
		return
	}
	c := &h.counts[first]
	streams := c.next == uint32(r.Offset>>9)+1 && (r.Op == block.Read || r.Length >= longWrite)
	if !streams && c.accesses < math.MaxUint32 {
		c.accesses++
	}
	if last < uint64(len(h.counts)) {
		h.counts[last].next = uint32(r.End()>>9) + 1 // 0 stands for none
	}
}

// SubmitCold is Submit for a request that Holdfast makes for itself. It adds no heat.
func (v *Volume) SubmitCold(r *block.Request) { v.submit(r, false) }

// Heat until now. What the last call has returned has lost weight since, at the given pace.
func (v *Volume) Heat(halfLife time.Duration) Heat {
	h, now := &v.heat, v.Loop.Now()
	passed := (now - h.aged).Seconds()
	weight := math.Exp2(-passed / halfLife.Seconds())
	for i := range h.counts {
		h.weighted[i] = h.weighted[i]*float32(weight) + float32(h.counts[i].accesses)
		h.counts[i].accesses = 0
	}
	h.span, h.aged = h.span*weight+passed, now
	return Heat{
		Region: 1 << h.shift, Accesses: slices.Clone(h.weighted),
		Watched: now - h.began, Span: time.Duration(h.span * float64(time.Second)),
	}
}

// cover a volume of another size. Regions are joined as it grows, and never split.
func (h *heat) cover(size int64, now time.Duration) {
	if h.counts == nil {
		h.began, h.aged = now, now
	}
	shift := max(h.shift, leastHeatShift, bits.Len64(uint64(size-1)/heatRegions))
	n := int((size-1)>>shift) + 1
	if shift == h.shift && n == len(h.counts) {
		return
	}
	counts, weighted := make([]heatCount, n), make([]float32, n)
	for i, c := range h.counts {
		if j := i >> (shift - h.shift); j < n {
			counts[j].accesses += min(c.accesses, math.MaxUint32-counts[j].accesses)
			weighted[j] += h.weighted[i]
		}
	}
	h.shift, h.counts, h.weighted = shift, counts, weighted
}
