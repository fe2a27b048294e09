package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A volume never shrinks. So a member that leaves a history in which it has grown keeps a surplus: space beyond the
// length that its configuration names. When the configuration grows over that space, it must read as zeroes.

// clearSurplus of all volumes, or returns with the end of goesOn. The next checkpoint makes that durable.
func (r *replica) clearSurplus(c *replicapb.Config, goesOn func() bool) error {
	for _, v := range slices.Clone(r.bound) {
		want := volumeIn(c, v.number())
		if want == nil {
			continue
		}
		for at := want.Length; at < v.length(); {
			keeps := !r.header.Repair.GetReverting() // the snapshots have done their work by then
			if keeps && !r.awaitRoom(r.unit, goesOn) {
				return errStopped
			}
			if !r.wait(func() bool { return r.applyPauses == 0 }) {
				return errStopped
			}
			if r.volume(want.Number) != v {
				return fmt.Errorf("volume %s %w: it %w", want.Name, errUnwritable, errUnserved)
			}
			r.patching = true
			n, err := r.clearSome(v, at)
			r.patching = false
			if err != nil {
				return fmt.Errorf("volume %s %w: %w", want.Name, errUnwritable, err)
			}
			at += n
		}
	}
	return nil
}

// clearSome of a volume from an offset on, and return how much. It leaves zeroes alone, which snapshots would copy.
func (r *replica) clearSome(v *Volume, at int64) (int64, error) {
	status := &block.Request{Op: block.Status, Offset: at, Length: min(v.length()-at, holeUnits*r.unit)}
	if r.do(v.below, status) == nil && len(status.Extents) > 0 && status.Extents[0].Zero {
		return status.Extents[0].Length, nil
	}
	length := min(v.length()-at, r.unit)
	buffer := r.Loop.Alloc(int(length))
	defer r.Loop.Free(buffer)
	err := r.do(v.below, request(block.Read, 0, at, buffer))
	if err != nil && !errors.Is(err, block.ErrIO) {
		return 0, err
	}
	if err == nil && !slices.ContainsFunc(buffer, func(b byte) bool { return b != 0 }) {
		return length, nil
	}
	zero := &block.Request{Op: block.Zero, Flags: block.Unmap, Offset: at, Length: length}
	if err := r.do(v.below, zero); err != nil {
		return 0, err
	}
	v.dirty = true
	r.overwritten(v, at, at+length)
	return length, nil
}
