package layout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// firstLook is how long a volume is watched before anything of it moves, unless the half-life is shorter.
	firstLook = time.Minute
	// advantage is how many times as hot a region must be as the one whose place it takes.
	advantage = 2
	// leastAccesses make a region worth moving, and one more for each MiB that is copied.
	leastAccesses = 16
)

// A Tiering is all that the moves of a pool follow from. docs/design/tiers.md explains the rules.
type Tiering struct {
	Group *recordpb.Group
	Pool
	// Heat by the names of the volumes.
	Heat map[string]Heat
	// Usable says which disks can be read and written now.
	Usable func(disk []byte) bool
}

// A TierMove takes some regions of a volume to a tier.
type TierMove struct {
	Volume         *VolumeHeat
	Offset, Length int64
	Fast           bool
	// Rate is their accesses per second lately.
	Rate float64
}

// A TierPlan is what a policy would do now.
type TierPlan struct {
	Volumes []*VolumeHeat
	// Moves in their order: a later one may need the room that an earlier one frees.
	Moves []TierMove
	// Impossible says why no free space would let the policy be met, and Obstacles why it is not met now.
	Impossible, Obstacles []string
	// Waits say why moves are put off.
	Waits []string
}

type tierPlanner struct {
	Tiering
	TierPlan
	placer *placer
	// fast bytes after the moves so far.
	fast int64
	// moved regions are not looked at again.
	moved map[*Region]bool
}

// Plan the moves. Without a policy it only describes the volumes. A shifting that is under way counts as not begun.
func (t Tiering) Plan() TierPlan {
	g := t.Group
	others := slices.DeleteFunc(slices.Clone(g.Shiftings), func(s *recordpb.Shifting) bool {
		return slices.ContainsFunc(t.Volumes, func(v *recordpb.Volume) bool { return string(v.Id) == string(s.Volume) })
	})
	s := spaceAround(&recordpb.Group{Disks: g.Disks, Volumes: g.Volumes, Shiftings: others}, g.Deleted)
	p := &tierPlanner{Tiering: t, placer: &placer{space: s, usable: t.Usable, frees: true}, moved: map[*Region]bool{}}
	for _, record := range t.Volumes {
		v := s.volumeHeat(g, record, t.Heat[record.Name], t.Policy.GetFastLimit())
		p.TierPlan.Volumes = append(p.TierPlan.Volumes, v)
		p.fast += v.Fast
	}
	if t.Policy == nil {
		return p.TierPlan
	}
	var coldest []*Region
	for _, v := range p.TierPlan.Volumes {
		p.examine(v)
		for i := range v.Regions {
			r := &v.Regions[len(v.Regions)-1-i] // of equals, the first of a volume are fast
			if r.Fast > 0 || r.accesses() >= worth(r) {
				coldest = append(coldest, r)
			}
		}
	}
	slices.SortStableFunc(coldest, func(a, b *Region) int { return cmp.Compare(a.density(), b.density()) })
	p.shed(coldest)
	p.raise(coldest)
	return p.TierPlan
}

func (p *tierPlanner) halfLife() time.Duration { return time.Duration(p.Policy.HalfLife) * time.Second }

func say(list *[]string, format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(*list, text) {
		*list = append(*list, text)
	}
}

// examine whether a volume can move at all.
func (p *tierPlanner) examine(v *VolumeHeat) {
	name, limit := v.Volume.Name, p.Policy.FastLimit
	noFast, noSlow := p.lacksDisk(v, true), p.lacksDisk(v, false)
	v.rises, v.sinks = noFast == "", noSlow == ""
	switch {
	case limit > 0 && limit < v.Regions[0].Length:
		say(&p.Impossible, "volume %s moves in regions of %s, and the limit is %s: raise it, or set it to 0",
			name, Bytes(v.Regions[0].Length), Bytes(limit))
	case limit > 0 && !v.rises:
		say(&p.Impossible, "%s", noFast)
	case p.fast > limit && !v.sinks:
		say(&p.Impossible, "%s", noSlow)
	}
	unsteady := func(x *plexLanes) bool {
		away := func(d *disk) bool { return !p.Usable(d.record.Id) && x.uses(d) }
		return !x.canShift() || x.record.MapFailed || slices.ContainsFunc(p.placer.disks, away)
	}
	switch look := min(firstLook, p.halfLife()); {
	case v.Region == 0:
		say(&p.Waits, "volume %s is not served", name)
	case v.Volume.Relayout != nil || len(v.Volume.Vacates) > 0 || p.Group.Transfer != nil:
		say(&p.Waits, "volume %s waits for another move to end", name)
	case slices.ContainsFunc(v.plexes, unsteady):
		say(&p.Waits, "volume %s waits until all of its copies are complete and in service", name)
		for _, fast := range []bool{true, false} {
			if out := p.outOfOrder(v.plexes, fast); out != "" {
				say(&p.Waits, "%s", out)
			}
		}
	case v.Watched < look && limit > 0:
		say(&p.Waits, "volume %s is watched for %d s before anything moves", name, int(look.Seconds()))
	default:
		v.movable = true
	}
}

// lacksDisk says why some copy of a volume has no disk of its own on a tier, however much were free; "": all have.
func (p *tierPlanner) lacksDisk(v *VolumeHeat, fast bool) string {
	anywhere := &placer{space: p.placer.space, usable: func([]byte) bool { return true }}
	owner := map[*disk]*plexLanes{}
	for _, x := range v.plexes {
		for _, from := range anywhere.disks {
			hasData := slices.ContainsFunc(x.columns, func(l *lane) bool { return l.uses(from) })
			if isFast(from.record) == fast || !hasData || !x.canShift() {
				continue
			}
			disks := slices.DeleteFunc(anywhere.destinations(x, from, fast), func(d *disk) bool {
				return owner[d] != nil && owner[d] != x && owner[d].part == x.part
			})
			if len(disks) == 0 {
				return p.needsDisk(x, from, fast)
			}
			if !slices.ContainsFunc(disks, func(d *disk) bool { return owner[d] == x || x.uses(d) }) {
				owner[disks[0]] = x
			}
		}
	}
	return ""
}

func (p *tierPlanner) needsDisk(x *plexLanes, from *disk, fast bool) string {
	need := "a " + TierName(fast) + " disk"
	if domains := bindingDomains(x.volume, from); len(domains) > 0 {
		need += " with " + strings.Join(domains, " and ")
	}
	if len(x.mirrors) > 1 {
		need += " that no other copy uses"
	}
	if out := p.outOfOrder([]*plexLanes{x}, fast); out != "" {
		return fmt.Sprintf("plex %d of %s needs %s, and %s", x.record.Number, x.part.Name, need, out)
	}
	if causes := p.unsuitedDisks(x, from, fast); len(causes) > 0 {
		need += ", but " + strings.Join(causes, "; ")
	}
	return fmt.Sprintf("plex %d of %s needs %s; spare, reserved and failing ones do not count. Add one, or mark one: "+
		"holdfast dg set-disk %s DISK --tier %s", x.record.Number, x.part.Name, need, p.Group.Name, TierName(fast))
}

// unsuitedDisks says why disks of a tier take nothing that a plex has on a disk.
func (p *tierPlanner) unsuitedDisks(x *plexLanes, from *disk, fast bool) (causes []string) {
	for _, d := range p.placer.disks {
		if why := unsuited(x.volume, from, d); why != "" && isFast(d.record) == fast {
			causes = append(causes, why)
		}
	}
	return causes
}

// shed the coldest regions that exceed the limit.
func (p *tierPlanner) shed(coldest []*Region) {
	var surplus []*Region
	excess := p.fast - p.Policy.FastLimit
	for _, r := range coldest {
		if excess > 0 && r.Fast > 0 {
			excess -= r.Fast // also if it has to wait: no hotter one goes for it
			if r.of.movable && r.of.sinks {
				surplus = append(surplus, r)
			}
		}
	}
	for _, m := range p.joined(surplus, false) {
		n, err := p.placer.shiftSome(m)
		first := int(m.Offset / m.Volume.RegionLength())
		var gone []*Region
		for i := first; i < len(m.Volume.Regions) && m.Volume.Regions[i].Offset < m.Offset+n; i++ {
			r := &m.Volume.Regions[i]
			gone = append(gone, r)
			p.fast -= r.Fast
			p.moved[r] = true
		}
		p.Moves = append(p.Moves, p.joined(gone, false)...)
		p.noRoom(m.Volume, false, err)
	}
}

// shiftSome places as much of a move as finds room, from its beginning. It returns that length.
func (p *placer) shiftSome(m TierMove) (done int64, err error) {
	region := m.Volume.RegionLength()
	for step := roundUp(m.Length, region); done < m.Length && step > 0; {
		n := min(step, m.Length-done)
		from, to := m.Volume.rowsOf(m.Offset+done, n)
		if err = p.shiftRows(m.Volume.plexes, from, to, m.Fast); err == nil {
			done += n
		} else {
			step = step / region / 2 * region
		}
	}
	return done, err
}

// raise the hottest regions into the room that there is, and then into that of much colder ones.
func (p *tierPlanner) raise(coldest []*Region) {
	var first, down, later []*Region
	victims := slices.DeleteFunc(slices.Clone(coldest), func(r *Region) bool {
		return r.Fast == 0 || p.moved[r] || !r.of.movable || !r.of.sinks
	})
	for _, r := range slices.Backward(coldest) {
		if r.AllFast || p.moved[r] || !r.of.movable || !r.of.rises || r.accesses() < worth(r) {
			continue
		}
		victims = slices.DeleteFunc(victims, func(x *Region) bool { return x == r })
		n, ok := p.admit(r, victims)
		if !ok {
			break // a colder one must not take the room that is being made for this one
		}
		for _, x := range victims[:n] {
			p.moved[x] = true
		}
		down, victims = append(down, victims[:n]...), victims[n:]
		if len(down) == 0 {
			first = append(first, r)
		} else {
			later = append(later, r)
		}
	}
	p.Moves = slices.Concat(p.Moves, p.joined(first, true), p.joined(down, false), p.joined(later, true))
}

// worth is how many accesses a move must save. It keeps chance from moving anything.
func worth(r *Region) float64 { return leastAccesses + float64(r.Length/Unit) }

// admit a region to the fast tier, in the place of the first n victims. If that fails, nothing changes.
func (p *tierPlanner) admit(r *Region, victims []*Region) (n int, ok bool) {
	mark, fast := p.placer.mark(), p.fast+r.Length-r.Fast
	shift := func(r *Region, up bool) error {
		from, to := r.of.rowsOf(r.Offset, r.Length)
		err := p.placer.shiftRows(r.of.plexes, from, to, up)
		p.noRoom(r.of, up, err)
		return err
	}
	for ; ; n++ {
		if fast <= p.Policy.FastLimit && shift(r, true) == nil {
			p.fast = fast
			return n, true
		}
		if n == len(victims) || !p.displaces(r, victims[n]) || shift(victims[n], false) != nil {
			p.placer.back(mark)
			return 0, false
		}
		fast -= victims[n].Fast
	}
}

// displaces reports whether a region is so much hotter than another one that they will not change back soon.
func (p *tierPlanner) displaces(hot, cold *Region) bool {
	coldAccesses := cold.density() * float64(hot.Length) * hot.of.Span.Seconds()
	if hot.accesses() < advantage*(coldAccesses+worth(hot)) {
		return false
	}
	// After a restart the counts begin at 0, and what was hot for weeks looks cold.
	for _, v := range []*VolumeHeat{hot.of, cold.of} {
		if enough := p.halfLife() / 4; v.Watched < enough {
			say(&p.Waits, "volume %s is watched for a quarter of the half-life before data makes way for hotter data",
				v.Volume.Name)
			return false
		}
	}
	return true
}

// noRoom notes why regions of a volume can't go to a tier.
func (p *tierPlanner) noRoom(v *VolumeHeat, fast bool, err error) {
	if err == nil {
		return
	}
	switch out := p.outOfOrder(v.plexes, fast); {
	case errors.Is(err, errTooManySegments):
		say(&p.Obstacles, "a column of volume %s has %d subdisks, which is the limit: holdfast volume move joins them",
			v.Volume.Name, mostSegments)
	case out != "":
		say(&p.Obstacles, "volume %s finds no room on the %s tier while %s", v.Volume.Name, TierName(fast), out)
	case fast:
		say(&p.Obstacles, "the fast tier is full for volume %s, so hot data stays on the slow one: add a fast "+
			"disk for each copy, or lower a limit", v.Volume.Name)
	default:
		say(&p.Obstacles, "the slow tier is full for volume %s, so cold data stays on the fast one: add a slow "+
			"disk for each copy, or raise the limit", v.Volume.Name)
	}
}

// outOfOrder names the disks of a tier that some plexes could use if they worked, and the way out; "": there are none.
func (p *tierPlanner) outOfOrder(plexes []*plexLanes, fast bool) string {
	var faults []string
	for _, d := range p.placer.disks {
		r := d.record
		serves := func(x *plexLanes) bool {
			beside := func(own *disk) bool {
				return x.uses(own) && slices.Equal(bindingDomains(x.volume, own), bindingDomains(x.volume, d))
			}
			return x.uses(d) || !r.Spare && permits(x.volume.Rules.GetDisks(), r) &&
				slices.ContainsFunc(p.placer.disks, beside)
		}
		switch {
		case isFast(r) != fast || r.Leaving || !slices.ContainsFunc(plexes, serves):
		case r.Failing:
			faults = append(faults, "disk "+r.Name+" is failing")
		case r.Removed || !p.Usable(r.Id):
			faults = append(faults, "disk "+r.Name+" is missing or does not answer")
		}
	}
	if len(faults) == 0 {
		return ""
	}
	return fmt.Sprintf("%s: repair that, or run holdfast dg replace-disk %s DISK PATH", strings.Join(faults, " and "),
		p.Group.Name)
}

// joined are moves for some regions, in the order of their places. Neighbours move as one.
func (p *tierPlanner) joined(regions []*Region, fast bool) (moves []TierMove) {
	slices.SortFunc(regions, func(a, b *Region) int {
		return cmp.Or(strings.Compare(a.of.Volume.Name, b.of.Volume.Name), cmp.Compare(a.Offset, b.Offset))
	})
	for _, r := range regions {
		n := len(moves) - 1
		if n < 0 || moves[n].Volume != r.of || moves[n].Offset+moves[n].Length != r.Offset {
			moves, n = append(moves, TierMove{Volume: r.of, Offset: r.Offset, Fast: fast}), n+1
		}
		moves[n].Length += r.Length
		moves[n].Rate += r.Rate
	}
	return moves
}

// Next returns the shifts for the first moves of the plan, and their volume. The pool has no shifting now.
func (t Tiering) Next() (*recordpb.Volume, []*recordpb.Shift) {
	moves := t.Plan().Moves
	if len(moves) == 0 {
		return nil, nil
	}
	first := moves[0]
	other := func(m TierMove) bool { return m.Volume != first.Volume || m.Fast != first.Fast }
	if i := slices.IndexFunc(moves, other); i > 0 {
		moves = moves[:i]
	}
	shifts := t.batch(moves, first.Fast)
	if len(shifts) == 0 && first.Fast { // the last room goes to data
		shifts = t.batch(moves, false)
	}
	return first.Volume.Volume, shifts
}

// batch places the beginning of some moves of one volume to one tier, with their maps and checksums.
func (t Tiering) batch(moves []TierMove, areasFirst bool) []*recordpb.Shift {
	p := &placer{space: spaceAround(t.Group, t.Group.Deleted), usable: t.Usable}
	record := moves[0].Volume.Volume
	v := p.volumeHeat(t.Group, record, t.Heat[record.Name], t.Policy.FastLimit)
	if areasFirst {
		for _, x := range v.plexes {
			p.raiseAreas(x)
		}
	}
	most := max(batchBytes/v.RegionLength(), 1) * v.RegionLength()
	taken, before := int64(0), len(p.shifts)
	for _, m := range moves {
		m.Volume, m.Length = v, min(m.Length, (most-taken)/v.RegionLength()*v.RegionLength())
		n, err := p.shiftSome(m)
		if taken += n; err != nil || n == 0 || len(p.shifts)-before >= batchShifts {
			break
		}
	}
	if taken == 0 {
		return nil
	}
	for _, x := range v.plexes {
		// A spare counts only for a plex that is on it. If that left altogether, hotter data could not follow.
		onSpare := slices.ContainsFunc(p.disks, func(d *disk) bool { return d.record.Spare && x.uses(d) })
		if moves[0].Fast {
			p.raiseAreas(x)
		} else if !onSpare || t.Policy.FastLimit == 0 {
			p.lowerAreas(x)
		}
	}
	return p.shifts
}
