package manager

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// AlwaysZeroed is how many bytes [Iod.Zero] zeroes also on disks that have to write them.
	AlwaysZeroed = 256 << 20
	// zeroTimeout is how long another node may take for a command that zeroes space.
	zeroTimeout = 30 * 24 * time.Hour
)

// mayZero reports whether a command may give a volume space, and so take as long as writing that.
func mayZero(q proto.Message) bool {
	switch q.(type) {
	case *v1.CreateVolumeRequest, *v1.ResizeVolumeRequest, *v1.ResizeReplicaRequest, *v1.CreateReplicaRequest,
		*v1.AddSecondaryRequest, *v1.AddReplicaVolumesRequest, *v1.RepairReplicaRequest,
		*v1.BeginEncryptedCopyRequest:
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

// Blank the space that a volume gets, as the last step of an edit. old is nil for a new volume.
func (g *group) Blank(ctx context.Context, next *recordpb.Group, old, v *recordpb.Volume) error {
	if v.Replica != nil || v.Cache != nil { // nobody reads more of them than was written
		return g.blankQuickly(ctx, next, old, v)
	}
	return g.zeroes.Now(ctx, next, v.Name, layout.Fresh(old, v))
}

// blankQuickly is blank, but zeroes only the ends if all would take long.
func (g *group) blankQuickly(ctx context.Context, next *recordpb.Group, old, v *recordpb.Volume) error {
	err := g.zero(ctx, next, v.Name, layout.Fresh(old, v))
	if errors.Is(err, block.ErrNotFast) {
		return g.zero(ctx, next, v.Name, layout.FreshEnds(old, v))
	}
	return err
}

// ShowsLeftovers reports whether a volume that takes the place of an old one would have space that can't be zeroed
// before the change, and does not hold the old one's data either.
func (g *group) ShowsLeftovers(old, v *recordpb.Volume) bool {
	places := layout.Fresh(nil, v)
	taken := layout.Except(places, records.Vacant(g.Config(), places))
	return len(layout.Except(taken, layout.Filled(old))) > 0
}

// zero places. The data path does it, as it alone knows whether this machine may still write. The caller has g.change.
func (g *group) zero(ctx context.Context, next *recordpb.Group, name string, places []*recordpb.Subdisk) (err error) {
	if g.staleTables != nil {
		return g.staleTables
	}
	if len(places) == 0 {
		return nil
	}
	moves := func(s *recordpb.Subdisk) bool { return layout.DiskByID(next.Transfer.Cargo, s.Disk) != nil }
	if next.Transfer.GetCargo() != nil && slices.ContainsFunc(places, moves) {
		return errInTransfer(next)
	}
	if rehearsal.Active(ctx) {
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
	if err := iod.loadAside(ctx, next, layout.Places(next, id, "."+name, places)); err != nil {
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
func (g *group) zeroTasks(volume string) []*v1.TaskInfo {
	list := g.zeroes.Tasks(volume)
	for _, t := range list {
		t.Left = timeLeft(t)
	}
	return list
}

// zeroedGroup implements [zeroing.Group].
type zeroedGroup struct{ *group }

func (g zeroedGroup) Lock() func() { return g.m.Lock(&g.change) }

func (zeroedGroup) Vacant(c *recordpb.Group, places []*recordpb.Subdisk) []*recordpb.Subdisk {
	return records.Vacant(c, places)
}

func (g zeroedGroup) Zero(ctx context.Context, next *recordpb.Group, volume string, places []*recordpb.Subdisk) error {
	return g.zero(ctx, next, volume, places)
}

func (g zeroedGroup) Ended(volume string, err error) {
	_ = g.m.warnOnce(err, "new space is not zeroed", "volume", g.Config().Name+"/"+volume)
	g.replicas.Wake()
}
