package manager

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A scrubRun is what this manager remembers of a scrub.
type scrubRun struct {
	started time.Time
	// resumed: iod has begun to count anew.
	resumed  bool
	reported bool
}

func (g *group) scrubRun(t *recordpb.Task) *scrubRun {
	if g.scrubRuns == nil {
		g.scrubRuns = map[string]*scrubRun{}
	}
	run := g.scrubRuns[t.Volume]
	if started := t.Started.AsTime(); run == nil || !run.started.Equal(started) {
		run = &scrubRun{started: started}
		g.scrubRuns[t.Volume] = run
	}
	return run
}

// reportEarly the first findings of a scrub. Its end may be days away, and an interruption loses iod's counts.
func (g *group) reportEarly(t *recordpb.Task, v *recordpb.Volume, s scrubProgress) {
	if run := g.scrubRun(t); s.mismatches > 0 && !s.ended && !run.reported {
		run.reported = true
		g.reportFindings(v, s, " so far")
	}
}

func (g *group) reportFindings(v *recordpb.Volume, s scrubProgress, when string) {
	c := g.Config()
	if s.undecided > 0 {
		g.m.announce("volume.copies-differ", "volume %s/%s: %s", c.Name, v.Name, s.doubt(c, v))
	}
	if bad := s.mismatches - s.undecided; bad > 0 {
		g.m.announce("volume.bad-blocks", "a scrub of volume %s/%s has found %d bad blocks%s",
			c.Name, v.Name, bad, when)
	}
}
