package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// checkpointUnits bounds what a start applies again, and checkpointEvery how old that is.
	checkpointUnits = 64
	checkpointEvery = 2 * time.Second
)

// save a change of the header. It writes one copy after the other, so a crash spoils one at most, and later damage
// to one does not bring an older header back.
func (r *replica) save(edit func(h *replicapb.Header)) bool {
	defer r.Lock(&r.saving)()
	if r.closing() {
		return false
	}
	h := proto.CloneOf(r.header)
	h.Serial++
	h.Bunker = r.isBunker()
	if edit != nil {
		edit(h)
	}
	if h.Role == primary && r.primary() {
		h.Bound = max(h.Bound, r.durable)
	}
	r.checkHeader(h)
	b, err := encodeHeader(r.log.id, h)
	if err == nil {
		buffer := r.Loop.Alloc(int(roundUpToPage(int64(len(b)))))
		defer r.Loop.Free(buffer)
		clear(buffer[copy(buffer, b):])
		if err = r.do(r.log.below, request(block.Write, block.FUA, r.firstSlot, buffer)); err == nil {
			err = r.do(r.log.below, request(block.Write, block.FUA, headerSlot-r.firstSlot, buffer))
		}
	}
	if err != nil {
		r.fail(fmt.Errorf("the log's header can't be written: %w", err))
		return false
	}
	r.header = h
	return !r.closing()
}

// checkpoint makes durable what the volumes have got, and then frees that part of the log. edit may change more.
func (r *replica) checkpoint(edit func(h *replicapb.Header)) bool {
	defer r.Lock(&r.checkpointing)()
	return r.checkpointLocked(edit)
}

func (r *replica) checkpointLocked(edit func(h *replicapb.Header)) bool {
	applied := r.applied
	progress := r.progress
	messages := r.pendingMessages()
	lost := r.lostBlocks()
	r.lostChanged = false
	dirty := slices.DeleteFunc(slices.Clone(r.bound), func(v *Volume) bool { return !v.dirty })
	err := together(r.Host, dirty, func(v *Volume) error {
		v.dirty = false
		if err := r.do(v.below, &block.Request{Op: block.Flush}); err != nil {
			r.volumeFlushFailed = true
			r.unreadable = append(r.unreadable, v)
			return fmt.Errorf("volume %s can't be flushed: %w", v.table.Name, err)
		}
		return nil
	})
	if err != nil {
		r.awaitVolumes(err)
	}
	if err == nil && !r.closing() {
		if err = r.writeChanges(); err != nil {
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
		h.Applied, h.Messages = applied.proto(), messages
		h.Lost = lost
		r.recordLinks(h)
		if r.durable >= h.LostUntil || r.caughtUp() {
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
		r.changes.clamp(max(r.head.offset, r.header.Applied.Offset))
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
	behind := func() int64 { return r.applied.offset - r.header.Applied.Offset }
	pressing := func() bool {
		limit := r.ring().limit(r.header.Applied.Offset)
		farBehind := behind() >= min(checkpointUnits*r.unit, r.ring().Size/4)
		endsRepair := complete(r.header.Repair, r.applied.offset)
		nearlyFull := r.head.offset+2*r.unit > limit
		return farBehind || endsRepair || behind() > 0 && (nearlyFull || r.table.Leaving || r.configMoved())
	}
	grown := func() bool { return r.space() > r.ring().Size }
	due := func() bool {
		return behind() > 0 || r.progress != nil || grown() || pressing() || r.lostChanged ||
			len(r.header.Messages) > r.countPending() || r.primary() && r.linksMoved()
	}
	for r.wait(due) {
		r.waitFor(checkpointEvery, func() bool { return grown() || pressing() })
		if grown() {
			r.appendHolds++
			r.save(func(h *replicapb.Header) { h.Circle = ringLayout{h.Circle}.grown(r.head.offset, r.space()) })
			r.appendHolds--
		} else if !r.closing() {
			r.checkpoint(nil)
		}
	}
}

func (r *replica) configMoved() bool {
	return !sameVersion(r.applied.config, r.header.Applied.Config)
}

// restart the log at a mark: all that it has is dropped. The caller has stopped appending and applying.
func (r *replica) restart(m mark, edit func(h *replicapb.Header)) bool {
	defer r.Lock(&r.checkpointing)()
	if !r.awaitIdleLog() || !r.wait(func() bool { return !r.applying && !r.atMessage }) {
		return false
	}
	r.applyPauses++
	defer func() { r.applyPauses-- }()
	saved := r.checkpointLocked(func(h *replicapb.Header) {
		h.Circle = r.emptyRing(m.offset)
		h.Applied = m.proto()
		h.Bound = m.offset
		h.Messages = nil
		h.LostUntil = 0
		h.Unreadable = 0
		edit(h)
	})
	if saved {
		r.truncate(r.applied.offset)
		r.applied = m
		r.head = m
		r.primaryDurable = m.offset
		r.truncate(m.offset)
		r.rate = meter{}
		r.applyError = "" // no round would end it: the writes that failed are gone
		for _, v := range r.bound {
			v.writeErr = nil
		}
	}
	return saved
}

func (r *replica) emptyRing(from int64) *replicapb.Circle {
	return &replicapb.Circle{Lap: from, Size: r.space(), Former: r.space(), Floor: from, Salt: uint32(r.Random())}
}
