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
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// lostAfter is how long a missing disk keeps its plexes in volumes to which nobody writes.
const lostAfter = 10 * time.Second

// A disk is what the manager knows of one in an imported group, beside its record.
type disk struct {
	// path at which the last scan has found it; empty: it is missing, since missed.
	path   string
	missed time.Duration
	// hangsAt is its former path, if the device there does not answer.
	hangsAt string
	// opened is the life of iod that has it open; 0: none. opening: iod is being asked.
	opened  uint64
	opening bool
	// unopened is the life of iod that has failed to open it at the last try; 0: none.
	unopened uint64
	// noticed: the session's failure on it has been seen.
	noticed bool
	// excused until then: the whole device has failed, and requests that have waited for it still end with errors.
	excused time.Duration
	suspicion
}

func (g *group) disk(id []byte) *disk {
	if g.disks[string(id)] == nil {
		g.disks[string(id)] = &disk{missed: g.m.Now()}
	}
	return g.disks[string(id)]
}

// see which disks of a configuration a scan has found. A scan whose caller has gone has not waited for them.
func (g *group) see(ctx context.Context, scan *session.Scan, config *recordpb.Group) {
	if ctx.Err() != nil {
		return
	}
	for _, r := range config.Disks {
		d := g.disk(r.Id)
		// A copy is not the disk: nobody knows how old it is.
		found := scan.Disk(ondisk.IDOf(r.Id))
		if found != nil && !r.Removed && !found.Clone() && g.refused[found.Path] == nil &&
			!g.m.cluster.left(found.Path) {
			d.path, d.hangsAt = found.Path, ""
			continue
		}
		was := cmp.Or(d.path, d.hangsAt)
		g.miss(d)
		for _, x := range scan.Devices {
			if x.Path == was && errors.Is(x.Err, session.ErrHangs) {
				d.hangsAt = was
			}
		}
	}
}

// miss a disk. A device that was away has no fault: V11.
func (g *group) miss(d *disk) {
	if d.path != "" {
		d.missed = g.m.Now()
		g.stirred++
	}
	d.path = ""
	d.hangsAt = ""
	d.opened = 0
	d.unopened = 0
	d.suspicion = suspicion{failed: d.failed}
	g.acquit(d)
}

// noticeFailures of the session on disks that are believed to be here.
func (g *group) noticeFailures() {
	for _, r := range g.Config().Disks {
		d := g.disk(r.Id)
		failed := g.Standing(ondisk.IDOf(r.Id)).Err != nil
		if failed && !d.noticed {
			g.stirred++
			g.checkOutage()
		}
		d.noticed = failed
	}
}

// reach has iod open the disks that are here, each on its own, and waits for a while at most. One that answers later
// is used then. The caller has g.change.
func (g *group) reach(ctx context.Context, config *recordpb.Group, patience time.Duration) {
	for _, r := range config.Disks {
		d := g.disk(r.Id)
		standing := g.Standing(ondisk.IDOf(r.Id))
		joins := diskByID(g.Config(), r.Id) == nil
		if d.path == "" || d.opening || g.Shared() && !standing.Locked && !joins { // F2 of package remote
			continue
		}
		d.opening = true
		g.m.Go(func() { g.open(r, d) })
	}
	g.awaitOpen(ctx, config, patience)
}

func (g *group) awaitOpen(ctx context.Context, config *recordpb.Group, patience time.Duration) {
	g.m.Within(ctx, patience, func() bool { return !slices.ContainsFunc(config.Disks, g.pending) })
}

// pending: iod is opening the disk, and nothing suggests that it will fail.
func (g *group) pending(r *recordpb.Disk) bool {
	d := g.disks[string(r.Id)]
	s := g.Standing(ondisk.IDOf(r.Id))
	return d != nil && d.opening && d.path != "" && !s.Late && (s.Err == nil || s.Err == diskgroup.ErrAbsent)
}

// unconfirmed: iod has not said yet whether it can use the disk.
func (g *group) unconfirmed(r *recordpb.Disk) bool {
	return g.pending(r) && !g.has(r.Id) && g.disk(r.Id).unopened != g.m.iod.life
}

func (g *group) open(r *recordpb.Disk, d *disk) {
	m := g.m
	q := &iodpb.Disk{Id: r.Id, Path: d.path, Importer: m.Host.ID[:]}
	if g.Shared() {
		q.Epoch = g.Config().Epoch
		q.Importer = m.importer()
		q.Addresses = m.cluster.addressesOf(d.path)
		m.cluster.awaitIntroduction(g.life)
	}
	life := m.iod.life
	err := context.Cause(g.life)
	if err == nil {
		err = m.report(m.iod.open(g.life, q), "the data path can't use a disk", "group", g.Config().Name, "disk",
			r.Name)
	}
	d.unopened = 0
	if err != nil {
		d.unopened = life
	}
	if err != nil || d.path != q.Path {
		life = 0
	}
	d.opening = false
	if d.opened != life {
		d.opened = life
		g.misaligned++
	}
}

// missing: the last scan has not found the disk.
func (g *group) missing(id []byte) bool { return g.disk(id).path == "" }

// has: iod has the disk open.
func (g *group) has(id []byte) bool { return g.disk(id).opened == g.m.iod.life && g.m.iod.life != 0 }

func (g *group) here(d *recordpb.Disk) bool { return !d.Removed && g.has(d.Id) }

// sound: the disk is here, and takes the group's records.
func (g *group) sound(d *recordpb.Disk) bool {
	s := g.Standing(ondisk.IDOf(d.Id))
	return g.here(d) && s.Err == nil && !s.Late
}

// lost: the disk is missing, and not only for a moment. One that hangs is iod's to give up: a table can't change while
// a request waits there.
func (g *group) lost(r *recordpb.Disk) bool {
	d := g.disk(r.Id)
	return d.path == "" && d.hangsAt == "" && (d.failed || g.m.Now()-d.missed >= lostAfter)
}

// trouble says why a disk can't be used.
func (g *group) trouble(d *recordpb.Disk) string {
	switch s := g.Standing(ondisk.IDOf(d.Id)); {
	case g.missing(d.Id):
	case s.Late:
		return fmt.Sprintf("disk %s does not answer", d.Name)
	case s.Err != nil:
		return fmt.Sprintf("disk %s takes no writes: %v", d.Name, s.Err)
	}
	return missingDisk(d.Name)
}

func missingDisk(name string) string { return fmt.Sprintf("disk %s is missing", name) }

// diskOf a plex for which something is so; nil: none.
func diskOf(c *recordpb.Group, p *recordpb.Plex, so func(*recordpb.Disk) bool) *recordpb.Disk {
	for _, d := range c.Disks {
		if so(d) && layout.PlexUses(p, d.Id) {
			return d
		}
	}
	return nil
}

// gone names a disk of a plex that is missing; "": none.
func (g *group) gone(c *recordpb.Group, p *recordpb.Plex) string {
	return diskOf(c, p, func(d *recordpb.Disk) bool { return g.missing(d.Id) }).GetName()
}

// away names a disk of a plex that iod does not have; "": it has all.
func (g *group) away(c *recordpb.Group, p *recordpb.Plex) string {
	return diskOf(c, p, func(d *recordpb.Disk) bool { return !g.here(d) }).GetName()
}

// lacking names a disk without which a volume can't be served; "": none.
func (g *group) lacking(c *recordpb.Group, volume []byte) string {
	for _, p := range layout.Borrowed(c, volumeByID(c, volume)) {
		if name := g.away(c, p); name != "" {
			return name
		}
	}
	for _, part := range layout.Parts(volumeByID(c, volume)) {
		for _, p := range part.Plexes {
			if name := g.away(c, p); name != "" && inUse(p.State) {
				return name
			}
		}
	}
	return ""
}
