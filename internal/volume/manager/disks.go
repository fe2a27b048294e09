package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// lostAfter is how long a missing disk keeps its plexes in volumes to which nobody writes.
const lostAfter = 10 * time.Second

// A disk is what the manager knows of one in an imported group, beside its record.
type disk struct {
	// unwritable is true from a test write that has failed until one succeeds. A scan only reads, and proves nothing.
	unwritable bool
	// path is where the last scan has found the disk. It is empty while the disk is missing.
	path         string
	missingSince time.Duration
	// hangsAt is its former path, if the device there does not answer.
	hangsAt string
	// obstacle is why it counts as missing although its device is here.
	obstacle string
	// openedBy is the incarnation of iod that has the disk open, or 0: V6.
	openedBy uint64
	// opening is true while iod is being asked to open it. There is only one such request at a time.
	opening bool
	// openFailedBy is the incarnation of iod that has failed to open it at the last try, or 0.
	openFailedBy uint64
	// openFault is the error of that try.
	openFault error
	// noticed is true once the manager has reacted to the session's failure on the disk.
	noticed bool
	// excusedUntil is set when the whole device has failed. Until then, requests that have waited for it may still end
	// with errors, which do not set usersGotErrors.
	excusedUntil time.Duration
	suspicion
	shortage
}

func (g *group) disk(id []byte) *disk {
	if g.disks[string(id)] == nil {
		g.disks[string(id)] = &disk{missingSince: g.m.Now()}
	}
	return g.disks[string(id)]
}

// applyScan notes which disks of a configuration a scan has found. It ignores a scan whose caller has gone, since that
// has not waited for the disks.
func (g *group) applyScan(ctx context.Context, scan *session.Scan, config *recordpb.Group) {
	if ctx.Err() != nil {
		return
	}
	for _, r := range config.Disks {
		d := g.disk(r.Id)
		// A copy is not the disk: nobody knows how old it is.
		found := scan.Disk(ondisk.IDOf(r.Id))
		if found != nil && !r.Removed && !found.Clone() && g.refusal(found) == nil &&
			!g.m.cluster.left(found.Path) {
			d.path = found.Path
			d.hangsAt = ""
			d.obstacle = ""
			d.shrunk = false
			continue
		}
		was := cmp.Or(d.path, d.hangsAt)
		g.markMissing(d)
		g.noteShrunk(scan, r)
		g.noteObstacle(scan, r)
		for _, x := range scan.Devices {
			if x.Path == was && errors.Is(x.Err, session.ErrHangs) {
				d.hangsAt = was
			}
		}
	}
}

// markMissing notes that a disk is gone. A device that was away has no fault: V11.
func (g *group) markMissing(d *disk) {
	if d.path != "" {
		d.missingSince = g.m.Now()
		g.tendWakeups++
	}
	d.path = ""
	d.hangsAt = ""
	d.obstacle = ""
	d.openedBy = 0
	d.openFailedBy, d.openFault = 0, nil
	d.suspicion = suspicion{failed: d.failed}
	g.acquit(d)
}

// noticeFailures of the session on disks that are believed to be here.
func (g *group) noticeFailures() {
	for _, r := range g.Config().Disks {
		d := g.disk(r.Id)
		err := g.Standing(ondisk.IDOf(r.Id)).Err
		if err != nil && !d.noticed {
			g.tendWakeups++
			g.checkOutage()
			g.m.cuts.note(r.Id, err)
		}
		d.noticed = err != nil
	}
}

// openDisks has iod open the disks that are here, each on its own, and waits for a while at most. One that answers
// later is used then. The caller has g.change.
func (g *group) openDisks(ctx context.Context, config *recordpb.Group, patience time.Duration) {
	for _, r := range config.Disks {
		d := g.disk(r.Id)
		standing := g.Standing(ondisk.IDOf(r.Id))
		joins := layout.DiskByID(g.Config(), r.Id) == nil
		if d.path == "" || d.opening || g.Shared() && !standing.Locked && !joins { // F2 of package remote
			continue
		}
		d.opening = true
		g.m.Go(func() { g.openDisk(r, d) })
	}
	g.awaitOpen(ctx, config, patience)
}

func (g *group) awaitOpen(ctx context.Context, config *recordpb.Group, patience time.Duration) {
	g.m.Within(ctx, patience, func() bool { return !slices.ContainsFunc(config.Disks, g.pending) })
}

// pending reports whether iod is opening the disk, and nothing suggests that it will fail.
func (g *group) pending(r *recordpb.Disk) bool {
	d := g.disks[string(r.Id)]
	s := g.Standing(ondisk.IDOf(r.Id))
	return d != nil && d.opening && d.path != "" && !s.Late && (s.Err == nil || s.Err == diskgroup.ErrAbsent)
}

// unconfirmed reports whether iod has not said yet whether it can use the disk.
func (g *group) unconfirmed(r *recordpb.Disk) bool {
	return g.pending(r) && !g.isOpen(r.Id) && g.disk(r.Id).openFailedBy != g.m.iod.incarnation
}

func (g *group) openDisk(r *recordpb.Disk, d *disk) {
	m := g.m
	q := &iodpb.Disk{Id: r.Id, Path: d.path, Group: g.Config().Id, Importer: m.Host.ID[:], Size: r.Size}
	if g.Shared() {
		q.Epoch = g.Config().Epoch
		q.Importer = m.importer()
		q.Addresses = m.cluster.addressesOf(d.path)
		m.cluster.awaitIntroduction(g.life)
	}
	life := m.iod.incarnation
	err := context.Cause(g.life)
	if err == nil {
		err = m.warnOnce(m.iod.open(g.life, q), "the data path can't use a disk", "group", g.Config().Name, "disk",
			r.Name)
	}
	d.openFailedBy, d.openFault = 0, nil
	if err != nil {
		d.openFailedBy, d.openFault = life, err
	}
	if err != nil || d.path != q.Path {
		life = 0
	}
	d.opening = false
	if d.openedBy != life {
		d.openedBy = life
		g.alignWakeups++
	}
}

// Missing reports whether the last scan has not found the disk.
func (g *group) Missing(id []byte) bool { return g.disk(id).path == "" }

// isOpen reports whether iod has the disk open.
func (g *group) isOpen(id []byte) bool {
	return g.disk(id).openedBy == g.m.iod.incarnation && g.m.iod.incarnation != 0
}

func (g *group) isPresent(d *recordpb.Disk) bool { return !d.Removed && g.isOpen(d.Id) }

// isHealthy reports whether the disk is present, and takes the group's records.
func (g *group) isHealthy(d *recordpb.Disk) bool {
	s := g.Standing(ondisk.IDOf(d.Id))
	return g.isPresent(d) && s.Err == nil && !s.Late
}

// lost reports whether the disk is missing, and not only for a moment. One that hangs is iod's to give up: a table
// can't change while a request waits there.
func (g *group) lost(r *recordpb.Disk) bool {
	d := g.disk(r.Id)
	return d.path == "" && d.hangsAt == "" && (d.failed || g.m.Now()-d.missingSince >= lostAfter)
}

// diskProblem says why a disk can't be used.
func (g *group) diskProblem(d *recordpb.Disk) string {
	switch s := g.Standing(ondisk.IDOf(d.Id)); {
	case g.Missing(d.Id):
	case s.Late:
		return fmt.Sprintf("disk %s does not answer", d.Name)
	case s.Err != nil:
		return fmt.Sprintf("disk %s takes no writes: %v", d.Name, s.Err)
	}
	return g.WhyMissing(d.Name)
}

// missingDiskOf names a disk of a plex that the last scan has not found, or returns "".
func (g *group) missingDiskOf(c *recordpb.Group, p *recordpb.Plex) string {
	return records.DiskOf(c, p, func(d *recordpb.Disk) bool { return g.Missing(d.Id) }).GetName()
}

// UnopenedDiskOf names a disk of a plex that iod does not have open, or returns "".
func (g *group) UnopenedDiskOf(c *recordpb.Group, p *recordpb.Plex) string {
	return records.DiskOf(c, p, func(d *recordpb.Disk) bool { return !g.isPresent(d) }).GetName()
}

// blockingDisk names an unopened disk without which a volume can't be served, or returns "".
func (g *group) blockingDisk(c *recordpb.Group, volume []byte) string {
	for _, p := range layout.Borrowed(c, layout.ByID(c, volume)) {
		if name := g.UnopenedDiskOf(c, p); name != "" {
			return name
		}
	}
	for _, part := range layout.Parts(layout.ByID(c, volume)) {
		for _, p := range part.Plexes {
			if name := g.UnopenedDiskOf(c, p); name != "" && records.InUse(p.State) {
				return name
			}
		}
	}
	return ""
}
