package layout

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// below are the mirrored parts of a volume: itself, or those of a layered one.
func below(v *recordpb.Volume) []*recordpb.Volume {
	var parts []*recordpb.Volume
	for _, p := range v.Plexes {
		for _, c := range p.Columns {
			for _, piece := range c.Pieces {
				if piece.GetVolume() != nil {
					parts = append(parts, piece.GetVolume())
				}
			}
		}
	}
	if parts == nil && !borrows(v) {
		parts = []*recordpb.Volume{v}
	}
	if to := v.GetRelayout().GetTo(); to != nil {
		parts = append(parts, below(to)...)
	}
	return parts
}

// Parts are the volumes that have plexes with data: v itself, or, where it is layered, those below it.
// During a relayout the parts of the new layout follow.
func Parts(v *recordpb.Volume) []*recordpb.Volume { return below(v) }

// Resize returns the volume with another length, rounded up to what its layout can hold. What it
// has stays where it is (Y3); a shorter one gives back space at the end of its columns.
func Resize(g *recordpb.Group, name string, length int64) (*recordpb.Volume, error) {
	return sparing(g, func(s *space) (*recordpb.Volume, error) { return s.resizeVolume(g, name, length) })
}

func (s *space) resizeVolume(g *recordpb.Group, name string, length int64) (*recordpb.Volume, error) {
	v, err := withPlexes(g, name)
	if err != nil {
		return nil, err
	}
	if err := Steady(g, v); err != nil {
		return nil, err
	}
	v = proto.CloneOf(v)
	p, err := newPlan(v.Rules, v.Checksums, length)
	if err != nil {
		return nil, err
	}
	if LogOf(g, v) != nil && p.length() < v.Length {
		return nil, tied(g, v, "shrink")
	}
	if v.Tracking != nil && p.length() < v.Length { // its log may have writes behind the new end
		return nil, fmt.Errorf("%w: volume %s can't shrink while it has snapshots or their log: delete them, and "+
			"start the volume if it is stopped", ErrInvalid, name)
	}
	old := columnLength(below(v)[0].Plexes[0].Columns[0])
	s.growSlow(g, v)
	for _, part := range below(v) {
		if err := s.resize(g, v, part, p.column-old); err != nil {
			return nil, s.explain(err)
		}
	}
	v.Length = p.length()
	return v, nil
}

// resize the columns of one part by delta bytes each.
func (s *space) resize(g *recordpb.Group, whole, part *recordpb.Volume, delta int64) error {
	columns := int64(len(part.Plexes[0].Columns))
	length := (columnLength(part.Plexes[0].Columns[0]) + delta) * columns
	if most := int64(part.Region) * target.MaxRegions; part.Region != 0 && length > most {
		return fmt.Errorf("%w: the maps of %s cover only %s: create a new volume for more", ErrInvalid, part.Name,
			Bytes(most))
	}
	for _, p := range part.Plexes {
		if delta < 0 {
			for _, c := range p.Columns {
				shorten(c, -delta)
			}
			continue
		}
		disks, err := s.near(g, whole, part, p)
		if err != nil {
			return err
		}
		if len(disks) == 0 {
			return fmt.Errorf("%w: all disks of plex %d share a %s with those of another plex: correct their domains "+
				"with holdfast dg set-disk, or move a copy", errFewDisks, p.Number,
				strings.Join(whole.Rules.Apart, " or "))
		}
		more := need{columns: len(p.Columns), length: delta}
		if part.Region != 0 {
			more.maps = mapLength(length, part.Region) - mapLength(part.Length, part.Region)
		}
		if part.Checksums {
			more.sums = sumsLength(length) - sumsLength(part.Length)
		}
		if mark := len(s.taken); !s.grow(p, disks, more) {
			s.undo(mark) // what is free is told
			return refusal([]*bucket{{name: "on the disks for plex " + fmt.Sprint(p.Number), disks: disks}}, more, 1, nil)
		}
	}
	part.Length = length
	return nil
}

// near are the disks on which a plex may grow: its own first, never those that fail together with another plex's.
func (s *space) near(g *recordpb.Group, whole, part *recordpb.Volume, p *recordpb.Plex) ([]*disk, error) {
	allowed, err := s.eligible(g, liveRules(g, whole.Rules.Disks))
	if err != nil {
		return nil, err
	}
	allowed = fitting(allowed, blockSize(g, whole))
	var own, other []*disk
	for _, b := range buckets(s.disks, whole.Rules.Apart) {
		if slices.ContainsFunc(part.Plexes, func(q *recordpb.Plex) bool {
			return q != p && !pair(p, q) && b.holds(q)
		}) {
			continue
		}
		for _, d := range b.disks {
			switch {
			case plexUses(p, d):
				own = append(own, d)
			case slices.Contains(allowed, d):
				other = append(other, d)
			}
		}
	}
	s.byZone(other, part, p)
	return append(own, other...), nil
}

// fitting disks can take part in a volume with blocks of a size.
func fitting(disks []*disk, size uint32) []*disk {
	return slices.DeleteFunc(disks, func(d *disk) bool { return d.record.BlockSize > size })
}

func (b *bucket) holds(p *recordpb.Plex) bool {
	return slices.ContainsFunc(b.disks, func(d *disk) bool { return plexUses(p, d) })
}

func plexUses(p *recordpb.Plex, d *disk) bool { return PlexUses(p, d.record.Id) }

// PlexUses says whether a plex has anything on a disk.
func PlexUses(p *recordpb.Plex, disk []byte) bool {
	found := false
	walkPlex(p, func(s *recordpb.Subdisk) { found = found || string(s.Disk) == string(disk) })
	return found
}

// EndOn is the offset on a disk where the last that a plex has there ends, or 0.
func EndOn(p *recordpb.Plex, disk []byte) (end int64) {
	walkPlex(p, func(s *recordpb.Subdisk) {
		if string(s.Disk) == string(disk) {
			end = max(end, s.Offset+s.Length)
		}
	})
	return end
}

// grow each column behind its last subdisk, or else on one of the disks, if possible on one that no other column has.
func (s *space) grow(p *recordpb.Plex, disks []*disk, more need) bool {
	for i, c := range p.Columns {
		last := c.Pieces[len(c.Pieces)-1].GetSubdisk()
		if more.length == 0 || s.extend(last, more.length) {
			continue
		}
		ordered := slices.Clone(disks)
		slices.SortStableFunc(ordered, func(a, b *disk) int { return columnUses(p, i, a) - columnUses(p, i, b) })
		var got []*recordpb.Subdisk
		for _, d := range ordered {
			got = append(got, s.fill(d, more.length-length(got))...)
		}
		if length(got) != more.length {
			return false
		}
		for _, sd := range got {
			c.Pieces = append(c.Pieces, &recordpb.Piece{Kind: &recordpb.Piece_Subdisk{Subdisk: sd}})
		}
	}
	extend := func(a *recordpb.Area, by int64) bool {
		if by == 0 || s.extend(a.Subdisks[len(a.Subdisks)-1], by) {
			return true
		}
		added, ok := s.area(disks, by)
		a.Subdisks = append(a.Subdisks, added.GetSubdisks()...)
		return ok
	}
	return extend(p.Sums, more.sums) && extend(p.Map, more.maps)
}

// columnUses is 1 if another column than the i-th has data on a disk, else 0.
func columnUses(p *recordpb.Plex, i int, d *disk) int {
	for j, c := range p.Columns {
		for _, piece := range c.Pieces {
			if j != i && string(piece.GetSubdisk().GetDisk()) == d.id() {
				return 1
			}
		}
	}
	return 0
}

func shorten(c *recordpb.Column, by int64) {
	for by > 0 {
		last := c.Pieces[len(c.Pieces)-1].GetSubdisk()
		n := min(by, last.Length)
		last.Length -= n
		by -= n
		if last.Length == 0 {
			c.Pieces = c.Pieces[:len(c.Pieces)-1]
		}
	}
}

// AddMirror returns the volume with one more plex, which lacks everything yet (TEMP). Rules that are
// given replace the volume's: which disks, what stays apart.
func AddMirror(g *recordpb.Group, name string, disks, apart []string) (*recordpb.Volume, error) {
	return sparing(g, func(s *space) (*recordpb.Volume, error) { return s.addMirror(g, name, disks, apart) })
}

func (s *space) addMirror(g *recordpb.Group, name string, disks, apart []string) (*recordpb.Volume, error) {
	v, err := withPlexes(g, name)
	if err != nil {
		return nil, err
	}
	if err := Steady(g, v); err != nil {
		return nil, err
	}
	v = proto.CloneOf(v)
	v.Rules = withLiveDisks(g, v.Rules)
	if len(disks) > 0 {
		v.Rules.Disks = disks
	}
	if len(apart) > 0 {
		v.Rules.Apart = apart
	}
	parts := below(v)
	if n := len(parts[0].Plexes); n == MaxMirrors {
		return nil, fmt.Errorf("%w: volume %s has %d mirrors, which is the limit", ErrInvalid, name, n)
	}
	v.Rules.Mirrors++
	switch v.Rules.Layout {
	case Concat:
		v.Rules.Layout = Mirror
	case Stripe:
		v.Rules.Layout = MirrorStripe
	}
	all, err := s.eligible(g, v.Rules.Disks)
	if err != nil {
		return nil, err
	}
	size := blockSize(g, v)
	allowed := fitting(slices.Clone(all), size)
	if len(v.Rules.Apart) == 0 {
		v.Rules.Apart = known(s.disks, int(v.Rules.Mirrors))
	}
	p, err := newPlan(v.Rules, parts[0].Checksums, v.Length)
	if err != nil {
		return nil, err
	}
	if err := s.startLog(parts); err != nil {
		return nil, err
	}
	if err := s.place(allowed, p, parts, 1, recordpb.PlexState_PLEX_STATE_TEMP); err != nil {
		if len(allowed) < len(all) {
			err = fmt.Errorf("%w; disks with larger blocks than the %d bytes that the volume was made with can't be used", err, size)
		}
		if len(disks) == 0 && len(v.Rules.Disks) > 0 {
			err = fmt.Errorf("%w; the volume keeps to %s: name others with --disk", err,
				strings.Join(v.Rules.Disks, ","))
		}
		return nil, fmt.Errorf("another mirror of %s, on disks that have no other: %w", name, err)
	}
	return v, nil
}

// startLog gives maps to parts that had one plex and no checksums: nothing had to be known after a crash.
func (s *space) startLog(parts []*recordpb.Volume) error {
	for _, part := range parts {
		if part.Region != 0 {
			continue
		}
		part.Region = region(part.Length)
		var own []*disk
		for _, d := range s.disks {
			if plexUses(part.Plexes[0], d) {
				own = append(own, d)
			}
		}
		want := mapLength(part.Length, part.Region)
		area, ok := s.area(own, want)
		if !ok {
			return fmt.Errorf("%w: a mirrored volume needs %s for its map on the disks that it has, and they are full", ErrNoSpace, Bytes(want))
		}
		part.Plexes[0].Map = area
	}
	return nil
}

func freeNumber(v *recordpb.Volume) uint32 {
	for n := uint32(0); ; n++ {
		if !slices.ContainsFunc(v.Plexes, func(p *recordpb.Plex) bool { return p.Number == n }) {
			return n
		}
	}
}

// RemoveMirror returns the volume without the plexes that have a number. The last one in service stays.
func RemoveMirror(g *recordpb.Group, name string, number uint32) (*recordpb.Volume, error) {
	return removeMirror(g, name, number, true)
}

// removeMirror may leave a volume without a complete copy, unless needsRest.
func removeMirror(g *recordpb.Group, name string, number uint32, needsRest bool) (*recordpb.Volume, error) {
	v, err := withPlexes(g, name)
	if err != nil {
		return nil, err
	}
	if err := Steady(g, v); err != nil {
		return nil, err
	}
	v = proto.CloneOf(v)
	found, moving := false, false
	for _, part := range below(v) {
		i := slices.IndexFunc(part.Plexes, func(p *recordpb.Plex) bool { return p.Number == number })
		if i < 0 {
			continue
		}
		found = true
		if needsRest && !slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool {
			return p.Number != number && p.State == recordpb.PlexState_PLEX_STATE_ACTIVE
		}) {
			return nil, fmt.Errorf("%w: plex %d is the last complete copy of %s", ErrInvalid, number, part.Name)
		}
		moving = moving || part.Plexes[i].Replaces != 0 || succeeded(part, part.Plexes[i])
		part.Plexes = slices.Delete(part.Plexes, i, i+1)
	}
	if !found {
		return nil, fmt.Errorf("%w: volume %s has no plex %d", ErrInvalid, name, number)
	}
	if moving { // there are as many mirrors as before, once the other of the two is complete
		return v, nil
	}
	setMirrors(v.Rules, v.Rules.Mirrors-1)
	return v, nil
}

// setMirrors of rules to fewer than they had.
func setMirrors(r *recordpb.Rules, n uint32) {
	switch r.Mirrors = n; {
	case n == 1 && r.Layout == Mirror:
		r.Layout = Concat
	case n == 1 && r.Layout == MirrorStripe:
		r.Layout = Stripe
	}
}

// ReplaceDisk returns the group with another device in the place of a disk, under its name. What was on the
// old one lacks everything on the new one (TEMP); a volume with no other complete copy is named in lost.
func ReplaceDisk(g *recordpb.Group, name string, with *recordpb.Disk) (next *recordpb.Group, lost []string, err error) {
	next = proto.CloneOf(g)
	i := slices.IndexFunc(next.Disks, func(d *recordpb.Disk) bool { return d.Name == name })
	if i < 0 {
		return nil, nil, fmt.Errorf("%w: group %s has no disk %s", ErrInvalid, g.Name, name)
	}
	old := next.Disks[i]
	with = proto.CloneOf(with)
	with.Name, with.Reserve, with.Spare = old.Name, old.Reserve, old.Spare
	with.Domains = inheritedDomains(old, with)
	with.Tier = old.Tier
	var end int64
	for _, v := range next.Volumes {
		walk(v, func(s *recordpb.Subdisk) {
			if string(s.Disk) == string(old.Id) {
				end = max(end, s.Offset+s.Length)
			}
		})
	}
	switch {
	case with.PublicOffset+with.PublicLength < end:
		return nil, nil, fmt.Errorf("%w: disk %s is used up to %s, and the new device has %s; take a larger one", ErrNoSpace, name, Bytes(end), Bytes(with.PublicOffset+with.PublicLength))
	case with.PublicOffset > old.PublicOffset:
		return nil, nil, fmt.Errorf("%w: the new device keeps its first %s for records, and disk %s only %s", ErrNoSpace, Bytes(with.PublicOffset), name, Bytes(old.PublicOffset))
	}
	for _, v := range next.Volumes {
		if size := blockSize(next, v); UsesDisk(v, old.Id) && with.BlockSize > size {
			return nil, nil, fmt.Errorf("%w: the new device has blocks of %d bytes, and volume %s was made with %d, on which its file system relies: take a device with such blocks", ErrInvalid, with.BlockSize, v.Name, size)
		}
	}
	for _, v := range next.Volumes {
		for _, part := range below(v) {
			complete := false
			for _, p := range part.Plexes {
				if plexUses(p, &disk{record: old}) {
					p.State, p.Reason = recordpb.PlexState_PLEX_STATE_TEMP, "disk "+name+" was replaced"
				}
				complete = complete || p.State == recordpb.PlexState_PLEX_STATE_ACTIVE
			}
			if !complete {
				lost = append(lost, part.Name)
			}
		}
		walk(v, func(s *recordpb.Subdisk) {
			if string(s.Disk) == string(old.Id) {
				s.Disk = with.Id
			}
		})
	}
	next.Disks[i] = with
	return next, lost, nil
}

// inheritedDomains are those of a disk that another one replaces. Only the host is the new disk's own.
func inheritedDomains(old, with *recordpb.Disk) []string {
	isHost := func(domain string) bool { return strings.HasPrefix(domain, "host=") }
	domains := slices.Clone(old.Domains)
	if i, j := slices.IndexFunc(domains, isHost), slices.IndexFunc(with.Domains, isHost); i >= 0 && j >= 0 {
		domains[i] = with.Domains[j]
	}
	return domains
}
