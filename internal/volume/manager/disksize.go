package manager

import (
	"cmp"
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// fullLasts is how long a disk counts as full after it has refused a write. Nobody tells when it has space again.
	fullLasts = time.Minute
	// fullAdvice is the way out for a disk that is full.
	fullAdvice = "give space to the thin pool or file system that holds it"
)

// shortage is what a disk lacks of the size that it has promised.
type shortage struct {
	// fullUntil is the time until which it counts as full.
	fullUntil time.Duration
	// shrunk is true while its device is too small.
	shrunk bool
}

// noSpace reports whether an error of iod says that a disk is full.
func noSpace(text string) bool { return mentions(text, block.ErrNoSpace) }

// noteFull: a disk has refused a write for lack of space.
func (g *group) noteFull(id []byte) {
	r := diskByID(g.Config(), id)
	if r == nil {
		return
	}
	if !g.full(r) {
		g.m.announce("volume.disk-full", "disk %s of group %s is full, and refuses writes: %s",
			r.Name, g.Config().Name, fullAdvice)
	}
	g.disk(id).fullUntil = g.m.Now() + fullLasts
}

// full reports whether the disk has lately refused a write. A device that has shrunk answers alike, beyond its end.
func (g *group) full(r *recordpb.Disk) bool {
	d := g.disk(r.Id)
	return g.m.Now() < d.fullUntil && !d.shrunk
}

// avoidFull takes the disks that are full out of a copy of the records, so that nothing new is put there.
func (g *group) avoidFull(free *recordpb.Group) *recordpb.Group {
	for _, d := range free.Disks {
		d.Removed = d.Removed || g.full(d)
	}
	return free
}

func fullDisk(name string) string {
	return fmt.Sprintf("disk %s is full, and has refused writes in the last minute: %s", name, fullAdvice)
}

// judgeSpace names a full disk on which a volume is being served.
func (g *group) judgeSpace(j *verdict, v *recordpb.Volume) {
	c := g.Config()
	if v.Stopped {
		return
	}
	if noSpace(g.unservable[string(v.Id)]) || noSpace(g.unservable[string(v.Tracking.GetLog())]) {
		j.say("a disk is full: %s, and the volume goes on by itself", fullAdvice)
		return
	}
	for _, part := range layout.Parts(v) {
		for _, p := range part.Plexes {
			if d := diskOf(c, p, g.full); d != nil && inUse(p.State) {
				j.degraded = true
				j.say("%s", fullDisk(d.Name))
				return
			}
		}
	}
}

// whyMissing says why a disk is not there, or is not used.
func (g *group) whyMissing(name string) string {
	r, err := diskNamed(g.Config(), name)
	switch {
	case err != nil:
		return missingDisk(name)
	case g.disk(r.Id).shrunk:
		return fmt.Sprintf("disk %s has shrunk (holdfast disk list)", name)
	}
	return cmp.Or(g.obstacleOf(r), missingDisk(name))
}
