package manager

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// testWriteTimeout leaves time for a replica's survey within the two seconds that the replica waits for it.
	testWriteTimeout = time.Second
	testWritesEvery  = time.Minute
)

// TestWrites finds out whether some disks take writes, by their headers. A write to a volume would fill thin space,
// snapshots and dirty bitmaps.
func (g *group) TestWrites(ctx context.Context, disks []*recordpb.Disk) {
	for _, d := range disks {
		g.Probe(ondisk.IDOf(d.Id))
	}
	ctx, cancel := g.m.WithTimeout(ctx, testWriteTimeout)
	defer cancel()
	g.Quiet(ctx)
	for _, d := range disks {
		switch s := g.Standing(ondisk.IDOf(d.Id)); {
		case s.Err != nil:
			g.disk(d.Id).unwritable = mediumError(s.Err)
		case ctx.Err() == nil && !s.Late:
			g.disk(d.Id).unwritable = false
		}
	}
}

func (g *group) IsUnwritable(d *recordpb.Disk) bool { return g.disk(d.Id).unwritable }

// keepTestingWrites finds a disk that a failover could not use, although nobody writes to its volumes. It is for shared
// groups only: nothing fences a private group's header against a host that has just lost the lock.
func (g *group) keepTestingWrites() {
	last := g.m.Now()
	for g.m.Sleep(g.life, calls.LookEvery) {
		due := g.m.Now()-last >= testWritesEvery
		if due {
			last = g.m.Now()
		}
		disks := slices.DeleteFunc(slices.Clone(g.Config().Disks), func(d *recordpb.Disk) bool {
			return !g.isHealthy(d) || !due && !g.IsUnwritable(d)
		})
		if len(disks) > 0 && g.m.cluster.view.GetLease() {
			g.TestWrites(g.life, disks)
		}
	}
}
