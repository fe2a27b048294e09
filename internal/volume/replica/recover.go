package replica

import (
	"cmp"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// recover reads the log: its header, its change map, and the longest run of batches in which each names the one before.
func (r *replica) recover() error {
	if r.table.Leaving && r.table.Abandoned {
		r.Until(r.closing)
		return nil
	}
	r.UseMap(r.table.Config.MapPages)
	if err := r.readHeader(); err != nil {
		return fmt.Errorf("the log can't be read: %w", err)
	}
	h := r.Header()
	r.StartAt(logformat.MarkOf(h.Applied))
	r.mender.Bad.Load(h.Lost)
	r.patchedUnknown = h.Repair != nil
	err := r.ReadChanges(max(h.Applied.Offset, h.Repair.GetSince(), h.Repair.GetKept().GetOffset()))
	durable := max(h.Bound, r.promised.durable)
	if err == nil {
		err = r.ReadBatches()
	}
	var witnessed int64
	if err == nil && r.Head().Offset >= durable {
		witnessed, err = r.CalledDurable()
	}
	if h.Role == primary {
		durable = max(durable, witnessed)
	} else if r.journalled.salt == r.Ring().Salt {
		witnessed = max(witnessed, r.journalled.offset)
	}
	if err = cmp.Or(err, r.do(r.log.below, &block.Request{Op: block.Flush})); err != nil {
		return fmt.Errorf("the log can't be read: %w", err)
	}
	r.truncate(r.Head().Offset)
	damaged := r.Head().Offset < durable
	// A Secondary's volumes have nothing from beyond such a gap. So it stays consistent, and asks for the rest again.
	gap := !damaged && r.Head().Offset < witnessed
	if !r.save(func(h *replicapb.Header) {
		if damaged {
			r.NoteDamage(h)
		} else if gap {
			h.LostUntil = max(h.LostUntil, witnessed)
		}
	}) {
		return nil
	}
	if damaged {
		r.announce("replica.damaged", "%s", r.Header().Repair.Damage)
	} else if gap {
		r.announce("replica.damaged", "the log is damaged at offset %d; the writes after that are fetched again",
			r.Head().Offset)
	}
	r.journalled.offset = 0
	if r.Head().Offset < r.promised.written {
		for _, v := range r.bound {
			v.flushErr = fmt.Errorf("%w: the log's disk has lost writes that were not flushed", block.ErrIO)
		}
	}
	r.promised.written, r.promised.durable = 0, 0
	r.role, r.primaryDurable = r.Header().Role, r.Header().Bound
	if r.primary() {
		listen := listenFirst
		if r.Head().Epoch() == nil { // the replica is new, so nobody can have taken over
			listen = 0
		}
		r.lead(r.Loop.Now() + listen)
	} else {
		r.down = nil
	}
	r.messages.Recover()
	return nil
}

func (r *replica) readHeader() error {
	torn, err := r.LoadHeader(r.table.Config.Id)
	if err != nil || r.Header() != nil {
		return err
	}
	r.Draft(&replicapb.Header{Replica: r.table.Config.Id, Circle: r.emptyRing(0), Applied: &replicapb.Mark{}})
	switch h := r.Header(); {
	case r.table.Renewal != nil:
		if err := r.rescuer.Renew(); err != nil {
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
	return r.WriteAllChanges()
}
