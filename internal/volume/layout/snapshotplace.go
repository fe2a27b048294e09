package layout

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// FreeName is STEM.SUFFIX, shortened and numbered as far as a new volume of the group needs that.
func FreeName(g *recordpb.Group, stem, suffix string) string {
	const longest = 59 // leaves room for a number
	base := fmt.Sprintf("%.*s.%s", longest-1-len(suffix), stem, suffix)
	name := base
	for n := 2; Find(g, name) != nil; n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

// Like is a wish for a volume that is as safe as another one is now.
func Like(g *recordpb.Group, v *recordpb.Volume, name string, length int64) Spec {
	unchecked := slices.ContainsFunc(below(v), func(part *recordpb.Volume) bool { return !part.Checksums })
	rules := &recordpb.Rules{Mirrors: uint32(Copies(g, v)), Apart: v.Rules.GetApart()}
	return Spec{Name: name, Length: length, Rules: rules, NoChecksums: unchecked}
}

// BlockSize that a volume promises to its users.
func BlockSize(g *recordpb.Group, v *recordpb.Volume) uint32 { return blockSize(g, v) }

// homeDisks are those on which a volume depends anyway.
func homeDisks(g *recordpb.Group, v *recordpb.Volume) (names []string) {
	plexes, _ := Footing(g, v)
	for _, d := range g.Disks {
		if slices.ContainsFunc(plexes, func(p *recordpb.Plex) bool { return PlexUses(p, d.Id) }) {
			names = append(names, d.Name)
		}
	}
	return names
}

// NewLog returns the log for a volume. It holds acknowledged writes, so no disk's failure may cost the log and spare
// the volume: it lies on the volume's disks, or is mirrored.
func NewLog(g *recordpb.Group, v *recordpb.Volume, newID func() []byte) (*recordpb.Volume, error) {
	spec := Like(g, v, FreeName(g, v.Name, "snaplog"), min(max(v.Length/8, 4*Unit), 64*Unit))
	spec.Rules.Disks = homeDisks(g, v)
	log, err := Create(g, spec, newID)
	if errors.Is(err, ErrNoSpace) {
		spec.Rules.Disks, spec.Rules.Mirrors = nil, max(2, spec.Rules.Mirrors)
		if elsewhere, failed := Create(g, spec, newID); failed == nil {
			log, err = elsewhere, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("volume %s needs a log, on its own disks or mirrored on others: %w", v.Name, err)
	}
	log.Log, log.Rules.Disks = true, nil
	return log, nil
}

// Weaker says whether a log or a cache needs another mirror, because a volume has got more of them or has moved.
func Weaker(g *recordpb.Group, serving, v *recordpb.Volume) bool {
	mirrors := int(serving.Rules.GetMirrors())
	if serving.Log && mirrors == 1 && !Moving(g) {
		home := homeDisks(g, v)
		if slices.ContainsFunc(homeDisks(g, serving), func(d string) bool { return !slices.Contains(home, d) }) {
			return true
		}
	}
	return mirrors < Copies(g, v)
}

// Strengthen returns a log or a cache with one more mirror, on a volume's disks if they have room.
func Strengthen(g *recordpb.Group, serving, v *recordpb.Volume) (*recordpb.Volume, error) {
	stronger, err := AddMirror(g, serving.Name, homeDisks(g, v), v.Rules.GetApart())
	if err != nil {
		return AddMirror(g, serving.Name, nil, v.Rules.GetApart())
	}
	stronger.Rules.Disks = nil
	return stronger, nil
}

// withPlexes finds a volume whose plexes are to be changed.
func withPlexes(g *recordpb.Group, name string) (*recordpb.Volume, error) {
	switch v := Find(g, name); {
	case v == nil:
		return nil, fmt.Errorf("%w: group %s has no volume %s", ErrInvalid, g.Name, name)
	case borrows(v):
		return nil, fmt.Errorf("%w: snapshot %s has no disks of its own; one of --kind full has", ErrInvalid, name)
	default:
		return v, nil
	}
}
