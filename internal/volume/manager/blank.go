package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Space is zeroed while it is still free: V20. So no record and no table knows of unfinished zeroing, and a crash costs
// only the work. An edit zeroes what is quick. For the rest it fails with an [unzeroed], which is zeroed in pieces
// between other changes. Then the edit is repeated.
//
// That also holds for a volume that another site is about to fill. The copy may never end, and its volume outlives the
// replica.

const (
	// AlwaysZeroed is how many bytes [Iod.Zero] zeroes also on disks that have to write them.
	AlwaysZeroed = 256 << 20
	// zeroAtOnce bytes, or more while a piece takes less than quickPiece. Other changes of the group wait meanwhile.
	zeroAtOnce = 32 << 20
	quickPiece = 250 * time.Millisecond
	// zeroTimeout is how long another node may take for a command that zeroes space.
	zeroTimeout = 30 * 24 * time.Hour
)

// unzeroed is the error of an edit whose new space takes long to zero.
type unzeroed struct {
	volume string
	places []*recordpb.Subdisk
}

func (u *unzeroed) Error() string {
	return fmt.Sprintf("the new space of volume %s is being zeroed; holdfast task list shows the progress", u.volume)
}

// A zeroing is the task that ends an [unzeroed].
type zeroing struct {
	*unzeroed
	started time.Time
	// done bytes, and how many a second the last piece has had.
	done, rate int64
}

// mayZero reports whether a command may give a volume space, and so take as long as writing that.
func mayZero(q proto.Message) bool {
	switch q.(type) {
	case *v1.CreateVolumeRequest, *v1.ResizeVolumeRequest, *v1.ResizeReplicaRequest, *v1.CreateReplicaRequest,
		*v1.AddSecondaryRequest, *v1.AddReplicaVolumesRequest, *v1.RepairReplicaRequest:
		return true
	}
	return false
}

// scratchVolume is the identity of the volume through which iod zeroes and discards space. It is in no records. If a
// vold dies and leaves it, the next one removes it.
func (g *group) scratchVolume() []byte {
	id := g.ID()
	for i := range id {
		id[i] = ^id[i]
	}
	return id[:]
}

// blank the space that a volume gets, as the last step of an edit. old is nil for a new volume.
func (g *group) blank(ctx context.Context, next *recordpb.Group, old, v *recordpb.Volume) error {
	if v.Replica != nil || v.Cache != nil { // nobody reads more of them than was written
		return g.blankQuickly(ctx, next, old, v)
	}
	return g.blankPlaces(ctx, next, v.Name, layout.Fresh(old, v))
}

func (g *group) blankPlaces(ctx context.Context, next *recordpb.Group, name string, places []*recordpb.Subdisk) error {
	places = layout.Except(places, g.zeroed)
	err := g.zero(ctx, next, name, places)
	if errors.Is(err, block.ErrNotFast) {
		return &unzeroed{name, places}
	}
	return err
}

// blankQuickly is blank, but zeroes only the ends if all would take long.
func (g *group) blankQuickly(ctx context.Context, next *recordpb.Group, old, v *recordpb.Volume) error {
	err := g.zero(ctx, next, v.Name, layout.Fresh(old, v))
	if errors.Is(err, block.ErrNotFast) {
		return g.zero(ctx, next, v.Name, layout.FreshEnds(old, v))
	}
	return err
}

// vacant are the parts of places that hold nothing: free space, and replicated volumes whose copies all lack
// everything, as after the replacement of their disk.
func vacant(c *recordpb.Group, places []*recordpb.Subdisk) []*recordpb.Subdisk {
	taken := layout.Except(places, layout.Unused(c, places...))
	hasData := func(p *recordpb.Plex) bool { return p.State != plexTemp }
	for _, v := range c.Volumes {
		if v.Binding == nil || v.Relayout != nil || startable(v) {
			continue
		}
		for _, part := range layout.Parts(v) {
			if !slices.ContainsFunc(part.Plexes, hasData) {
				taken = layout.Except(taken, layout.Used(part))
			}
		}
	}
	return layout.Except(places, taken)
}

// showsLeftovers reports whether a volume that takes the place of an old one would have space that can't be zeroed
// before the change, and does not hold the old one's data either.
func (g *group) showsLeftovers(old, v *recordpb.Volume) bool {
	places := layout.Fresh(nil, v)
	taken := layout.Except(places, vacant(g.Config(), places))
	return len(layout.Except(taken, layout.Filled(old))) > 0
}

// zeroSlowly what is still vacant of some places. The caller does not have g.change.
func (g *group) zeroSlowly(ctx context.Context, u *unzeroed) error {
	z := &zeroing{unzeroed: u, started: g.m.Date()}
	g.zeroings = append(g.zeroings, z)
	defer func() { g.zeroings = slices.DeleteFunc(g.zeroings, func(x *zeroing) bool { return x == z }) }()
	for most := int64(zeroAtOnce); ; {
		began := g.m.Now()
		over, err := g.zeroPiece(ctx, z, most)
		switch {
		case errors.Is(err, block.ErrNotFast) && most > zeroAtOnce:
			most = zeroAtOnce
		case err != nil || over:
			return err
		case g.m.Now()-began < quickPiece:
			most *= 2
		default:
			most = max(most/2, zeroAtOnce)
		}
		g.m.Sleep(ctx, discardPause)
	}
}

// zeroPiece zeroes up to so many bytes, or reports that nothing is left.
func (g *group) zeroPiece(ctx context.Context, z *zeroing, most int64) (over bool, _ error) {
	defer g.m.Lock(&g.change)()
	if err := cmp.Or(context.Cause(g.life), ctx.Err()); err != nil {
		return false, err
	}
	config := g.Config()
	left := layout.Except(vacant(config, z.places), g.zeroed)
	piece, began := layout.Head(left, most), g.m.Now()
	if err := g.zero(ctx, config, z.volume, piece); err != nil {
		return false, err
	}
	g.zeroed = layout.Joined(g.zeroed, piece)
	z.done = layout.Total(z.places) - layout.Total(left) + layout.Total(piece)
	z.rate = layout.Total(piece) / max(1, (g.m.Now()-began).Milliseconds()) * 1000
	return len(left) == 0, nil
}

// zeroAside starts to zero for an edit that can't wait, unless that is under way. Replicas look again afterwards.
func (g *group) zeroAside(u *unzeroed) {
	g.m.Go(func() {
		if g.isZeroing(u.volume) {
			return
		}
		err := g.zeroSlowly(g.life, u)
		g.noteZeroFault(u.volume, err)
		_ = g.m.warnOnce(err, "new space is not zeroed", "volume", g.Config().Name+"/"+u.volume)
		g.replicas.wake()
	})
}

func (g *group) isZeroing(volume string) bool {
	return slices.ContainsFunc(g.zeroings, func(z *zeroing) bool { return z.volume == volume })
}

// forgetZeroed places that a change uses. iod may write there even if the change is not decided.
func (g *group) forgetZeroed(next *recordpb.Group) {
	switch {
	case next.Transfer != nil:
		g.zeroed = nil
	case len(g.zeroed) > 0:
		g.zeroed = vacant(next, g.zeroed)
	}
}

// zero places. The data path does it, as it alone knows whether this machine may still write. The caller has g.change.
func (g *group) zero(ctx context.Context, next *recordpb.Group, name string, places []*recordpb.Subdisk) (err error) {
	if g.staleTables != nil {
		return g.staleTables
	}
	if len(places) == 0 {
		return nil
	}
	moves := func(s *recordpb.Subdisk) bool { return diskByID(next.Transfer.Cargo, s.Disk) != nil }
	if next.Transfer.GetCargo() != nil && slices.ContainsFunc(places, moves) {
		return errInTransfer(next)
	}
	if rehearses(ctx) {
		return nil
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("the space of volume %s can't be zeroed: %w", name, err)
		}
	}()
	if err := g.makeWay(ctx, places); err != nil {
		return err
	}
	iod, id := g.m.iod, g.scratchVolume()
	if err := iod.load(ctx, nil, layout.Places(next, id, "."+name, places)); err != nil {
		return err
	}
	defer func() {
		removed := iod.remove(context.WithoutCancel(ctx), [][]byte{id}, true)
		if removed != nil && (err == nil || errors.Is(err, block.ErrNotFast)) {
			err = removed
		}
	}()
	socket := filepath.Join(g.m.RunDir, "nbd", ondisk.ID(id).String())
	if err := iod.exportSocket(ctx, id, socket, false); err != nil {
		return err
	}
	return g.m.Iod.Zero(ctx, socket)
}

// zeroTasks of a volume, or of all ("").
func (g *group) zeroTasks(volume string) (list []*v1.TaskInfo) {
	for _, z := range g.zeroings {
		if volume != "" && volume != z.volume {
			continue
		}
		name := g.Config().Name + "/" + z.volume
		t := &v1.TaskInfo{
			Id: "zero:" + name, Kind: "zero", Volume: name, Started: timestamppb.New(z.started),
			Done: z.done, Total: layout.Total(z.places), Rate: z.rate,
		}
		t.Left = timeLeft(t)
		list = append(list, t)
	}
	return list
}
