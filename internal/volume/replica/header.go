package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// checkpointUnits bounds what a start applies again, and checkpointEvery how old that is.
	checkpointUnits = 64
	checkpointEvery = 2 * time.Second
)

// save a change of the header.
func (r *replica) save(edit func(h *replicapb.Header)) bool {
	defer r.Lock(&r.saving)()
	if r.closing() {
		return false
	}
	h := proto.CloneOf(r.Header())
	h.Serial++
	h.Bunker = r.isBunker()
	if edit != nil {
		edit(h)
	}
	if h.Role == primary && r.primary() {
		h.Bound = max(h.Bound, r.Durable())
	}
	r.checkHeader(h)
	if err := r.WriteHeader(h); err != nil {
		r.fail(fmt.Errorf("the log's header can't be written: %w", err))
		return false
	}
	return !r.closing()
}

// checkpoint makes durable what the volumes have got, and then frees that part of the log. edit may change more.
func (r *replica) checkpoint(edit func(h *replicapb.Header)) bool {
	defer r.Lock(&r.checkpointing)()
	return r.checkpointLocked(edit)
}

func (r *replica) checkpointLocked(edit func(h *replicapb.Header)) bool {
	applied := r.Applied()
	progress := r.progress
	messages := r.inbox.Offsets()
	lost := r.mender.Bad.Lost()
	r.mender.Bad.Saving()
	dirty := slices.DeleteFunc(slices.Clone(r.bound), func(v *Volume) bool { return !v.dirty })
	err := transfer.Each(r.Fibers, dirty, func(v *Volume) error {
		v.dirty = false
		if err := r.do(v.below, &block.Request{Op: block.Flush}); err != nil {
			r.volumeFlushFailed = true
			r.reader.Refuse(v.bare())
			return fmt.Errorf("volume %s can't be flushed: %w", v.table.Name, err)
		}
		return nil
	})
	if err != nil {
		r.awaitVolumes(err)
	}
	if err == nil && !r.closing() {
		if err = r.WriteChanges(); err != nil {
			err = fmt.Errorf("the change map can't be written: %w", err)
		}
	}
	if err != nil {
		r.checkpointFailed = true
		r.fail(err)
		return false
	}
	repaired := false
	saved := r.save(func(h *replicapb.Header) {
		h.Applied, h.Messages = applied.Proto(), messages
		h.Lost = lost
		r.recordLinks(h)
		if r.Durable() >= h.LostUntil || r.caughtUp() {
			h.LostUntil = 0
		}
		if repair := h.Repair; repair != nil && progress != nil && !before(progress.Cursor, repair.Cursor) {
			repair.Since = progress.Since
			repair.Cursor = progress.Cursor
		}
		if edit != nil {
			edit(h)
		}
		repaired = complete(h.Repair, h.Applied.Offset)
		if repaired {
			h.Repair = nil
			h.Horizon = min(h.Horizon, h.Applied.Offset)
		}
	})
	if r.progress == progress {
		r.progress = nil
	}
	if saved && repaired {
		r.Changes().Clamp(max(r.Head().Offset, r.Header().Applied.Offset))
		r.announce("replica.resync-done", "this copy is usable, and follows the log")
	}
	return saved
}

// awaitVolumes waits for their writes before a failed flush closes the log. It can't be opened again while a write is
// under way, and a volume that has lost its last disk may hold one until the disk is back. So the log serves on until
// then.
func (r *replica) awaitVolumes(failure error) {
	r.applyError = failure.Error()
	r.applyPauses++
	r.wait(func() bool { return !r.applying && !r.patching })
	r.applyPauses--
}

// complete reports whether volumes that have the log up to an offset are a state that the Primary had.
func complete(repair *replicapb.Repair, applied int64) bool {
	return repair.GetUntil() > 0 && !repair.Reverting && applied >= repair.Until
}

func before(a, b *replicapb.Cursor) bool {
	return cmp.Or(cmp.Compare(a.GetVolume(), b.GetVolume()), cmp.Compare(a.GetOffset(), b.GetOffset())) < 0
}

func (r *replica) keepCheckpointing() {
	behind := func() int64 { return r.Applied().Offset - r.Header().Applied.Offset }
	pressing := func() bool {
		limit := r.Ring().Limit(r.Header().Applied.Offset)
		farBehind := behind() >= min(checkpointUnits*r.unit, r.Ring().Size/4)
		endsRepair := complete(r.Header().Repair, r.Applied().Offset)
		nearlyFull := r.Head().Offset+2*r.unit > limit
		return farBehind || endsRepair || behind() > 0 && (nearlyFull || r.table.Leaving || r.ConfigMoved())
	}
	grown := func() bool { return r.Space() > r.Ring().Size }
	due := func() bool {
		return behind() > 0 || r.progress != nil || grown() || pressing() || r.mender.Bad.Unsaved() ||
			len(r.Header().Messages) > r.inbox.Len() || r.primary() && r.linksMoved()
	}
	for r.wait(due) {
		r.waitFor(checkpointEvery, func() bool { return grown() || pressing() })
		if grown() {
			r.appendHolds++
			r.save(func(h *replicapb.Header) {
				h.Circle = logformat.Ring{Circle: h.Circle}.Grown(r.Head().Offset, r.Space())
			})
			r.appendHolds--
		} else if !r.closing() {
			r.checkpoint(nil)
		}
	}
}

// restart the log at a mark: all that it has is dropped. The caller has stopped appending and applying.
func (r *replica) restart(m logformat.Mark, edit func(h *replicapb.Header)) bool {
	defer r.Lock(&r.checkpointing)()
	if !r.AwaitIdleLog() || !r.wait(func() bool { return !r.applying && !r.messages.AtMessage() }) {
		return false
	}
	r.applyPauses++
	defer func() { r.applyPauses-- }()
	saved := r.checkpointLocked(func(h *replicapb.Header) {
		h.Circle = r.emptyRing(m.Offset)
		h.Applied = m.Proto()
		h.Bound = m.Offset
		h.Messages = nil
		h.LostUntil = 0
		h.Unreadable = 0
		edit(h)
	})
	if saved {
		r.truncate(r.Applied().Offset)
		r.StartAt(m)
		r.primaryDurable = m.Offset
		r.truncate(m.Offset)
		r.rate = meter{}
		r.applyError = "" // no round would end it: the writes that failed are gone
		for _, v := range r.bound {
			v.writeErr = nil
		}
	}
	return saved
}

func (r *replica) emptyRing(from int64) *replicapb.Circle {
	return r.EmptyRing(from, uint32(r.Random()))
}
