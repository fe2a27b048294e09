package manager

import (
	"cmp"
	"context"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// A further copy of a mirror is not zeroed, since it is about to be filled. If force takes it for complete before that,
// what the copy has not reached is zeroed first: V20. The plex is not ACTIVE meanwhile, so an interruption leaves the
// volume as it was.

// unfilled is the error of a forced start from a plex that would show what an earlier volume left.
type unfilled struct {
	volume *recordpb.Volume
	mirror []byte
	plex   uint32
}

func (u *unfilled) Error() string {
	return fmt.Sprintf("plex %d of volume %s was never filled, and is being zeroed", u.plex, u.volume.Name)
}

// zeroUnfilled makes the plex fit for a forced start. The caller does not have g.change.
func (g *group) zeroUnfilled(ctx context.Context, u *unfilled) error {
	why := byCaller(ctx, "volume start "+u.volume.Name+": zero what was never copied")
	unlock := g.m.Lock(&g.change)
	err := g.abandon(ctx, []*recordpb.Volume{u.volume}) // its map must stand still
	unlock()
	if err != nil {
		return err
	}
	var chosen *recordpb.Plex
	err = g.edit(ctx, why, false, func(next *recordpb.Group) (err error) {
		if chosen, err = g.idlePlex(ctx, next, u); err != nil {
			return err
		}
		return g.spareCopied(ctx, next, u, chosen)
	})
	if err != nil {
		return err
	}
	z := &zeroing{unzeroed: &unzeroed{u.volume.Name, chosen.Unfilled}}
	err = g.zeroInPieces(ctx, z, func(most int64) (bool, error) {
		return g.zeroUnfilledPiece(ctx, u, chosen.Begun, z, most)
	})
	if err != nil {
		return err
	}
	return g.edit(ctx, why, false, func(next *recordpb.Group) error {
		p, err := g.idlePlex(ctx, next, u)
		if err == nil {
			p.Unfilled = layout.Except(p.Unfilled, z.places)
		}
		return err
	})
}

// idlePlex finds the plex, and makes sure that nothing copies to it. The caller has g.change.
func (g *group) idlePlex(ctx context.Context, c *recordpb.Group, u *unfilled) (*recordpb.Plex, error) {
	state, err := g.m.iod.state(ctx)
	if err != nil {
		return nil, err
	}
	_, p := findPlex(c, u.mirror, u.plex)
	if p == nil || p.State == plexActive || volumeState(state, u.volume.Id) != nil {
		return nil, u.changed()
	}
	return p, nil
}

func (u *unfilled) changed() error {
	return stale("the copies of volume %s have changed meanwhile: look at them with holdfast volume show", u.volume.Name)
}

// spareCopied takes what was copied to a plex out of its unfilled places, as a step of an edit.
func (g *group) spareCopied(ctx context.Context, next *recordpb.Group, u *unfilled, p *recordpb.Plex) error {
	places := p.Map.GetSubdisks()
	if len(places) == 0 {
		return nil
	}
	var area []byte
	err := g.withScratch(ctx, next, u.volume.Name, places, func(socket string) (err error) {
		area, err = g.m.Iod.ReadAll(ctx, socket)
		return err
	})
	if err != nil {
		return refused("the map of plex %d of volume %s can't be read, so nothing tells what was copied to it: %v",
			p.Number, u.volume.Name, err)
	}
	if copied, known := target.Copied(area, target.ID(ondisk.IDOf(u.mirror)), p.Number, p.Begun); known {
		p.Unfilled = layout.Except(p.Unfilled, layout.PlacesOf(p, copied))
		// A complete copy may still return, with a map that counts on places which are zeroed by then.
		p.Begun = next.Generation + 1
	}
	return nil
}

// zeroUnfilledPiece zeroes up to so many bytes, or reports that nothing is left.
func (g *group) zeroUnfilledPiece(
	ctx context.Context, u *unfilled, begun uint64, z *zeroing, most int64,
) (over bool, _ error) {
	defer g.m.Lock(&g.change)()
	if err := cmp.Or(context.Cause(g.life), ctx.Err()); err != nil {
		return false, err
	}
	p, err := g.idlePlex(ctx, g.Config(), u)
	if err != nil {
		return false, err
	}
	piece := layout.Head(layout.Except(z.places, layout.Head(z.places, z.done)), most)
	if p.Begun != begun || len(layout.Except(piece, p.Unfilled)) > 0 {
		return false, u.changed()
	}
	began := g.m.Now()
	if err := g.zero(ctx, g.Config(), z.volume, piece); err != nil {
		return false, err
	}
	z.done += layout.Total(piece)
	z.rate = layout.Total(piece) / max(1, (g.m.Now()-began).Milliseconds()) * 1000
	return len(piece) == 0, nil
}
