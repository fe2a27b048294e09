package manager

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// strikesToBlame is how often a disk answers with errors before it is failing: V11.
	strikesToBlame = 3
	// forgiveAfter is how long a failure counts.
	forgiveAfter = 10 * time.Minute
)

// probePauses come before a disk is tried again, by the number of its recent failures. Each try that fails holds I/O.
var probePauses = []time.Duration{time.Second, 5 * time.Second, 10 * time.Second, 20 * time.Second}

// suspicion is what a disk has done wrong since it was last away.
type suspicion struct {
	// failed is true if I/O has failed on the disk, and it has not been probed since.
	failed bool
	// confirmed is true if a scan has found the disk after that failure. Only then can it be blamed: V11.
	confirmed bool
	// usersGotErrors is true if no other copy stood in for the disk.
	usersGotErrors bool
	// ambiguous is true if another disk of the plex may have caused the failure.
	ambiguous bool
	// failures counts all recent failures. It chooses the pause before the next probe.
	failures int
	// strikes counts the failures in which the disk itself has answered with an error.
	strikes int
	// shared has, for each strike that may be another disk's, all disks that may have caused it.
	shared [][]*disk
	// at and why describe the last failure.
	at  time.Duration
	why string
}

// suspect a disk: it is looked for and tried. All that fails on it before that counts once, and only if strike.
func (g *group) suspect(id []byte, why error, strike bool) *disk {
	d := g.disk(id)
	if d.failed {
		return d
	}
	if g.m.Now()-d.at > forgiveAfter {
		d.suspicion = suspicion{}
	}
	d.failed = true
	d.confirmed = false
	d.at = g.m.Now()
	d.why = fmt.Sprint(why)
	d.failures++
	if strike && mediumError(why) {
		d.strikes++
	}
	g.tendWakeups++
	return d
}

// A waitingFailure of a plex or its map is one that iod reports until it is answered. That can take long while another
// disk is away, so only its first report is a strike.
type waitingFailure struct {
	mirror      string
	plex        uint32
	incarnation uint64 // of iod
}

// suspectPlex suspects the disks of a plex that has failed in service.
func (g *group) suspectPlex(k *iodpb.PlexFailed, strike bool) {
	if _, p := records.FindPlex(g.Config(), k.Mirror, k.Plex); records.InUse(p.GetState()) {
		if len(k.Disk) == 0 {
			all := g.suspectAll(p, errtag.In(k), strike)
			for _, d := range all {
				d.ambiguous = len(all) > 1
			}
		} else if layout.DiskByID(g.Config(), k.Disk) != nil {
			g.suspect(k.Disk, errtag.In(k), strike).ambiguous = false
		}
	}
}

// suspectAll disks of a plex that has failed, when iod does not know which one it was.
func (g *group) suspectAll(p *recordpb.Plex, why error, strike bool) (all []*disk) {
	var ids [][]byte
	for _, r := range g.Config().Disks {
		if layout.PlexUses(p, r.Id) {
			all = append(all, g.disk(r.Id))
			ids = append(ids, r.Id)
		}
	}
	for i, d := range all {
		fresh := !d.failed
		g.suspect(ids[i], why, strike)
		if fresh && strike && len(all) > 1 && mediumError(why) {
			d.shared = append(d.shared, all)
		}
	}
	return all
}

// acquit the other disks of what one that was away may have caused.
func (g *group) acquit(away *disk) {
	for _, r := range g.Config().Disks {
		d := g.disk(r.Id)
		before := len(d.shared)
		d.shared = slices.DeleteFunc(d.shared, func(all []*disk) bool { return slices.Contains(all, away) })
		d.strikes -= before - len(d.shared)
	}
}

// transportError reports whether the way to a disk has failed, which says nothing about the disk.
func transportError(err error) bool { return errtag.Of(err).Has(errtag.Gone | errtag.Fenced) }

// mediumError reports whether the disk itself has answered with an error.
func mediumError(err error) bool {
	return errtag.Of(err).Has(errtag.IO|errtag.ReadOnly|errtag.NoSpace) && !transportError(err)
}

// rested reports whether the pause after the disk's last failure is over.
func (d *disk) rested(now time.Duration) bool {
	return d.failures == 0 || now-d.at >= probePauses[min(d.failures, len(probePauses))-1]
}

// probeDisks tests disks that have failed, or have plexes that wait to return. It returns those that took a write.
func (g *group) probeDisks(ctx context.Context) (proven map[string]bool) {
	config := g.Config()
	var tried []*recordpb.Disk
	for _, r := range config.Disks {
		d := g.disk(r.Id)
		if d.path != "" && d.rested(g.m.Now()) && (d.failed && d.confirmed || !d.failed && g.awaitedByPlex(r)) {
			g.Probe(ondisk.IDOf(r.Id))
			tried = append(tried, r)
		}
	}
	g.Quiet(ctx)
	proven = map[string]bool{}
	for _, r := range tried {
		switch d, s := g.disk(r.Id), g.Standing(ondisk.IDOf(r.Id)); {
		case s.Late:
		case s.Err != nil:
			d.failed = false
			d.ambiguous = false
			g.suspect(r.Id, s.Err, true)
		default:
			d.failed, proven[string(r.Id)] = false, true
		}
	}
	return proven
}

// awaitedByPlex reports whether a plex of a served volume waits for the disk.
func (g *group) awaitedByPlex(d *recordpb.Disk) bool {
	c := g.Config()
	waits := func(p *recordpb.Plex) bool {
		return p.State == records.PlexStale && layout.PlexUses(p, d.Id) && g.missingDiskOf(c, p) == ""
	}
	for v, part := range records.PartsOf(c) {
		if g.runs(v) && slices.ContainsFunc(part.Plexes, waits) {
			return true
		}
	}
	return false
}

// blame disks that are here and fail again and again. Their copies wait for a spare or a person from then on.
func (g *group) blame(ctx context.Context) error {
	for _, r := range g.Config().Disks {
		d := g.disk(r.Id)
		out := d.strikes >= strikesToBlame
		if !d.failed || !d.confirmed || !out && !d.usersGotErrors {
			continue
		}
		why := records.ByVold(fmt.Sprintf("disk %s has failed: %s", r.Name, d.why))
		err := g.Edit(ctx, why, false, func(next *recordpb.Group) error {
			if x := layout.DiskByID(next, r.Id); x != nil && !d.ambiguous {
				x.Failing = true
			}
			for _, part := range records.PartsOf(next) {
				for _, p := range part.Plexes {
					if out && p.State == records.PlexStale && layout.PlexUses(p, r.Id) {
						p.State = records.PlexIOFail
						p.Reason = d.why
					}
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		d.usersGotErrors = false
		if !r.Failing && !d.ambiguous {
			g.m.announce("volume.disk-failing", "disk %s of group %s is failing: %s", r.Name, g.Config().Name, d.why)
		}
	}
	return nil
}
