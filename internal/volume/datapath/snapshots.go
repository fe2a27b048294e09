package datapath

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// takeMoments checks the batch's tables for their layers, takes the moments that are asked for, and calls then. The
// moments come before the tables get ready, because that holds the logs and caches, too.
func (b *batch) takeMoments(q *iodpb.PrepareRequest, then func()) {
	for _, v := range b.volumes {
		if err := cmp.Or(v.checkEncryption(), v.layer.Check(v.next), v.replicated.Check(v.next)); err != nil {
			b.end(fmt.Errorf("table of volume %s: %w", v.Name(), err))
			return
		}
	}
	if len(q.Moments) == 0 && !slices.ContainsFunc(q.Tables, b.p.layers.BeginsFill) {
		then()
		return
	}
	b.quiesce(q, func() { b.take(q, then) })
}

func (b *batch) take(q *iodpb.PrepareRequest, then func()) {
	b.taking = b.p.layers.Take(q.Tables, q.Moments, func(err error) {
		if err != nil {
			b.end(err)
		} else {
			then()
		}
	})
	// The work before the hold delays no user, so the hold gets its whole time.
	limit := b.limit.At - b.p.Loop.Now()
	b.taking.Held = func() { b.p.Loop.Set(&b.limit, b.p.Loop.Now()+limit) }
}

func (p *Path) snapshotsChanged(id snapshot.ID) {
	if v := p.volumes[id]; v != nil && v.Event != nil {
		v.Event(target.LayerChanged{})
	}
}

// needed are a volume and all that its layer uses, directly or not.
func (p *Path) needed(v *Volume) []*Volume {
	all := []*Volume{v}
	for i := 0; i < len(all); i++ {
		for _, id := range append(snapshot.Needs(all[i].Table), replica.Needs(all[i].Table)) {
			if other, _ := p.Find(id); other != nil && !slices.Contains(all, other) {
				all = append(all, other)
			}
		}
	}
	return all
}

// restsOn reports whether a volume needs a disk, itself or through its layer.
func (p *Path) restsOn(v *Volume, disk target.ID) bool {
	return slices.ContainsFunc(p.needed(v), func(v *Volume) bool {
		return Names(v.Table, disk) || Names(v.next, disk)
	})
}

// stopInOrder stops a volume's layer, and its targets when no other volume that is leaving needs them.
func (p *Path) stopInOrder(v *Volume, done func(error)) {
	v.stopLayers(func(lost error) {
		v.quiet = true
		again := &block.Timer{}
		again.Fire = func() {
			for _, other := range p.volumes {
				if other.leaving && !other.quiet && slices.Contains(p.needed(other), v) {
					p.Loop.Set(again, p.Loop.Now()+time.Millisecond)
					return
				}
			}
			if p.volumes[v.ID] != v { // it has been forgotten meanwhile, and its disks may be closed
				done(lost)
				return
			}
			v.Stop(func(err error) { done(cmp.Or(lost, err)) })
		}
		again.Fire()
	})
}

// Kill ends the background work of a simulated process.
func (p *Path) Kill() {
	p.Replicas.Kill()
	p.layers.Kill()
}

// Bitmaps names the snapshots since which Changed knows the changes.
func (v *Volume) Bitmaps() []string { return v.layer.Bitmaps() }

// Changed implements [nbd.Bitmaps].
func (v *Volume) Changed(name string, offset, length int64, most int, done func([]nbd.Run)) {
	// The layer lies below the replica, and has not seen what only the replica's log has. Writes move down from there.
	logged := v.replicated.Unapplied(offset, offset+length)
	v.layer.Dirty(name, snapshot.Range{Offset: offset, Length: length}, most, func(dirty []snapshot.Range, end int64) {
		for _, r := range logged {
			if r.From < end {
				dirty = append(dirty, snapshot.Range{Offset: r.From, Length: min(r.To, end) - r.From})
			}
		}
		done(runsOf(snapshot.Union(dirty), offset, end))
	})
}

// runsOf all between two offsets, of which some ranges have changed.
func runsOf(dirty []snapshot.Range, at, end int64) (runs []nbd.Run) {
	for _, r := range dirty {
		if r.Offset > at {
			runs = append(runs, nbd.Run{Length: r.Offset - at})
		}
		runs = append(runs, nbd.Run{Length: r.Length, Changed: true})
		at = r.Offset + r.Length
	}
	if at < end {
		runs = append(runs, nbd.Run{Length: end - at})
	}
	return runs
}

// Changes of a volume since one of its moments.
func (p *Path) Changes(q *iodpb.ChangesRequest, done func(*iodpb.ChangesResponse, error)) {
	v, err := p.Find(q.Volume)
	if err == nil {
		err = v.Served()
	}
	if err != nil {
		done(nil, err)
		return
	}
	tracked := snapshot.Range{Offset: q.Tracked.GetOffset(), Length: q.Tracked.GetLength()}
	v.layer.Changes(q.Since, q.Until, q.Offset, tracked, func(c snapshot.Changes, err error) {
		if err != nil {
			done(nil, refuse(Impossible, "changes of volume %s: %w", v.Name(), err))
			return
		}
		var ranges []replica.Range
		if q.Until == 0 { // a snapshot has all that the replica's log had before it
			ranges = v.replicated.Unapplied(q.Offset, cmp.Or(c.Next, v.Table.GetRoot().GetLength()))
		}
		for _, r := range c.Ranges {
			ranges = append(ranges, replica.Range{From: r.Offset, To: r.Offset + r.Length})
		}
		changes := &iodpb.ChangesResponse{Next: c.Next, Region: c.Region}
		for _, r := range replica.Join(ranges) {
			changes.Ranges = append(changes.Ranges, &iodpb.Range{Offset: r.From, Length: r.To - r.From})
		}
		done(changes, nil)
	})
}

// Track the changes in what a volume is about to grow by.
func (p *Path) Track(q *iodpb.TrackRequest, done func(*iodpb.TrackResponse, error)) {
	v, err := p.Find(q.Volume)
	if err == nil {
		err = v.Served()
	}
	if err != nil {
		done(nil, err)
		return
	}
	v.layer.Track(q.Length, func(err error) {
		if err != nil {
			done(nil, refuse(Impossible, "change map of volume %s: %w", v.Name(), err))
			return
		}
		done(&iodpb.TrackResponse{}, nil)
	})
}

// review implements [block.Review] by the layer that keeps its cache or log in the volume.
func (v *Volume) review(pages []int64, done func(lost []int64, err error)) {
	if v.Table.GetReplica() != nil {
		v.replicated.Review(pages, done)
	} else {
		v.layer.Review(pages, done)
	}
}

// Scrub the volume in the background, or stop that. A cache without mirrors has the checksums of its layer.
func (v *Volume) Scrub(stop bool, from int64) error {
	err := v.Volume.Scrub(stop, from)
	if errors.Is(err, target.ErrNothingToCompare) && v.layer.CanScrub() {
		v.layer.Scrub(stop)
		return nil
	}
	return err
}

// doubtDamaged tells the volume's snapshots of the blocks that its mirrors have lost, before anybody calls them ready.
func (v *Volume) doubtDamaged() {
	if v.layer.Loaded() && (v.damages != v.Damages() || v.moments != v.layer.MomentsTaken()) {
		v.damages, v.moments = v.Damages(), v.layer.MomentsTaken()
		v.EachDamaged(func(offset int64) { v.layer.MarkSuspect(offset, offset+block.Align) })
	}
}

// above is a volume's replica, as its snapshots see it. It implements [snapshot.Above].
type above struct {
	p *Path
	v *Volume
}

func (a above) Submit(r *block.Request) { a.v.replicated.Submit(r) }

func (a above) EachLost(f func(offset int64)) { a.v.replicated.EachLost(f) }

func (a above) Drain(done func(error)) {
	var quiescence *replica.Quiescence
	quiescence = a.p.Replicas.Drain(a.v.ID, func(err error) {
		quiescence.Release()
		done(err)
	})
	if quiescence == nil {
		done(nil)
	}
}
