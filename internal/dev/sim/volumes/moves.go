package volumes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/sim"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// roomToMove is what each disk has more where the volume moves.
const roomToMove = 16 * layout.Unit

// withMoves adds people who move the volume all the while.
func withMoves(o Options) Options {
	r := rand.New(rand.NewPCG(o.Seed, 12))
	verbs := []string{"relayout", "relayout", "relayout", "reverse", "evacuate"}
	for at := 4 * time.Second; at < o.Chaos; at += time.Duration(r.Int64N(int64(2 * time.Second))) {
		line := fmt.Sprintf("volume-%s n%d", verbs[r.IntN(len(verbs))], 1+r.IntN(o.Nodes))
		o.Schedule = append(o.Schedule, sim.Fault{At: at, Line: line})
	}
	slices.SortStableFunc(o.Schedule, func(a, b sim.Fault) int { return int(a.At - b.At) })
	o.Moves = true
	return o
}

// relayout the volume to any layout, slowly enough for faults to meet it.
func (v *vold) relayout() {
	luck := v.w.luck
	rules := &v1.VolumeRules{Layout: layout.Layouts[luck.IntN(len(layout.Layouts))]}
	if rules.Layout != layout.Concat && rules.Layout != layout.Mirror {
		rules.StripeUnit = regionSize << luck.IntN(2)
	}
	q := &v1.RelayoutRequest{Volume: volumeName, Rules: rules, Step: v.w.length / 8 << luck.IntN(2)}
	q.Rate = new(v.w.length << luck.IntN(3) / 2)
	if _, err := v.command(q); err == nil {
		v.w.m.Count("relayout")
	}
}

func (v *vold) reverse() {
	if _, err := v.command(&v1.RelayoutRequest{Volume: volumeName, Reverse: true}); err == nil {
		v.w.m.Count("reversed")
	}
}

// evacuate the volume from this node's disk.
func (v *vold) evacuate() {
	r, err := v.command(&v1.EvacuateRequest{Group: groupName, From: []string{v.name}, Volumes: []string{"v"}})
	if err == nil && len(r.(*v1.EvacuateResponse).Moves) > 0 {
		v.w.m.Count("evacuated")
	}
}

// holds: a plex has something on the host's disk.
func (h *host) holds(p *recordpb.Plex) bool {
	id := diskID(h.i)
	return layout.PlexUses(p, id[:])
}

// parts of the volume that have plexes, as last decided.
func (w *world) parts() []*recordpb.Volume { return layout.Parts(w.volume()) }

func (w *world) volume() *recordpb.Volume {
	if g := w.newest(); g != nil {
		return layout.Find(g.Config, "v")
	}
	return w.formatted
}

// givenUp: all copies on the host's disk are STALE, those of snapshots, logs and caches too.
func (h *host) givenUp() bool {
	parts := h.w.parts()
	if g := h.w.newest(); g != nil {
		for _, v := range g.Config.Volumes {
			parts = slices.Concat(parts, layout.Parts(v))
		}
	}
	return !slices.ContainsFunc(parts, func(part *recordpb.Volume) bool {
		return slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool {
			return h.holds(p) && p.State != recordpb.PlexState_PLEX_STATE_STALE
		})
	})
}

// indispensable: a part of the volume has no complete copy on the other machines that are up. One that has restarted
// since the last write has lost its cache, too, although the records may not say so yet.
func (h *host) indispensable() bool {
	elsewhere := func(p *recordpb.Plex) bool {
		lacks := func(x *host) bool { return x.holds(p) && (x == h || !h.w.m.Up(x.i) || x.lostPower > h.w.wrote) }
		return p.State == recordpb.PlexState_PLEX_STATE_ACTIVE && !slices.ContainsFunc(h.w.hosts, lacks)
	}
	return slices.ContainsFunc(h.w.parts(), func(part *recordpb.Volume) bool {
		return slices.ContainsFunc(part.Plexes, h.holds) && !slices.ContainsFunc(part.Plexes, elsewhere)
	})
}

// copiesOf the block at an offset of a volume, by a naive walk of its records.
func (w *world) copiesOf(v *recordpb.Volume, offset int64) (all [][]byte) {
	if offset < v.Relayout.GetBorder() {
		v = v.Relayout.To
	}
	for _, p := range v.Plexes {
		column, at := p.Columns[0], offset
		if n, unit := int64(len(p.Columns)), int64(p.StripeUnit); n > 1 {
			column, at = p.Columns[offset/unit%n], offset/unit/n*unit+offset%unit
		}
		pieces := column.Pieces
		for ; len(pieces) > 1 && at >= pieces[0].GetSubdisk().GetLength(); pieces = pieces[1:] {
			at -= pieces[0].GetSubdisk().GetLength()
		}
		switch piece := pieces[0]; {
		case p.Replaces != 0:
		case piece.GetVolume() != nil:
			all = append(all, w.copiesOf(piece.GetVolume(), at)...)
		default:
			s := piece.GetSubdisk()
			all = append(all, w.hosts[s.Disk[15]].disk.Bytes()[s.Offset+at:][:blockSize])
		}
	}
	return all
}
