package layout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

const (
	// mostSegments of a lane. A policy needs about half as many; the rest is for free space that comes in pieces.
	mostSegments = 1024
	// One shifting takes batchBytes of data or one region, and ends early once it has batchShifts. That is what a crash
	// repeats, and each holds I/O for four transactions.
	batchBytes  = 4 << 30
	batchShifts = 128
)

var errTooManySegments = errors.New("too many subdisks")

// A placer finds new places for runs of plexes. It changes no record.
type placer struct {
	*space
	// usable says which disks can be written now.
	usable func(disk []byte) bool
	// frees is true if old places count as free at once, as they are for the next shifting.
	frees bool
	// anyRole leaves it to usable whether spare and reserved disks count.
	anyRole bool
	shifts  []*recordpb.Shift
	log     []laneChange
}

type laneChange struct {
	lane   *lane
	before []segment
}

// A placerMark is a state to go back to.
type placerMark struct{ taken, shifts, log int }

func (p *placer) mark() placerMark { return placerMark{len(p.taken), len(p.shifts), len(p.log)} }

func (p *placer) back(m placerMark) {
	p.undo(m.taken)
	for _, c := range slices.Backward(p.log[m.log:]) {
		c.lane.segments = c.before
	}
	p.shifts, p.log = p.shifts[:m.shifts], p.log[:m.log]
}

// A plexLanes is a plex while moves are tried out.
type plexLanes struct {
	volume, part *recordpb.Volume
	record       *recordpb.Plex
	columns      []*lane
	sums, maps   *lane
	// mirrors are all plexes of its part, itself included.
	mirrors []*plexLanes
}

// lanesOf all plexes of a volume. Those that a relayout is filling are left out.
func (s *space) lanesOf(v *recordpb.Volume) (all []*plexLanes) {
	parts := below(v)
	if to := v.Relayout.GetTo(); to != nil {
		parts = parts[:len(parts)-len(below(to))]
	}
	for _, part := range parts {
		var mirrors []*plexLanes
		for _, p := range part.Plexes {
			x := &plexLanes{volume: v, part: part, record: p}
			x.sums, x.maps = s.lane(p.Sums.GetSubdisks(), true), s.lane(p.Map.GetSubdisks(), true)
			for _, c := range p.Columns {
				x.columns = append(x.columns, s.lane(cut(c, 0, columnLength(c)), false))
			}
			mirrors = append(mirrors, x)
		}
		for _, x := range mirrors {
			x.mirrors = mirrors
		}
		all = append(all, mirrors...)
	}
	return all
}

func (x *plexLanes) lanes() []*lane { return append(slices.Clone(x.columns), x.sums, x.maps) }

func (x *plexLanes) uses(d *disk) bool {
	return slices.ContainsFunc(x.lanes(), func(l *lane) bool { return l.uses(d) })
}

// bindingDomains of a disk are those that data keeps when it changes its tier: Y7.
func bindingDomains(v *recordpb.Volume, d *disk) []string {
	return slices.DeleteFunc(slices.Clone(d.record.Domains), func(domain string) bool {
		kind, _, _ := strings.Cut(domain, "=")
		return kind != "host" && kind != "site" && !slices.Contains(v.Rules.GetApart(), kind)
	})
}

// destinations are the disks of a tier that may take what a plex has on another one.
func (p *placer) destinations(x *plexLanes, from *disk, fast bool) (disks []*disk) {
	v := x.volume
	for _, d := range p.disks {
		r := d.record
		switch {
		case isFast(r) != fast || r.Removed || r.Leaving || r.Failing || !p.usable(r.Id):
		case !p.anyRole && r.Spare && !x.uses(d): // one that has taken over serves that copy as its disk did
		case !p.anyRole && r.Reserve && !slices.Contains(v.Rules.GetDisks(), r.Name):
		case unsuited(v, from, d) != "":
		case !slices.Equal(bindingDomains(v, d), bindingDomains(v, from)):
		case slices.ContainsFunc(x.mirrors, func(other *plexLanes) bool { return other != x && other.uses(d) }):
		default:
			disks = append(disks, d)
		}
	}
	return disks
}

// unsuited says why a disk takes nothing that a volume has on another one, although it works; "": it may.
func unsuited(v *recordpb.Volume, from, to *disk) string {
	r, size := to.record, max(v.BlockSize, from.record.BlockSize)
	switch {
	case r.BlockSize > size:
		return fmt.Sprintf("disk %s has sectors of %d bytes, and the volume has blocks of %d", r.Name, r.BlockSize, size)
	case !permits(v.Rules.GetDisks(), r):
		return "the volume's rules exclude disk " + r.Name
	case vacates(v, to):
		return "the volume is leaving disk " + r.Name
	}
	return ""
}

// prefer the disks that a lane or its plex has: each further one is lost to the other mirrors, and is one more that
// can fail. The columns of a stripe spread while there are disks to spare.
func prefer(x *plexLanes, l *lane, disks []*disk) {
	spreads := !l.area && len(x.columns) > 1 && len(slices.DeleteFunc(slices.Clone(disks), x.uses)) >= len(x.mirrors)
	rank := func(d *disk) int {
		switch {
		case l.uses(d):
			return 0
		case x.uses(d) != spreads:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(disks, func(a, b *disk) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(b.total(), a.total()))
	})
}

// shift a segment of a lane to a tier, or change nothing.
func (p *placer) shift(x *plexLanes, l *lane, old segment, fast bool) error {
	mark, had := p.mark(), len(l.segments)
	p.log = append(p.log, laneChange{l, l.segments})
	disks := p.destinations(x, old.disk, fast)
	prefer(x, l, disks)
	left := old
	for _, d := range disks {
		for left.length > 0 && len(d.free) > 0 {
			next := p.spot(l, left, d)
			from := segment{left.disk, left.at, left.offset, next.length}
			p.shifts = append(p.shifts, &recordpb.Shift{From: from.subdisk(), To: next.subdisk()})
			l.put(next)
			left = segment{left.disk, next.end(), left.offset + next.length, left.length - next.length}
		}
	}
	switch {
	case left.length > 0:
		p.back(mark)
		return ErrNoSpace
	case len(l.segments) > max(had, mostSegments):
		p.back(mark)
		return errTooManySegments
	case p.frees:
		p.giveBack(old)
	}
	return nil
}

// spot takes room for a segment, or for its beginning, on a disk that has some.
func (p *placer) spot(l *lane, x segment, d *disk) segment {
	for _, offset := range l.spots(x, d) {
		if p.takeAt(d, offset, x.length) {
			return segment{d, x.at, offset, x.length}
		}
	}
	sd := p.take(d, roundUp(x.length, Unit))
	return segment{d, x.at, sd.Offset, min(sd.Length, x.length)}
}

// shiftRange takes a range of a lane to a tier. After an error a part of it may have gone.
func (p *placer) shiftRange(x *plexLanes, l *lane, from, to int64, fast bool) error {
	for _, old := range l.within(from, to) {
		if isFast(old.disk.record) == fast {
			continue
		}
		if err := p.shift(x, l, old, fast); err != nil {
			return err
		}
	}
	return nil
}

// shiftRows takes a range of all columns of some plexes to a tier, or changes nothing.
func (p *placer) shiftRows(plexes []*plexLanes, from, to int64, fast bool) error {
	mark := p.mark()
	for _, x := range plexes {
		for _, l := range x.columns {
			if err := p.shiftRange(x, l, from, to, fast); err != nil {
				p.back(mark)
				return err
			}
		}
	}
	return nil
}

// raiseAreas takes to the fast tier what requests for fast data wait for, too: the map, the journal of the checksums,
// and the checksums of that data. What finds no room only costs speed.
func (p *placer) raiseAreas(x *plexLanes) {
	_ = p.shiftRange(x, x.maps, 0, x.maps.length(), true)
	for _, r := range x.hotSums() {
		_ = p.shiftRange(x, x.sums, r.offset, r.offset+r.length, true)
	}
}

// lowerAreas takes back what [placer.raiseAreas] would not raise.
func (p *placer) lowerAreas(x *plexLanes) {
	hot := x.hotSums()
	if len(hot) == 1 { // the journal alone
		hot = nil
		_ = p.shiftRange(x, x.maps, 0, x.maps.length(), false)
	}
	for _, r := range gaps(0, x.sums.length(), hot) {
		_ = p.shiftRange(x, x.sums, r.offset, r.offset+r.length, false)
	}
}

// hotSums are the ranges of a plex's checksums that belong on the fast tier: the journal, and those of each fast
// segment.
func (x *plexLanes) hotSums() []run {
	hot := []run{{0, sumsLength(0)}}
	columns := int64(len(x.columns))
	for _, l := range x.columns {
		for _, y := range l.segments {
			if isFast(y.disk.record) {
				from := (target.SumsLength(y.at*columns+1) - 1) / Unit * Unit
				hot = append(hot, run{from, sumsLength(y.end()*columns) - from})
			}
		}
	}
	return hot
}
