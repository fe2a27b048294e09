package layout

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A plex that lies on both tiers leaves a disk by shifts. A successor would need room for all of the plex, to empty a
// disk that may have a hundredth of it.

func vacates(v *recordpb.Volume, d *disk) bool {
	return slices.ContainsFunc(v.Vacates, func(id []byte) bool { return d.id() == string(id) })
}

// Unvacated bytes of a volume lie on disks that it vacates.
func Unvacated(v *recordpb.Volume) (n int64) {
	walk(v, func(sd *recordpb.Subdisk) {
		if slices.ContainsFunc(v.Vacates, func(id []byte) bool { return string(id) == string(sd.Disk) }) {
			n += sd.Length
		}
	})
	return n
}

// vacate some disks by shifts, if the plex lies on both tiers and all that it has there finds room. It changes v.
// Failing disks are left to a successor, which can read the other mirrors.
func (s *space) vacate(
	g *recordpb.Group, v *recordpb.Volume, plex *recordpb.Plex,
	leaves func(*recordpb.Disk) bool, here func(disk []byte) bool,
) bool {
	if fast, slow := s.tierBytes(plex); fast == 0 || slow == 0 || v.Stopped || v.Relayout != nil {
		return false
	}
	all := s.lanesOf(v)
	x := all[slices.IndexFunc(all, func(x *plexLanes) bool { return x.record == plex })]
	unfit := func(d *disk) bool { return x.uses(d) && (d.record.Failing || !here(d.record.Id)) }
	if !x.canShift() || slices.ContainsFunc(s.disks, unfit) {
		return false
	}
	before := v.Vacates
	for _, d := range s.disks {
		if leaves(d.record) && x.uses(d) && !vacates(v, d) {
			v.Vacates = append(slices.Clip(v.Vacates), d.record.Id)
		}
	}
	if len(v.Vacates) == len(before) && ShiftingOf(g, v.Id) != nil {
		return true // it is under way, and has taken its room
	}
	p := &placer{space: s, usable: func(id []byte) bool { return here(id) && !leaves(s.disk(id).record) }}
	mark := p.mark()
	if p.vacate(x, MaxLength) != nil {
		p.back(mark)
		v.Vacates = before
		return false
	}
	if v.Rules != nil { // or it would grow back there
		v.Rules.Disks = slices.DeleteFunc(v.Rules.Disks, func(rule string) bool {
			return slices.ContainsFunc(s.disks, func(d *disk) bool { return d.record.Name == rule && vacates(v, d) })
		})
	}
	return true
}

func (x *plexLanes) canShift() bool {
	return x.record.State == active && x.record.Replaces == 0 && !succeeded(x.part, x.record)
}

// vacate up to so many bytes of a plex. They keep their tier; only fast ones may go to the other.
func (p *placer) vacate(x *plexLanes, most int64) error {
	for _, l := range x.lanes() {
		for _, old := range l.segments {
			if !vacates(x.volume, old.disk) || most <= 0 {
				continue
			}
			old.length = min(old.length, roundUp(most, Unit))
			most -= old.length
			fast := isFast(old.disk.record)
			err := p.shift(x, l, old, fast)
			if err != nil && fast {
				err = p.shift(x, l, old, false)
			}
			if err != nil {
				return fmt.Errorf("%w for what plex %d of %s has on disk %s", err, x.record.Number, x.part.Name,
					old.disk.record.Name)
			}
		}
	}
	return nil
}

// Vacate returns the next shifts by which a volume leaves its disks, or why there are none.
func Vacate(g *recordpb.Group, v *recordpb.Volume, usable func(disk []byte) bool) ([]*recordpb.Shift, error) {
	if err := Steady(g, v); err != nil {
		return nil, err
	}
	return sparing(g, func(s *space) ([]*recordpb.Shift, error) { return s.nextVacating(v, usable) })
}

func (s *space) nextVacating(v *recordpb.Volume, usable func(disk []byte) bool) ([]*recordpb.Shift, error) {
	p := &placer{space: s, usable: usable}
	why := fmt.Errorf("%w: its copy there is not in service", ErrInvalid)
	for _, x := range p.lanesOf(v) {
		if succeeded(x.part, x.record) {
			return nil, nil // it moves as a whole
		}
		if !x.canShift() {
			continue
		}
		if err := p.vacate(x, batchBytes); err != nil {
			why = err
		}
		if len(p.shifts) > 0 {
			return p.shifts[:min(len(p.shifts), batchShifts)], nil
		}
	}
	return nil, why
}
