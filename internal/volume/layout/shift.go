package layout

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// The phases of a shifting, in their order.
const (
	Copying  = recordpb.ShiftPhase_SHIFT_PHASE_COPYING
	Paired   = recordpb.ShiftPhase_SHIFT_PHASE_PAIRED
	Switched = recordpb.ShiftPhase_SHIFT_PHASE_SWITCHED
)

// ShiftingOf a volume; nil: it has none.
func ShiftingOf(g *recordpb.Group, volume []byte) *recordpb.Shifting {
	for _, s := range g.Shiftings {
		if bytes.Equal(s.Volume, volume) {
			return s
		}
	}
	return nil
}

// Void reports whether another import has begun a shifting. A release that knows of none may have had the group since,
// and given its places away.
func Void(g *recordpb.Group, s *recordpb.Shifting) bool { return !bytes.Equal(s.Import, g.Import) }

// DropShifting of a volume. In every phase the volume's plexes name complete places, so nothing else has to change.
func DropShifting(g *recordpb.Group, volume []byte) {
	its := func(s *recordpb.Shifting) bool { return bytes.Equal(s.Volume, volume) }
	g.Shiftings = slices.DeleteFunc(g.Shiftings, its)
}

// ShiftedBytes are all that a shifting copies.
func ShiftedBytes(s *recordpb.Shifting) (n int64) {
	for _, x := range s.GetShifts() {
		n += x.From.GetLength()
	}
	return n
}

// sides of a shift: the place that the volume's plexes name, and the other one.
func sides(s *recordpb.Shifting, x *recordpb.Shift) (live, idle *recordpb.Subdisk) {
	if s.Phase == Switched {
		return x.To, x.From
	}
	return x.From, x.To
}

// eachIdle visits the places that shiftings hold beside those of their volumes.
func eachIdle(g *recordpb.Group, visit func(*recordpb.Shifting, *recordpb.Subdisk)) {
	for _, s := range g.Shiftings {
		for _, x := range s.Shifts {
			_, idle := sides(s, x)
			visit(s, idle)
		}
	}
}

// AdvanceShifting of a volume to its next phase. The last step frees the old places.
func AdvanceShifting(g *recordpb.Group, volume []byte) {
	switch s := ShiftingOf(g, volume); s.Phase {
	case Copying:
		s.Phase = Paired
	case Paired:
		s.Phase = Switched
		for _, part := range below(ByID(g, volume)) {
			for _, p := range part.Plexes {
				switchPlex(p, s.Shifts)
			}
		}
	default:
		DropShifting(g, volume)
	}
}

func switchPlex(p *recordpb.Plex, shifts []*recordpb.Shift) {
	moves := false
	walkPlex(p, func(sd *recordpb.Subdisk) {
		moves = moves || slices.ContainsFunc(shifts, func(x *recordpb.Shift) bool { return contains(sd, x.From) })
	})
	if !moves {
		return // a plex that is broken off or being copied to is known by its subdisks
	}
	for _, c := range p.Columns {
		subdisks := switched(cut(c, 0, columnLength(c)), shifts)
		c.Pieces = nil
		for _, sd := range subdisks {
			c.Pieces = append(c.Pieces, &recordpb.Piece{Kind: &recordpb.Piece_Subdisk{Subdisk: sd}})
		}
	}
	for _, a := range []*recordpb.Area{p.Sums, p.Map} {
		if a != nil {
			a.Subdisks = switched(a.Subdisks, shifts)
		}
	}
}

// switched are subdisks with the new places in place of the old ones. Neighbours on a disk become one.
func switched(subdisks []*recordpb.Subdisk, shifts []*recordpb.Shift) (out []*recordpb.Subdisk) {
	for _, sd := range subdisks {
		divide(sd, shifts, (*recordpb.Shift).GetFrom, func(run *recordpb.Subdisk, x *recordpb.Shift) {
			if x != nil {
				run = proto.CloneOf(x.To)
			}
			if n := len(out) - 1; n >= 0 && bytes.Equal(out[n].Disk, run.Disk) &&
				out[n].Offset+out[n].Length == run.Offset {
				out[n].Length += run.Length
			} else {
				out = append(out, run)
			}
		})
	}
	return out
}

// divide a subdisk at the shifts that have one side in it. visit gets its runs in order, each with its shift or nil.
func divide(
	sd *recordpb.Subdisk, shifts []*recordpb.Shift, side func(*recordpb.Shift) *recordpb.Subdisk,
	visit func(*recordpb.Subdisk, *recordpb.Shift),
) {
	var inside []*recordpb.Shift
	for _, x := range shifts {
		if contains(sd, side(x)) {
			inside = append(inside, x)
		}
	}
	slices.SortFunc(inside, func(a, b *recordpb.Shift) int { return int(side(a).Offset - side(b).Offset) })
	at := sd.Offset
	until := func(end int64, x *recordpb.Shift) {
		if at < end {
			visit(&recordpb.Subdisk{Disk: sd.Disk, Offset: at, Length: end - at}, x)
			at = end
		}
	}
	for _, x := range inside {
		until(side(x).Offset, nil)
		until(side(x).Offset+side(x).Length, x)
	}
	until(sd.Offset+sd.Length, nil)
}

func contains(sd, run *recordpb.Subdisk) bool {
	return bytes.Equal(sd.Disk, run.GetDisk()) && sd.Offset <= run.Offset &&
		run.Offset+run.Length <= sd.Offset+sd.Length
}

// Yield drops the shiftings that a change disturbs, so that no command has to know of them. It also forgets the disks
// that volumes have left. It changes next.
func Yield(old, next *recordpb.Group) {
	for _, v := range next.Volumes {
		v.Vacates = slices.DeleteFunc(v.Vacates, func(disk []byte) bool { return !UsesDisk(v, disk) })
	}
	next.Shiftings = slices.DeleteFunc(next.Shiftings, func(s *recordpb.Shifting) bool {
		before := ShiftingOf(old, s.Volume)
		switches := s.Phase == Switched && before.GetPhase() != Switched
		return before != nil && !switches && disturbed(old, next, s)
	})
}

func disturbed(old, next *recordpb.Group, s *recordpb.Shifting) bool {
	was, v := ByID(old, s.Volume), ByID(next, s.Volume)
	places := func(v *recordpb.Volume) *recordpb.Volume {
		return &recordpb.Volume{Plexes: v.GetPlexes(), Relayout: v.GetRelayout(), Vacates: v.GetVacates()}
	}
	if v == nil || v.Stopped || next.Transfer != nil || !proto.Equal(places(was), places(v)) {
		return true
	}
	return slices.ContainsFunc(old.Disks, func(d *recordpb.Disk) bool {
		involved := slices.ContainsFunc(s.Shifts, func(x *recordpb.Shift) bool {
			return bytes.Equal(x.From.GetDisk(), d.Id) || bytes.Equal(x.To.GetDisk(), d.Id)
		})
		return involved && !slices.ContainsFunc(next.Disks, func(x *recordpb.Disk) bool { return proto.Equal(x, d) })
	})
}

// addShifts to the table of a volume.
func addShifts(g *recordpb.Group, t *tablepb.Table) {
	s := ShiftingOf(g, t.Volume)
	if s == nil || Void(g, s) {
		return
	}
	t.Shifting = &tablepb.Shifting{Id: s.Generation, Phase: tablepb.ShiftPhase(s.Phase), CopyRate: s.Rate}
	t.Root = concat(withShifts(t.Root, s))
}

// withShifts returns the targets that take the place of one. It changes that one.
func withShifts(t *tablepb.Target, s *recordpb.Shifting) (parts []*tablepb.Target) {
	switch kind := t.Kind.(type) {
	case *tablepb.Target_Extent:
		live := func(x *recordpb.Shift) *recordpb.Subdisk { place, _ := sides(s, x); return place }
		whole := &recordpb.Subdisk{Disk: kind.Extent.Disk, Offset: kind.Extent.Offset, Length: t.Length}
		divide(whole, s.Shifts, live, func(run *recordpb.Subdisk, x *recordpb.Shift) {
			part := extent(run)
			if x != nil {
				shift := &tablepb.Shift{From: extent(x.From).GetExtent(), To: extent(x.To).GetExtent()}
				part.Kind = &tablepb.Target_Shift{Shift: shift}
			}
			parts = append(parts, part)
		})
		return parts
	case *tablepb.Target_Concat:
		for _, part := range kind.Concat.Parts {
			parts = append(parts, withShifts(part, s)...)
		}
		kind.Concat.Parts = parts
	case *tablepb.Target_Stripe:
		for i, column := range kind.Stripe.Columns {
			kind.Stripe.Columns[i] = concat(withShifts(column, s))
		}
	case *tablepb.Target_Mirror:
		for _, p := range kind.Mirror.Plexes {
			for _, place := range []**tablepb.Target{&p.Data, &p.Sums, &p.Map} {
				if *place != nil {
					*place = concat(withShifts(*place, s))
				}
			}
		}
	}
	return []*tablepb.Target{t}
}

// shiftings: Y7.
func (c *checker) shiftings() {
	g := c.group
	if len(g.Shiftings) == 0 {
		return
	}
	free := newSpace(&recordpb.Group{Disks: g.Disks, Volumes: g.Volumes})
	for _, s := range g.Shiftings {
		v := ByID(g, s.Volume)
		switch {
		case Void(g, s):
		case v == nil || v.Relayout != nil || ShiftingOf(g, s.Volume) != s || s.Phase < Copying || s.Phase > Switched:
			c.errorf("the move of volume %x between tiers is not valid", s.Volume)
		default:
			for _, x := range s.Shifts {
				c.shift(free, v, s, x)
			}
		}
	}
}

func (c *checker) shift(free *space, v *recordpb.Volume, s *recordpb.Shifting, x *recordpb.Shift) {
	live, _ := sides(s, x)
	found := false
	walk(v, func(sd *recordpb.Subdisk) { found = found || contains(sd, live) })
	i := slices.IndexFunc(free.disks, func(d *disk) bool { return d.id() == string(x.To.GetDisk()) })
	switch {
	case !found || x.From.GetLength() != x.To.GetLength() || x.To.GetLength() <= 0:
		c.errorf("volume %s moves %d bytes that it does not have", v.Name, live.GetLength())
	case s.Phase != Switched && (i < 0 || !free.takeAt(free.disks[i], x.To.Offset, x.To.Length)):
		c.errorf("volume %s moves to byte %d of disk %s, which is not free", v.Name, x.To.Offset,
			nameOf(c.group, x.To.Disk))
	}
}

// SamePlaces reports whether two records of a plex name the same places, as far as both reach.
func SamePlaces(p, q *recordpb.Plex) bool {
	area := func(a *recordpb.Area) *recordpb.Column {
		c := &recordpb.Column{}
		for _, sd := range a.GetSubdisks() {
			c.Pieces = append(c.Pieces, &recordpb.Piece{Kind: &recordpb.Piece_Subdisk{Subdisk: sd}})
		}
		return c
	}
	same := func(a, b *recordpb.Column) bool {
		n := min(columnLength(a), columnLength(b))
		return proto.Equal(&recordpb.Area{Subdisks: switched(cut(a, 0, n), nil)},
			&recordpb.Area{Subdisks: switched(cut(b, 0, n), nil)})
	}
	return p.StripeUnit == q.StripeUnit && slices.EqualFunc(p.Columns, q.Columns, same) &&
		same(area(p.Sums), area(q.Sums)) && same(area(p.Map), area(q.Map))
}
