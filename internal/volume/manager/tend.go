package manager

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// tendFirst is the pause after news about disks. It doubles up to LookEvery. While a volume has no copy to serve,
	// it grows slowly and only up to tendUrgent: a node shares its disks some seconds after it has joined.
	tendFirst  = 250 * time.Millisecond
	tendUrgent = 2 * time.Second
)

// keepTending does the work of a group that may wait for disks, and that no I/O waits for.
func (g *group) keepTending() {
	for pause := tendFirst; g.life.Err() == nil; {
		seen := g.tendWakeups
		err := g.tend(g.life)
		if g.life.Err() == nil {
			_ = g.m.warnOnce(err, "work on a disk group waits", "group", g.Config().Name)
		}
		c, longer := g.Config(), min(2*pause, calls.LookEvery)
		if slices.ContainsFunc(c.Volumes, func(v *recordpb.Volume) bool { return g.MissingSoleDisk(c, v) != "" }) {
			longer = min(pause+pause/8, tendUrgent)
		}
		// A round may stir itself. One that has failed may do so for as long as the cause lasts.
		calm := calls.RetryFirst
		if err != nil {
			calm = calls.RetryCalm
		}
		g.m.Sleep(g.life, calm)
		if g.m.Within(g.life, pause, func() bool { return g.tendWakeups != seen }) {
			pause = tendFirst
		} else {
			pause = longer
		}
	}
}

func (g *group) tend(ctx context.Context) error {
	return errors.Join(g.recoverDisks(ctx), g.restoreMaps(ctx), g.finishMoves(ctx), g.useSpares(ctx),
		g.evacuateFailing(ctx), g.tendRelayouts(ctx), g.scrubs.Tend(ctx), g.scrubs.StartDue(ctx), g.tendDeleted(ctx),
		g.resumeTransfer(records.ByVold("a transfer of disks was interrupted"), false))
}

// troubled reports whether a disk is missing or has failed, or a copy waits for one. A failure that waits in iod
// counts, too: iod announces it once, although its cause may change.
func (g *group) troubled() bool {
	bad := func(d *recordpb.Disk) bool {
		return !d.Removed && (!g.isHealthy(d) || g.disk(d.Id).failed || g.m.cuts.has(d) || g.awaitedByPlex(d))
	}
	return len(g.unservable) > 0 || len(g.Failed()) > 0 || len(g.unanswered) > 0 ||
		slices.ContainsFunc(g.Config().Disks, bad)
}

// recoverDisks finds out what has become of the group's disks, and uses those again that work.
func (g *group) recoverDisks(ctx context.Context) error {
	if !g.troubled() {
		return nil
	}
	began := g.m.Now()
	for _, r := range g.Config().Disks {
		if g.disk(r.Id).usersGotErrors {
			g.Probe(ondisk.IDOf(r.Id))
		}
	}
	scan := g.m.set.Scan(ctx)
	g.Quiet(ctx)
	for _, r := range g.Config().Disks {
		if g.Standing(ondisk.IDOf(r.Id)).Err != nil {
			g.disk(r.Id).excusedUntil = g.m.Now() + calls.HoldLimit
			g.disk(r.Id).usersGotErrors = false // the whole device has failed, and may only have been away
		}
	}
	g.checkOutage()
	config := g.Config()
	g.refused = g.Rescan(ctx, scan)
	g.applyScan(ctx, scan, config)
	for _, d := range g.disks {
		d.confirmed = d.path != "" && d.at <= began
	}
	unlock := g.m.Lock(&g.change)
	if g.align(ctx) != nil {
		g.alignWakeups++
	}
	unlock()
	if slices.ContainsFunc(config.Disks, g.m.cuts.has) {
		return errors.New("the records do not say yet that a disk has shrunk") // so no plex may return
	}
	if err := g.blame(ctx); err != nil {
		return err
	}
	proven := g.probeDisks(ctx)
	g.awaitOpen(ctx, g.Config(), calls.IodTimeout)
	var err error
	for more := len(proven) > 0; more; {
		more, err = g.returnPlexes(ctx, proven)
	}
	return err
}
