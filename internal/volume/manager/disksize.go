package manager

import (
	"cmp"
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// fullLasts is how long a disk counts as full after it has refused a write. Nobody tells when it has space again.
const fullLasts = time.Minute

// shortage is what a disk lacks of the size that it has promised.
type shortage struct {
	// fullUntil is the time until which it counts as full.
	fullUntil time.Duration
	// shrunk is true while its device is too small.
	shrunk bool
}

// noteFull: a disk has refused a write for lack of space.
func (g *group) noteFull(id []byte) {
	r := layout.DiskByID(g.Config(), id)
	if r == nil {
		return
	}
	if !g.full(r) {
		g.m.announce("volume.disk-full", "disk %s of group %s is full, and refuses writes: %s",
			r.Name, g.Config().Name, records.FullAdvice)
	}
	g.disk(id).fullUntil = g.m.Now() + fullLasts
}

// full reports whether the disk has lately refused a write. A device that has shrunk answers alike, beyond its end.
func (g *group) full(r *recordpb.Disk) bool {
	d := g.disk(r.Id)
	return g.m.Now() < d.fullUntil && !d.shrunk
}

// AvoidFull takes the disks that are full out of a copy of the records, so that nothing new is put there.
func (g *group) AvoidFull(free *recordpb.Group) *recordpb.Group {
	for _, d := range free.Disks {
		d.Removed = d.Removed || g.full(d)
	}
	return free
}

func fullDisk(name string) string {
	return fmt.Sprintf("disk %s is full, and has refused writes in the last minute: %s", name, records.FullAdvice)
}

// judgeSpace names a full disk on which a volume is being served.
func (g *group) judgeSpace(j *core.Verdict, v *recordpb.Volume) {
	c := g.Config()
	if v.Stopped {
		return
	}
	if calls.NoSpace(g.unservable[string(v.Id)]) || calls.NoSpace(g.unservable[string(v.Tracking.GetLog())]) {
		j.Say("a disk is full: %s, and the volume goes on by itself", records.FullAdvice)
		return
	}
	for _, part := range layout.Parts(v) {
		for _, p := range part.Plexes {
			if d := records.DiskOf(c, p, g.full); d != nil && records.InUse(p.State) {
				j.Degraded = true
				j.Say("%s", fullDisk(d.Name))
				return
			}
		}
	}
}

// WhyMissing says why a disk is not there, or is not used.
func (g *group) WhyMissing(name string) string {
	r, err := diskNamed(g.Config(), name)
	switch {
	case err != nil:
		return records.MissingDisk(name)
	case g.disk(r.Id).shrunk:
		return fmt.Sprintf("disk %s has shrunk (holdfast disk list)", name)
	}
	return cmp.Or(g.obstacleOf(r), records.MissingDisk(name))
}
