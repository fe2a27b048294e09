package manager

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// outageLasts is how long after its end an outage is reported: a service may need a while to fail of it.
const outageLasts = time.Minute

// errorsTimeout is how long a monitor waits for iod's counters.
const errorsTimeout = 500 * time.Millisecond

// An outage is a time in which users of block devices got errors that say nothing about these users.
type outage struct {
	why   string
	until time.Duration
}

func (g *group) noteOutage(format string, args ...any) {
	g.lastOutage = outage{fmt.Sprintf(format, args...), g.m.Now() + outageLasts}
}

// checkOutage notes an attached volume of which no complete copy works now.
func (g *group) checkOutage() {
	c := g.Config()
	broken := func(d *recordpb.Disk) bool { return g.Missing(d.Id) || g.Standing(ondisk.IDOf(d.Id)).Err != nil }
	works := func(p *recordpb.Plex) bool {
		return p.State == records.PlexActive && records.DiskOf(c, p, broken) == nil
	}
	for v, part := range records.PartsOf(c) {
		switch {
		case !v.Attached || v.Stopped || !records.Startable(v):
		case g.unservable[string(v.Id)] != nil:
			g.noteOutage("volume %s/%s can't be served: %s", c.Name, v.Name, g.unservable[string(v.Id)])
		case !slices.ContainsFunc(part.Plexes, works):
			g.noteOutage("volume %s/%s has lost the disks of all complete copies", c.Name, v.Name)
		}
	}
}

// noticeErrors asks iod whether users have got errors. The disks may not show it: one can fail a request, and then work
// again or fall silent before the manager has looked.
func (m *Manager) noticeErrors(ctx context.Context) {
	ctx, cancel := m.WithTimeout(ctx, errorsTimeout)
	defer cancel()
	state, err := m.iod.State(ctx)
	if err != nil {
		return // the next monitor asks again
	}
	for _, g := range m.groups {
		counts := map[string]int64{}
		for _, v := range g.Config().Volumes {
			count := state.Volume(v.Id).GetCounters().GetErrors()
			if count > 0 && count != g.errorCounts[string(v.Id)] && v.Attached {
				g.noteOutage("volume %s/%s has answered requests with errors", g.Config().Name, v.Name)
			}
			counts[string(v.Id)] = count
		}
		g.errorCounts = counts
	}
}

// outage says why users get errors, or have got some lately, or returns "".
func (g *group) outage() string {
	g.checkOutage()
	switch {
	case g.m.Now() < g.lastOutage.until:
		return g.lastOutage.why
	case !g.m.iod.up || g.alignedWith != g.m.iod.incarnation:
		return "the data path is restarting"
	}
	return ""
}
