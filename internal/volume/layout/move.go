package layout

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// pair says whether one of two plexes is the other's successor (Y5).
func pair(p, q *recordpb.Plex) bool { return p.Replaces == q.Number+1 || q.Replaces == p.Number+1 }

func succeeded(part *recordpb.Volume, p *recordpb.Plex) bool {
	return slices.ContainsFunc(part.Plexes, func(q *recordpb.Plex) bool { return q.Replaces == p.Number+1 })
}

// Moving says whether Settle may find something to end.
func Moving(g *recordpb.Group) bool {
	return slices.ContainsFunc(g.Disks, func(d *recordpb.Disk) bool { return d.Leaving }) ||
		slices.ContainsFunc(g.Volumes, func(v *recordpb.Volume) bool {
			return slices.ContainsFunc(below(v), func(part *recordpb.Volume) bool {
				return slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool { return p.Replaces != 0 })
			})
		})
}

// Settle ends the moves whose copies are complete: the former plexes go, and disks that have only waited for that. It
// changes g.
func Settle(g *recordpb.Group) {
	for _, v := range g.Volumes {
		for _, part := range below(v) {
			for _, p := range slices.Clone(part.Plexes) {
				i := slices.IndexFunc(part.Plexes, func(q *recordpb.Plex) bool { return q.Number+1 == p.Replaces })
				switch {
				case i < 0:
					p.Replaces = 0
				case p.State == active:
					if len(below(v)) == 1 && v.ReadPolicy == fmt.Sprintf("prefer:%d", part.Plexes[i].Number) {
						v.ReadPolicy = fmt.Sprintf("prefer:%d", p.Number)
					}
					part.Plexes, p.Replaces = slices.Delete(part.Plexes, i, i+1), 0
				// The disk is back, and has everything before the spare.
				case p.Home != "" && part.Plexes[i].State == active:
					part.Plexes = slices.DeleteFunc(part.Plexes, func(q *recordpb.Plex) bool { return q == p })
				}
			}
		}
	}
	before := len(g.Disks)
	g.Disks = slices.DeleteFunc(g.Disks, func(d *recordpb.Disk) bool {
		return d.Leaving && !slices.ContainsFunc(g.Volumes, func(v *recordpb.Volume) bool { return UsesDisk(v, d.Id) })
	})
	if len(g.Disks) < before {
		pruneRules(g)
	}
}

// Exchange puts another device in the place of a disk that works, under its name. The disk gets another one, and goes
// when all that it has is copied. here says which disks can be used.
func Exchange(
	g *recordpb.Group, name string, with *recordpb.Disk, here func(disk []byte) bool,
) (*recordpb.Group, error) {
	next := proto.CloneOf(g)
	old, err := find(next, name)
	if err != nil {
		return nil, err
	}
	with = proto.CloneOf(with)
	with.Name, with.Reserve, with.Spare = old.Name, old.Reserve, old.Spare
	with.Domains = inheritedDomains(old, with)
	with.Tier = old.Tier
	next.Disks = append(next.Disks, with)
	for n := 1; slices.ContainsFunc(next.Disks, func(d *recordpb.Disk) bool {
		return d != old && d.Name == old.Name
	}); n++ {
		old.Name = fmt.Sprintf("%.55s-old%d", name, n)
	}
	return empty(next, old, with, here)
}

// Evacuate a disk: what it has is copied to others, by the rules of its volumes. Then it goes.
func Evacuate(g *recordpb.Group, name string, here func(disk []byte) bool) (*recordpb.Group, error) {
	next := proto.CloneOf(g)
	old, err := find(next, name)
	if err != nil {
		return nil, err
	}
	return empty(next, old, nil, here)
}

func find(g *recordpb.Group, name string) (*recordpb.Disk, error) {
	for _, d := range g.Disks {
		if d.Name == name {
			return d, nil
		}
	}
	return nil, fmt.Errorf("%w: group %s has no disk %s", ErrInvalid, g.Name, name)
}

// empty a disk: each plex there gets a successor, if possible on one certain disk.
func empty(g *recordpb.Group, old, first *recordpb.Disk, here func(disk []byte) bool) (*recordpb.Group, error) {
	return sparing(g, func(s *space) (*recordpb.Group, error) {
		next := proto.CloneOf(g)
		from, _ := find(next, old.Name)
		to, _ := find(next, first.GetName()) // nil, if first is
		return next, s.of(next).empty(next, from, to, here)
	})
}

func (s *space) empty(g *recordpb.Group, old, first *recordpb.Disk, here func(disk []byte) bool) error {
	old.Leaving = true
	leaves := func(d *recordpb.Disk) bool { return d == old }
	takes := func(disk []byte) bool { return here(disk) || string(disk) == string(first.GetId()) }
	for _, v := range g.Volumes {
		others, err := s.allowed(g, liveRules(g, v.Rules.GetDisks()))
		if err != nil {
			return err
		}
		others = slices.DeleteFunc(others, func(d *disk) bool { return !here(d.record.Id) })
		var alone []*disk
		for _, d := range s.disks {
			if d.record == first {
				alone = append(alone, d)
			}
		}
		for _, part := range below(v) {
			for _, p := range slices.Clone(part.Plexes) {
				if !PlexUses(p, old.Id) || succeeded(part, p) || s.vacate(g, v, p, leaves, takes) {
					continue
				}
				ordinary := func(d *recordpb.Disk) bool { return d == first || !d.Spare && !d.Reserve }
				if s.rebuild(g, v, p, rebuilding{leaves, ordinary, takes}) {
					continue
				}
				err := s.move(g, v, part, p, alone, "")
				if errors.Is(err, ErrNoSpace) {
					err = s.move(g, v, part, p, append(alone, others...), "")
				}
				if rules := v.Rules.GetDisks(); err != nil && len(rules) > 0 {
					err = fmt.Errorf("%w; its rules allow only %s, and holdfast disk evacuate --to names others", err,
						strings.Join(rules, ", "))
				}
				if err != nil {
					return fmt.Errorf("a second copy of what disk %s has of volume %s: %w", old.Name, part.Name, err)
				}
			}
		}
	}
	Settle(g)
	return nil
}

// move a plex: it gets a successor on some disks, apart from all others. Of one that was a successor itself and is not
// complete nothing is kept.
func (s *space) move(
	g *recordpb.Group, whole, part *recordpb.Volume, p *recordpb.Plex, disks []*disk, home string,
) error {
	return s.moveToFirst(g, whole, part, p, home, disks)
}

// moveToFirst takes the first choice of disks that has room. Zones count for more than that order.
func (s *space) moveToFirst(
	g *recordpb.Group, whole, part *recordpb.Volume, p *recordpb.Plex, home string, choices ...[]*disk,
) (err error) {
	for _, zones := range s.spreads(1, otherCopies(part, p)) {
		for _, disks := range choices {
			if err = s.moveWithin(g, whole, part, p, disks, home, zones); !errors.Is(err, ErrNoSpace) {
				return err
			}
		}
	}
	return err
}

func (s *space) moveWithin(
	g *recordpb.Group, whole, part *recordpb.Volume, p *recordpb.Plex, disks []*disk, home string, zones spread,
) error {
	disks = fitting(slices.Clone(disks), blockSize(g, whole))
	if alike := s.onMainTier(p, disks); len(Pools(g)) > 0 && len(alike) < len(disks) &&
		s.moveWithin(g, whole, part, p, alike, home, zones) == nil {
		return nil
	}
	var free []*bucket
	for _, b := range buckets(s.disks, rulesFor(whole, part).GetApart()) {
		if slices.ContainsFunc(part.Plexes, func(q *recordpb.Plex) bool {
			return q != p && !pair(p, q) && b.holds(q)
		}) {
			continue
		}
		if b.disks = slices.DeleteFunc(b.disks, func(d *disk) bool {
			return !slices.Contains(disks, d)
		}); len(b.disks) > 0 {
			free = append(free, b)
		}
	}
	if err := s.startLog([]*recordpb.Volume{part}); err != nil {
		return err
	}
	want := need{columns: len(p.Columns), length: columnLength(p.Columns[0]), maps: mapLength(part.Length, part.Region)}
	if part.Checksums {
		want.sums = sumsLength(part.Length)
	}
	mark := len(s.taken)
	found, ok := s.placePlexes(free, want, 1, zones)
	if !ok {
		s.undo(mark)
		return refusal(free, want, 1, rulesFor(whole, part).GetApart())
	}
	next := found[0].plex(freeNumber(part), temp, p.StripeUnit)
	next.Replaces, next.Home = p.Number+1, home
	if p.Replaces != 0 {
		next.Replaces, next.Home = p.Replaces, cmp.Or(p.Home, home)
		part.Plexes = slices.DeleteFunc(part.Plexes, func(q *recordpb.Plex) bool { return q == p })
	}
	part.Plexes = append(part.Plexes, next)
	return nil
}

// Relieve plexes that are out of service where a complete copy is left: spares take their places, if the rules of the
// volume permit it. here says which disks can be used, due whether a plex has been out of service for long enough.
// moved names what was done; it is empty if nothing was. unfit says why no spare takes a plex that is due.
func Relieve(
	g *recordpb.Group, here func(disk []byte) bool, due func(part *recordpb.Volume, p *recordpb.Plex) bool,
) (next *recordpb.Group, moved []string, unfit map[PlexKey]error) {
	if !slices.ContainsFunc(g.Disks, func(d *recordpb.Disk) bool { return d.Spare }) {
		return g, nil, nil
	}
	next, moved, unfit = spaceAround(g, g.Deleted).relieve(g, here, due)
	if len(unfit) > 0 && len(g.Deleted) > 0 {
		return newSpace(g).relieve(g, here, due)
	}
	return next, moved, unfit
}

func (s *space) relieve(
	g *recordpb.Group, here func(disk []byte) bool, due func(part *recordpb.Volume, p *recordpb.Plex) bool,
) (next *recordpb.Group, moved []string, unfit map[PlexKey]error) {
	next, unfit = proto.CloneOf(g), map[PlexKey]error{}
	s = s.of(next)
	for _, v := range next.Volumes {
		var spares []*disk
		for _, d := range s.disks {
			if r := d.record; r.Spare && !r.Removed && !r.Failing && !r.Leaving && here(r.Id) &&
				permits(v.Rules.GetDisks(), r) {
				spares = append(spares, d)
			}
		}
		for _, part := range below(v) {
			for _, p := range slices.Clone(part.Plexes) {
				if p.State != ioFail && p.State != stale || succeeded(part, p) || !due(part, p) ||
					!slices.ContainsFunc(part.Plexes, func(q *recordpb.Plex) bool { return q.State == active }) {
					continue
				}
				home := ""
				for _, d := range next.Disks {
					if PlexUses(p, d.Id) && (home == "" || d.Failing || !here(d.Id)) {
						home = d.Name
					}
				}
				lost := func(d *recordpb.Disk) bool { return d.Failing || d.Removed || !here(d.Id) }
				takes := func(d *recordpb.Disk) bool { return d.Spare || !d.Reserve && PlexUses(p, d.Id) }
				if !s.rebuild(next, v, p, rebuilding{lost, takes, here}) {
					if err := s.move(next, v, part, p, spares, home); err != nil {
						unfit[KeyOf(part, p)] = err
						continue
					}
				}
				moved = append(moved, fmt.Sprintf("plex %d of %s from disk %s", p.Number, part.Name, home))
			}
		}
	}
	return next, moved, unfit
}

// A PlexKey names a plex in all generations of the records.
type PlexKey struct {
	part   string
	number uint32
}

// KeyOf a plex of a volume or a part of one.
func KeyOf(part *recordpb.Volume, p *recordpb.Plex) PlexKey {
	return PlexKey{string(part.Id), p.Number}
}

// permits says whether rules for disks leave a spare to a volume. Disks that they name are those that it began with;
// domains bind the spare, too.
func permits(rules []string, d *recordpb.Disk) bool {
	bound, inside := false, false
	for _, r := range rules {
		name, excluded := strings.CutPrefix(r, "!")
		in := name == d.Name || slices.Contains(d.Domains, name)
		if excluded && in {
			return false
		}
		if !excluded && strings.Contains(name, "=") {
			bound, inside = true, inside || in
		}
	}
	return !bound || inside
}

// GoHome moves back to a disk what spares have taken over from it.
func GoHome(g *recordpb.Group, name string) (*recordpb.Group, error) {
	return sparing(g, func(s *space) (*recordpb.Group, error) { return s.goHome(g, name) })
}

func (s *space) goHome(g *recordpb.Group, name string) (*recordpb.Group, error) {
	next := proto.CloneOf(g)
	home, err := find(next, name)
	if err != nil {
		return nil, err
	}
	if home.Removed || home.Failing {
		return nil, fmt.Errorf("%w: disk %s has failed: replace it first (holdfast dg replace-disk %s %s PATH)",
			ErrInvalid, name, g.Name, name)
	}
	s = s.of(next)
	i := slices.IndexFunc(s.disks, func(d *disk) bool { return d.record == home })
	found := false
	for _, v := range next.Volumes {
		for _, part := range below(v) {
			for _, p := range slices.Clone(part.Plexes) {
				if p.Home != name || p.Replaces != 0 {
					continue
				}
				if found = true; succeeded(part, p) {
					continue
				}
				if err := s.move(next, v, part, p, s.disks[i:i+1], ""); err != nil {
					return nil, fmt.Errorf("volume %s: %w", part.Name, err)
				}
			}
		}
	}
	if !found {
		return nil, fmt.Errorf("%w: no spare holds data from disk %s", ErrInvalid, name)
	}
	return next, nil
}

// RenameDisk changes the name of a disk of g wherever it is written.
func RenameDisk(g *recordpb.Group, d *recordpb.Disk, name string) {
	for _, v := range withDeleted(g, g.Deleted) {
		for _, part := range below(v) {
			rules := rulesFor(v, part).GetDisks()
			for i, rule := range rules {
				if strings.TrimPrefix(rule, "!") == d.Name {
					rules[i] = strings.TrimSuffix(rule, d.Name) + name
				}
			}
			for _, p := range part.Plexes {
				if p.Home == d.Name {
					p.Home = name
				}
			}
		}
	}
	d.Name = name
}
