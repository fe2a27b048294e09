package manager

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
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
	// cut is true from when it was seen too small until the records distrust its copies.
	cut bool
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

// noteShrunk: a scan shows whether the device of a missing disk is too small.
func (g *group) noteShrunk(scan *session.Scan, r *recordpb.Disk) {
	d := g.disk(r.Id)
	isIt := func(x *session.Device) bool { return x.Shrunk() != nil && bytes.Equal(x.Shrunk().Disk[:], r.Id) }
	i := slices.IndexFunc(scan.Devices, isIt)
	shrunk := i >= 0 && d.path == "" && !r.Removed
	if shrunk && !d.shrunk {
		g.m.announce("volume.disk-shrunk", "disk %s of group %s is not used: %s %v",
			r.Name, g.Config().Name, scan.Devices[i].Path, scan.Devices[i].Err)
	}
	d.shrunk = shrunk
	d.cut = d.cut || shrunk
}

// noteCut: the device may have its size again before a scan looks at it.
func (g *group) noteCut(r *recordpb.Disk) {
	if errors.Is(g.Standing(ondisk.IDOf(r.Id)).Err, ondisk.ErrTruncated) {
		g.disk(r.Id).cut = true
	}
}

// whyMissing says why a disk is not there.
func (g *group) whyMissing(name string) string {
	if r, err := diskNamed(g.Config(), name); err == nil && g.disk(r.Id).shrunk {
		return fmt.Sprintf("disk %s has shrunk (holdfast disk list)", name)
	}
	return missingDisk(name)
}

// distrustCut takes the copies on disks that have shrunk out of service, and has all of them copied when they return.
// A device that gets its size back need not get its content back, and no map names what it has lost.
func (g *group) distrustCut(ctx context.Context) error {
	cut := slices.DeleteFunc(slices.Clone(g.Config().Disks), func(r *recordpb.Disk) bool { return !g.disk(r.Id).cut })
	if len(cut) == 0 {
		return nil
	}
	isCut := func(r *recordpb.Disk) bool {
		return slices.ContainsFunc(cut, func(x *recordpb.Disk) bool { return bytes.Equal(x.Id, r.Id) })
	}
	defer g.m.Lock(&g.change)()
	state, err := g.m.iod.state(ctx)
	if err != nil {
		return err
	}
	err = g.amend(ctx, cause{"vold", "disk " + cut[0].Name + " has shrunk"}, state, func(next *recordpb.Group) {
		for v, part := range partsOf(next) {
			g.detachPlexes(next, part, isCut)
			for _, p := range part.Plexes {
				if diskOf(next, p, isCut) != nil && !inUse(p.State) && !layout.Lent(next, v, p) {
					p.BeginAgain = true
				}
			}
		}
	})
	for _, r := range cut {
		g.disk(r.Id).cut = err != nil
	}
	return err
}
