package layout

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// An Evacuation is a wish to get data off some disks.
type Evacuation struct {
	// From these disks or domains; empty: from all but To.
	From []string
	// To these; empty: wherever each volume's rules allow.
	To []string
	// Volumes that move; empty: all, and the disks are reserved so that they stay empty.
	Volumes []string
	// Remove the disks from the group when they are empty.
	Remove bool
	// Spares may be used without being named.
	Spares bool
}

// A Move is a plex that has got a successor (Y5). To is nil if the plex stays, and vacates some of its disks. It
// has the number of From if the plex is rebuilt.
type Move struct {
	Volume, Part *recordpb.Volume
	From, To     *recordpb.Plex
}

// Plan returns the group with a successor for each plex that has to move. here says which disks can be used.
func (e Evacuation) Plan(g *recordpb.Group, here func(disk []byte) bool) (*recordpb.Group, []Move, error) {
	g = proto.CloneOf(g)
	Settle(g)
	if err := e.check(g); err != nil {
		return nil, nil, err
	}
	type planned struct {
		next  *recordpb.Group
		moves []Move
	}
	p, err := sparing(g, func(s *space) (planned, error) {
		trial := proto.CloneOf(g)
		next, moves, err := e.plan(s.of(trial), trial, here)
		return planned{next, moves}, err
	})
	return p.next, p.moves, err
}

func (e Evacuation) plan(s *space, g *recordpb.Group, here func(disk []byte) bool) (*recordpb.Group, []Move, error) {
	var moves []Move
	for _, v := range g.Volumes {
		if len(e.Volumes) > 0 && !slices.Contains(e.Volumes, v.Name) {
			continue
		}
		for _, part := range below(v) {
			for _, p := range slices.Clone(part.Plexes) {
				leaves := func(d *disk) bool { return e.empties(d.record) && plexUses(p, d) }
				if succeeded(part, p) || !slices.ContainsFunc(s.disks, leaves) {
					continue
				}
				if len(e.To) == 0 && s.vacate(g, v, p, e.empties, here) {
					moves = append(moves, Move{Volume: v, Part: part, From: p})
					continue
				}
				takes := func(d *recordpb.Disk) bool { return e.accepts(d, rulesFor(v, part)) }
				if was := proto.CloneOf(p); s.rebuild(g, v, p, rebuilding{e.empties, takes, here}) {
					moves = append(moves, Move{v, part, was, p})
					continue
				}
				if err := e.move(s, g, Move{Volume: v, Part: part, From: p}, here); err != nil {
					return nil, nil, fmt.Errorf("plex %d of volume %s can't move: %w", p.Number, part.Name, err)
				}
				moves = append(moves, Move{v, part, p, part.Plexes[len(part.Plexes)-1]})
			}
		}
	}
	for _, m := range moves {
		if m.To != nil {
			e.follow(g, rulesFor(m.Volume, m.Part), m.To)
		}
	}
	for _, d := range g.Disks {
		if e.empties(d) && len(e.Volumes) == 0 {
			d.Reserve, d.Spare, d.Leaving = true, false, d.Leaving || e.Remove
		}
	}
	Settle(g)
	return g, moves, nil
}

func (e Evacuation) check(g *recordpb.Group) error {
	for _, name := range slices.Concat(e.From, e.To) {
		if !slices.ContainsFunc(g.Disks, func(d *recordpb.Disk) bool { return among(d, name) }) {
			return fmt.Errorf("%w: %q is neither a disk of group %s nor a domain of its disks; holdfast dg show "+
				"%[3]s lists them",
				ErrInvalid, name, g.Name)
		}
	}
	for _, name := range e.Volumes {
		if v := Find(g, name); v == nil {
			return fmt.Errorf("%w: group %s has no volume %s", ErrInvalid, g.Name, name)
		} else if len(v.Plexes) == 0 {
			return ownsPlexes(g, v)
		}
	}
	switch {
	case len(e.From) == 0 && (len(e.To) == 0 || len(e.Volumes) == 0):
		return fmt.Errorf("%w: name the disks that the data leaves, or volumes and the disks they go to", ErrInvalid)
	case e.Remove && len(e.Volumes) > 0:
		return fmt.Errorf("%w: disks are removed only if all volumes leave them", ErrInvalid)
	case !slices.ContainsFunc(g.Disks, func(d *recordpb.Disk) bool { return !e.empties(d) }):
		return fmt.Errorf("%w: group %s has no other disk: holdfast dg add-disk adds one", errFewDisks, g.Name)
	}
	return nil
}

// among: one of the names is the disk's, or that of one of its domains.
func among(d *recordpb.Disk, names ...string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return n == d.Name || slices.Contains(d.Domains, n) })
}

func (e Evacuation) empties(d *recordpb.Disk) bool {
	return among(d, e.From...) || len(e.From) == 0 && !among(d, e.To...)
}

// accepts: a disk may take data of a volume with these rules.
func (e Evacuation) accepts(d *recordpb.Disk, rules *recordpb.Rules) bool {
	switch {
	case d.Removed || d.Leaving || d.Failing || e.empties(d):
		return false
	case len(e.To) > 0:
		return among(d, e.To...)
	}
	return !d.Reserve && (!d.Spare || e.Spares) && permits(rules.GetDisks(), d)
}

// move one plex: if possible to disks that have nothing of the volume, so that its columns stay apart.
func (e Evacuation) move(s *space, g *recordpb.Group, m Move, here func(disk []byte) bool) error {
	if err := notBrokenOff(g, m.Volume, m.From); err != nil {
		return err
	}
	readable := func(p *recordpb.Plex) bool {
		away := func(d *disk) bool { return plexUses(p, d) && !here(d.record.Id) }
		return p.State == active && !slices.ContainsFunc(s.disks, away)
	}
	switch {
	case m.Volume.Stopped:
		return fmt.Errorf("%w: it is stopped: holdfast volume start %s/%s", ErrInvalid, g.Name, m.Volume.Name)
	case !slices.ContainsFunc(m.Part.Plexes, readable):
		return fmt.Errorf("%w: no complete copy is here; holdfast disk list shows what is missing", ErrInvalid)
	}
	var all, unused []*disk
	for _, d := range s.disks {
		if !here(d.record.Id) || !e.accepts(d.record, rulesFor(m.Volume, m.Part)) {
			continue
		}
		if all = append(all, d); !UsesDisk(m.Volume, d.record.Id) {
			unused = append(unused, d)
		}
	}
	return s.moveToFirst(g, m.Volume, m.Part, m.From, "", unused, all)
}

// follow the data with rules that confine a volume, or it would grow back onto the disks that it has left.
func (e Evacuation) follow(g *recordpb.Group, rules *recordpb.Rules, to *recordpb.Plex) {
	if !slices.ContainsFunc(g.Disks, func(d *recordpb.Disk) bool { return among(d, rules.GetDisks()...) }) {
		return
	}
	rules.Disks = slices.DeleteFunc(rules.Disks, func(rule string) bool {
		stays := func(d *recordpb.Disk) bool { return among(d, rule) && !e.empties(d) }
		return !strings.HasPrefix(rule, "!") && !slices.ContainsFunc(g.Disks, stays)
	})
	for _, d := range g.Disks {
		if PlexUses(to, d.Id) && !among(d, rules.Disks...) {
			rules.Disks = append(rules.Disks, d.Name)
		}
	}
}

// liveRules are stored rules without the disks and domains that the group no longer has. Only a new wish is refused for
// such a name.
func liveRules(g *recordpb.Group, stored []string) []string {
	unknown := func(rule string) bool {
		name := strings.TrimPrefix(rule, "!")
		return !slices.ContainsFunc(g.Disks, func(d *recordpb.Disk) bool { return among(d, name) })
	}
	return slices.DeleteFunc(slices.Clone(stored), unknown)
}

// withLiveDisks copies stored rules, which may be nil, with only their [liveRules].
func withLiveDisks(g *recordpb.Group, stored *recordpb.Rules) *recordpb.Rules {
	rules := proto.CloneOf(stored)
	if rules != nil {
		rules.Disks = liveRules(g, rules.Disks)
	}
	return rules
}

// pruneRules of the disks and domains that a group no longer has.
func pruneRules(g *recordpb.Group) {
	for _, v := range g.Volumes {
		for _, part := range below(v) {
			if r := rulesFor(v, part); r != nil {
				r.Disks = liveRules(g, r.Disks)
			}
		}
	}
}

// onlyMoves: a part has successors, and all its other plexes are complete.
func onlyMoves(part *recordpb.Volume) bool {
	return slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool { return p.Replaces != 0 }) &&
		!slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool { return p.Replaces == 0 && p.State != active })
}
