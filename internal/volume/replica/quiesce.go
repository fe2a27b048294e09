package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// A Quiescence keeps replicated volumes between two batches while their snapshots are taken: L7.
type Quiescence struct {
	drains   bool
	host     *Host
	released bool
}

// Release the volumes. After that done is not called.
func (s *Quiescence) Release() {
	s.released = true
	s.host.Wake()
}

// Quiesce brings the volumes that are replicated to one position, and calls done. If none is replicated, it returns nil
// and calls nothing. On a Primary they then have all that was acknowledged before. Users go on writing to the log,
// unless the volumes belong to several replicas or some to none. With a label they must stand where their replica asks
// for that snapshot.
func (h *Host) Quiesce(volumes []ID, label string, done func(error)) *Quiescence {
	return h.quiesce(&Quiescence{host: h}, volumes, label, done)
}

// Drain is [Host.Quiesce] for a restore of a volume. It takes no snapshot, so lost blocks do not matter.
func (h *Host) Drain(volume ID, done func(error)) *Quiescence {
	return h.quiesce(&Quiescence{host: h, drains: true}, []ID{volume}, "", done)
}

func (h *Host) quiesce(s *Quiescence, volumes []ID, label string, done func(error)) *Quiescence {
	var replicas []*replica
	var unserved error
	mixed := false
	for _, id := range volumes {
		switch v := h.volumes[id]; {
		case v == nil || v.table.GetBinding() == nil || v.isReleased():
			mixed = true
		case v.owner == nil:
			unserved = fmt.Errorf("the log of volume %s is not served", v.table.Name)
		case label == "" && v.owner.open && v.owner.usable() && v.owner.copier.LacksContent(v.number()):
			unserved = fmt.Errorf("volume %s is still being copied from the Primary: wait for that", v.table.Name)
		case !slices.Contains(replicas, v.owner):
			replicas = append(replicas, v.owner)
		}
	}
	if replicas == nil && unserved == nil {
		return nil
	}
	h.Spawn(func() {
		var undo []func()
		err := unserved
		for i := 0; err == nil && i < len(replicas); i++ {
			if err = s.quiesceReplica(replicas[i], label, mixed || len(replicas) > 1, &undo); err != nil {
				err = fmt.Errorf("no snapshot of replica %s: %w", replicas[i].name(), err)
			}
		}
		if !s.released {
			done(err)
		}
		h.Until(func() bool { return s.released || err != nil })
		for _, f := range undo {
			f()
		}
	})
	return s
}

func (s *Quiescence) quiesceReplica(r *replica, label string, hold bool, undo *[]func()) error {
	if !r.open || r.closing() {
		return errors.New("its log has not been read")
	}
	r.workers++
	defer func() { r.workers-- }()
	wait := func(holds func() bool) bool {
		return r.wait(func() bool { return s.released || holds() }) && !s.released
	}
	if label == "" {
		r.applyWaiters++
		target := r.reader.Visible()
		reached := wait(func() bool {
			return r.Applied().Offset >= target || r.messages.AtMessage() && r.Batches()[0].End.Offset >= target
		})
		if reached && hold && r.primary() {
			r.appendHolds++
			*undo = append(*undo, func() { r.appendHolds-- })
			reached = wait(func() bool { return r.Applied().Offset >= r.Head().Offset })
		}
		r.applyWaiters--
		if !reached {
			return errStopped
		}
	}
	r.applyPauses++
	*undo = append(*undo, func() { r.applyPauses-- })
	switch {
	case !wait(func() bool { return !r.applying }):
		return errStopped
	case label != "" && (r.needs.Posted() == nil || r.needs.Posted().GetSnapshot() != label):
		return fmt.Errorf("it no longer waits for snapshot %s", label)
	case !r.usable() && (label == "" || !r.Header().Repair.GetUnique()):
		return errors.New("this copy is being resynchronised: wait for that")
	case r.applyError != "":
		return errors.New(r.applyError)
	case r.wouldMislead(label) && !s.drains:
		return errors.New("this copy lacks blocks: holdfast replica status names them; a restore needs --no-undo")
	case !r.checkpoint(nil): // a later flush that fails could take writes back from under the snapshots
		return cmp.Or(r.failure, errStopped)
	}
	return nil
}
