package layout

import (
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Dissociate returns a broken-off mirror as a volume that owns its plex, and its source without that plex. The table
// of its data stays the same. It has no checksums, because writes to a snapshot have not kept those up to date.
func Dissociate(
	g *recordpb.Group, s *recordpb.Volume, newID func() []byte,
) (v, source *recordpb.Volume, err error) {
	if source, err = removeMirror(g, SourceOf(g, s).Name, s.Snapshot.Plex, false); err != nil {
		return nil, nil, err
	}
	alone := lentPart(g, s)
	for _, part := range below(alone) {
		p := part.Plexes[0]
		part.Id, part.Checksums = newID(), false
		part.Plexes[0] = &recordpb.Plex{State: active, Columns: p.Columns, StripeUnit: p.StripeUnit}
	}
	v = proto.CloneOf(s)
	v.Snapshot, v.Plexes, v.Rules = nil, alone.Plexes, alone.Rules
	v.Rules.Disks, v.Rules.Apart = nil, nil
	setMirrors(v.Rules, 1)
	nameParts(v, v.Name)
	return v, source, nil
}
