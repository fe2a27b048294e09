package target

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/fair"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// limits of what all users of a volume get together. Who is over them waits at the
// front, where he has nothing yet that anybody else could wait for: no range, no
// region, no disk.
type limits struct {
	iops, bandwidth bucket
	burst           time.Duration
	timer           block.Timer
}

// bucket of things that a second has so many of.
type bucket struct {
	rate int64 // 0: any number
	// until is when what was let in has been used at that rate.
	until time.Duration
}

const usualBurst = 100 * time.Millisecond

// set what a table says. What was used under another limit does not count.
func (l *limits) set(t *tablepb.Limits) {
	if l.iops.rate != t.GetIops() || l.bandwidth.rate != t.GetBandwidth() {
		l.iops, l.bandwidth = bucket{rate: t.GetIops()}, bucket{rate: t.GetBandwidth()}
	}
	l.burst = time.Duration(t.GetBurst()) * time.Millisecond
	if l.burst == 0 {
		l.burst = usualBurst
	}
}

// opens is when the next request is let in; not after now: at once.
func (l *limits) opens() time.Duration { return max(l.iops.until, l.bandwidth.until) - l.burst }

// use of a request, however large: those after it wait for it.
func (l *limits) use(r *block.Request, now time.Duration) {
	l.iops.use(1, now)
	l.bandwidth.use(int64(len(r.Data)), now)
}

func (b *bucket) use(n int64, now time.Duration) {
	if b.rate > 0 {
		b.until = max(b.until, now) + time.Duration(float64(n)/float64(b.rate)*float64(time.Second))
	}
}

// limited operations wait for their turn. A flush does not: it covers only what is done, it counts for those after
// it, and whoever syncs waits long enough for his writes.
func limited(op block.Op) bool { return op != block.Flush && op != block.Status }

// Unlimit lets all in that wait for a limit, until the next table.
func (v *Volume) Unlimit() {
	v.limits.set(nil)
	v.admit()
}

// SetAwaited says whether somebody waits for the requests of the volume's layers to end.
func (v *Volume) SetAwaited(awaited bool) {
	v.awaited = awaited
	v.updateHurry()
}

// SetHelpers names the volume's logs and its cache. It does not give way to them at a disk that they have in common.
func (v *Volume) SetHelpers(helpers []*Volume) {
	var shares []*fair.Share
	for _, h := range helpers {
		shares = append(shares, h.share)
	}
	v.share.SetHelpers(shares)
}

// updateHurry keeps a volume from giving way to others while somebody waits for it to come to rest.
func (v *Volume) updateHurry() { v.share.Hurry(v.held || v.awaited || v.refusal != nil) }
