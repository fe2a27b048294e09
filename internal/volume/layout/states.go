package layout

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	active    = recordpb.PlexState_PLEX_STATE_ACTIVE
	ioFail    = recordpb.PlexState_PLEX_STATE_IOFAIL
	stale     = recordpb.PlexState_PLEX_STATE_STALE
	offline   = recordpb.PlexState_PLEX_STATE_OFFLINE
	returning = recordpb.PlexState_PLEX_STATE_RETURNING
	temp      = recordpb.PlexState_PLEX_STATE_TEMP
)

// becomes has all states that a plex may take after each. Out of service it is ACTIVE again only
// by way of a copy, or where the volume goes on by force because no complete copy is left.
var becomes = map[recordpb.PlexState][]recordpb.PlexState{
	active:    {ioFail, stale, offline, returning, temp},
	ioFail:    {returning, temp, stale, offline, active},
	stale:     {returning, temp, offline, ioFail, active},
	offline:   {returning, temp, stale, active},
	returning: {active, ioFail, stale, offline, temp},
	temp:      {active, ioFail, stale, offline},
}

// Change checks what a change makes of plexes, and numbers the copies that begin anew. Records that have not changed stay alone.
func Change(old, next *recordpb.Group) error {
	before := map[string]*recordpb.Volume{}
	for _, v := range old.Volumes {
		for _, part := range below(v) {
			before[string(part.Id)] = part
		}
	}
	for _, v := range next.Volumes {
		for _, part := range below(v) {
			was := before[string(part.Id)]
			if was == nil {
				continue
			}
			if err := change(was, part, old.Generation+1); err != nil {
				return err
			}
		}
	}
	if err := changeReplicas(old, next); err != nil {
		return err
	}
	if err := changeEncryption(old, next); err != nil {
		return err
	}
	return changeSnapshots(old, next)
}

func change(old, next *recordpb.Volume, generation uint64) error {
	find := func(number uint32) *recordpb.Plex {
		i := slices.IndexFunc(old.Plexes, func(p *recordpb.Plex) bool { return p.Number == number })
		if i < 0 {
			return nil
		}
		return old.Plexes[i]
	}
	kept := slices.ContainsFunc(next.Plexes, func(p *recordpb.Plex) bool {
		was := find(p.Number)
		return was != nil && was.State == active && p.State == active
	})
	for _, p := range next.Plexes {
		was := find(p.Number)
		switch {
		case was == nil && p.State != temp:
			return fmt.Errorf("%w: plex %d of %s is new, and was never copied to", ErrInvalid, p.Number, next.Name)
		case was != nil && was.State != p.State && !slices.Contains(becomes[was.State], p.State),
			was != nil && p.State == active && (was.State == ioFail || was.State == stale || was.State == offline) && kept:
			return fmt.Errorf("%w: plex %d of %s is %s and can't become %s at once", ErrInvalid, p.Number, next.Name, StateName(was.State), StateName(p.State))
		}
		if p.State == temp && (was == nil || was.State != temp || !sameDisks(was, p)) {
			p.Begun = generation
		}
	}
	return nil
}

func sameDisks(a, b *recordpb.Plex) bool {
	var disks [2][]string
	for i, p := range []*recordpb.Plex{a, b} {
		walkPlex(p, func(s *recordpb.Subdisk) { disks[i] = append(disks[i], string(s.Disk)) })
		slices.Sort(disks[i])
		disks[i] = slices.Compact(disks[i])
	}
	return slices.Equal(disks[0], disks[1])
}

// StateName is VxVM's word for a plex state.
func StateName(s recordpb.PlexState) string {
	switch s {
	case active:
		return "active"
	case ioFail:
		return "iofail"
	case stale:
		return "stale"
	case offline:
		return "offline"
	case returning:
		return "returning"
	case temp:
		return "temp"
	}
	return "unknown"
}
