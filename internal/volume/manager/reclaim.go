package manager

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// discardAtOnce bytes. Other changes of the group wait meanwhile, and get their turn in discardPause.
	discardAtOnce = 512 << 20
	discardPause  = time.Millisecond
	// deleteTimeout is how long a delete waits for its space. The rest goes back in the background.
	deleteTimeout = 2 * time.Second
)

var (
	errDiscarding = stale("a disk has not finished discarding free space: try again")
	errUnsound    = errors.New("the disk can't be used")
)

// errInTransfer refuses work on free space, since what moves to another group looks free.
func errInTransfer(c *recordpb.Group) error {
	return refused("disk group %s is being split or joined: repeat this when that has ended", c.Name)
}

func (s groupService) Reclaim(ctx context.Context, q *v1.ReclaimSpaceRequest) (*v1.ReclaimSpaceResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	if err := g.purge(ctx, "dg reclaim", g.Config().Deleted); err != nil {
		return nil, err
	}
	var all []*recordpb.Subdisk
	for _, d := range g.Config().Disks {
		all = append(all, &recordpb.Subdisk{Disk: d.Id, Length: d.Size})
	}
	return g.reclaim(ctx, all)
}

// ReclaimDeleted gives the space of a volume back to what is below its disks, if it is deleted for good.
func (g *group) ReclaimDeleted(ctx context.Context, v *recordpb.Volume) {
	if layout.ByID(g.Config(), v.Id) == nil && deletedByID(g.Config().Deleted, v.Id) == nil {
		g.ReclaimFreed(ctx, v)
	}
}

// ReclaimFreed gives back what an earlier record of a volume names, and the group does not use any more.
func (g *group) ReclaimFreed(ctx context.Context, v *recordpb.Volume) {
	done := false
	g.m.Go(func() {
		g.reclaimOrWarn(v.Name, layout.Used(v))
		done = true
	})
	g.m.Within(ctx, deleteTimeout, func() bool { return done })
}

func (g *group) reclaimOrWarn(volume string, places []*recordpb.Subdisk) {
	if r, err := g.reclaim(g.life, places); err != nil || len(r.Skipped) > 0 {
		g.m.Log.Warn("not all space of a deleted volume was given back; holdfast dg reclaim does that",
			"group", g.Config().Name, "volume", volume, "disks", r.Skipped, "error", err)
	}
}

// reclaim what is free of these places.
func (g *group) reclaim(ctx context.Context, places []*recordpb.Subdisk) (*v1.ReclaimSpaceResponse, error) {
	r := &v1.ReclaimSpaceResponse{}
	config := g.Config()
	for _, s := range layout.Unused(config, places...) {
		name := layout.DiskByID(config, s.Disk).Name
		end := s.Offset + s.Length
		for at := s.Offset; at < end && !slices.Contains(r.Skipped, name); at += discardAtOnce {
			piece := &recordpb.Subdisk{Disk: s.Disk, Offset: at, Length: min(discardAtOnce, end-at)}
			n, err := g.discardSome(ctx, piece)
			r.Bytes += n
			if err == errUnsound {
				r.Skipped = append(r.Skipped, name)
			} else if err != nil {
				return r, err
			}
			g.m.Sleep(ctx, discardPause)
		}
	}
	return r, nil
}

// discardSome discards what is still free of a piece. Like blanking it goes through iod, which is fenced.
func (g *group) discardSome(ctx context.Context, piece *recordpb.Subdisk) (int64, error) {
	defer g.m.Lock(&g.change)()
	if err := cmp.Or(context.Cause(g.life), ctx.Err(), g.staleTables); err != nil {
		return 0, err
	}
	config := g.Config()
	iod := g.m.iod
	id := g.scratchVolume()
	places := layout.Except(layout.Unused(config, piece), layout.DeletedPlaces(config))
	switch {
	case config.Transfer != nil:
		return 0, errInTransfer(config)
	case len(places) == 0:
		return 0, nil
	case !g.isHealthy(layout.DiskByID(config, piece.Disk)):
		return 0, errUnsound
	}
	g.zeroes.Discarded(places)
	table := layout.Places(config, id, ".discard", places)
	socket := filepath.Join(g.m.RunDir, "nbd", ondisk.ID(id).String())
	err := iod.loadAside(ctx, config, table)
	if err == nil {
		err = iod.exportSocket(ctx, id, socket, false)
	}
	if err == nil {
		err = g.m.Iod.Discard(ctx, socket)
	}
	if err == nil {
		err = iod.remove(ctx, [][]byte{id}, true)
	}
	if err != nil {
		g.staleTables = errDiscarding
		g.alignWakeups++
		return 0, err
	}
	return table.Root.Length, nil
}

// endDiscard that has failed, or whose vold has died. Until its disk has answered, no volume may get free space.
func (g *group) endDiscard(ctx context.Context, state *iodpb.StateResponse) error {
	iod, id := g.m.iod, g.scratchVolume()
	left := state.Volume(id)
	if left == nil {
		return nil
	}
	for _, e := range left.Exports { // a request may still wait in a socket
		if err := iod.unexport(ctx, id, e, true); err != nil {
			return err
		}
	}
	state, err := iod.State(ctx)
	if err != nil || state.Volume(id).GetCounters().GetInFlight() > 0 {
		return cmp.Or(err, errDiscarding)
	}
	if err := iod.remove(ctx, [][]byte{id}, true); KindOf(err) != Lost {
		return err
	}
	return nil
}
