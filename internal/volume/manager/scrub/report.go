package scrub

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

func (k *Keeper) scrubRun(t *recordpb.Task) *scrubRun {
	if k.runs == nil {
		k.runs = map[string]*scrubRun{}
	}
	run := k.runs[t.Volume]
	if started := t.Started.AsTime(); run == nil || !run.started.Equal(started) {
		run = &scrubRun{started: started}
		k.runs[t.Volume] = run
	}
	return run
}

// reportEarly the first findings of a scrub. Its end may be days away, and an interruption loses iod's counts.
func (k *Keeper) reportEarly(t *recordpb.Task, v *recordpb.Volume, s Progress) {
	if run := k.scrubRun(t); s.Mismatches > 0 && !s.Ended && !run.reported {
		run.reported = true
		k.reportFindings(v, s, " so far")
	}
}

func (k *Keeper) reportFindings(v *recordpb.Volume, s Progress, when string) {
	c := k.group.Config()
	if s.undecided > 0 {
		k.group.Announce("volume.copies-differ", "volume %s/%s: %s", c.Name, v.Name, s.Doubt(c, v))
	}
	if bad := s.Mismatches - s.undecided; bad > 0 {
		k.group.Announce("volume.bad-blocks", "a scrub of volume %s/%s has found %d bad blocks%s",
			c.Name, v.Name, bad, when)
	}
}
