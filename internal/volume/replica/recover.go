package replica

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// witnessUnits is how far beyond a gap recovery looks for a batch that calls the gap durable.
const witnessUnits = 8

// recover reads the log: its header, its change map, and the longest run of batches in which each names the one before.
func (r *replica) recover() error {
	if r.table.Leaving && r.table.Abandoned {
		r.Until(r.closing)
		return nil
	}
	r.changes = newChangeMap(r.table.Config.MapPages)
	if err := r.readHeader(); err != nil {
		return fmt.Errorf("the log can't be read: %w", err)
	}
	h := r.header
	r.applied = markOf(h.Applied)
	r.head = r.applied
	r.setLost(h.Lost)
	r.patchedUnknown = h.Repair != nil
	err := r.readChanges(max(h.Applied.Offset, h.Repair.GetSince(), h.Repair.GetKept().GetOffset()))
	durable := max(h.Bound, r.promised.durable)
	if err == nil {
		err = r.readBatches()
	}
	var witnessed int64
	if err == nil && r.head.offset >= durable {
		witnessed, err = r.calledDurable()
	}
	if h.Role == primary {
		durable = max(durable, witnessed)
	} else if r.journalled.salt == r.ring().Salt {
		witnessed = max(witnessed, r.journalled.offset)
	}
	if err = cmp.Or(err, r.do(r.log.below, &block.Request{Op: block.Flush})); err != nil {
		return fmt.Errorf("the log can't be read: %w", err)
	}
	r.truncate(r.head.offset)
	damaged := r.head.offset < durable
	// A Secondary's volumes have nothing from beyond such a gap. So it stays consistent, and asks for the rest again.
	gap := !damaged && r.head.offset < witnessed
	if !r.save(func(h *replicapb.Header) {
		if damaged {
			r.noteDamage(h)
		} else if gap {
			h.LostUntil = max(h.LostUntil, witnessed)
		}
	}) {
		return nil
	}
	if damaged {
		r.announce("replica.damaged", "%s", r.header.Repair.Damage)
	} else if gap {
		r.announce("replica.damaged", "the log is damaged at offset %d; the writes after that are fetched again",
			r.head.offset)
	}
	r.journalled.offset = 0
	if r.head.offset < r.promised.written {
		for _, v := range r.bound {
			v.flushErr = fmt.Errorf("%w: the log's disk has lost writes that were not flushed", block.ErrIO)
		}
	}
	r.promised.written, r.promised.durable = 0, 0
	r.role, r.primaryDurable = r.header.Role, r.header.Bound
	if r.primary() {
		listen := listenFirst
		if r.head.epoch() == nil { // the replica is new, so nobody can have taken over
			listen = 0
		}
		r.lead(r.Loop.Now() + listen)
	} else {
		r.down = nil
	}
	r.readMessages()
	return nil
}

// noteDamage records that the log has lost what was durable. The volumes may have parts of that, so another member's
// data or a person must decide what they are to be.
func (r *replica) noteDamage(h *replicapb.Header) {
	h.Repair = &replicapb.Repair{
		Base: -1, Label: h.Repair.GetLabel(), Kept: h.Repair.GetKept(), Reverting: h.Repair.GetReverting(),
		KeptLost: h.Repair.GetKeptLost(), Unique: h.Repair.GetUnique() || h.Role == primary,
		Damage: fmt.Sprintf("the log is damaged at offset %d, and writes after that are lost here", r.head.offset),
	}
	h.Role = secondary
	h.Bound = h.Applied.Offset
	h.Offer = nil
	h.Links = nil
	h.Pledge = nil
	h.Replay = nil
}

func (r *replica) readHeader() error {
	buffer := r.Loop.Alloc(headerSlot)
	defer r.Loop.Free(buffer)
	var unread error
	torn := false
	for _, slot := range []int64{0, headerSlot} {
		if _, err := r.checkedHeader(slot, buffer).Choose(); err != nil {
			unread = err
			continue
		}
		switch h, err := decodeHeader(r.log.id, buffer); {
		case errors.Is(err, errTorn):
			torn = true
		case errors.Is(err, errBlank):
		case err != nil:
			return err
		case !bytes.Equal(h.Replica, r.table.Config.Id):
			return errors.New("it belongs to another replica")
		case h.Serial >= r.header.GetSerial():
			r.header, r.firstSlot = h, headerSlot-slot
		}
	}
	if r.header != nil {
		return nil
	}
	if unread != nil {
		return unread
	}
	r.header = &replicapb.Header{Replica: r.table.Config.Id, Circle: r.emptyRing(0), Applied: &replicapb.Mark{}}
	switch h := r.header; {
	case r.table.Renewal != nil:
		if err := r.renew(); err != nil {
			return err
		}
	case r.table.Founding:
		h.Role = primary
		h.Term = r.table.Config.Term
		h.Primary = r.table.Member
		h.Applied.Config = r.table.Config
	case torn:
		h.Role = secondary
		h.Repair = &replicapb.Repair{Base: -1, Damage: "both copies of the log's header are damaged"}
	default:
		h.Role = secondary
		h.Repair = &replicapb.Repair{Base: -1}
	}
	for i := range r.changes.dirty {
		r.changes.dirty[i] = true
	}
	return r.writeChanges()
}

func (r *replica) readBatches() error {
	buffer := r.Loop.Alloc(int(2 * r.unit))
	defer r.Loop.Free(buffer)
	for limit := r.ring().limit(r.applied.offset); r.head.offset < limit && !r.closing(); {
		from := r.head.offset
		data := buffer[:min(int64(len(buffer)), limit-from)]
		if err := r.readChosen(from, data); err != nil {
			return err
		}
		for batchHeader(data).at(r.head.offset, r.ring().Salt) {
			b, err := decodeBatch(data, r.head)
			if err != nil {
				break
			}
			r.addBatch(b)
			data = data[b.end.offset-b.from:]
		}
		if r.head.offset == from || int64(len(data)) >= r.unit {
			break
		}
	}
	return nil
}

// calledDurable returns the highest offset that batches beyond the head call durable.
func (r *replica) calledDurable() (durable int64, _ error) {
	buffer := r.Loop.Alloc(int(r.unit))
	defer r.Loop.Free(buffer)
	end := min(r.head.offset+witnessUnits*r.unit, r.ring().limit(r.applied.offset))
	for from := r.head.offset; from < end; from += r.unit {
		data := buffer[:min(r.unit, end-from)]
		if err := r.readLog(from, data); err != nil {
			return 0, err
		}
		for at := 0; at < len(data); at += page {
			// An earlier epoch may have left a tail here. A later one may have begun in the gap.
			if h := batchHeader(data[at:]); h.at(from+int64(at), r.ring().Salt) && !r.head.hasEnded(h.epoch()) {
				durable = max(durable, h.durable())
			}
		}
	}
	return durable, nil
}
