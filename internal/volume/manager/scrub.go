package manager

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// checkpointEvery is how much work a restart may repeat.
const checkpointEvery = time.Minute

func scrubOf(g *recordpb.Group, volume string) *recordpb.Task {
	for _, t := range g.Tasks {
		if t.Kind == "scrub" && t.Volume == volume {
			return t
		}
	}
	return nil
}

func (m *Manager) addScrub(next *recordpb.Group, v *recordpb.Volume) *recordpb.Task {
	t := &recordpb.Task{Kind: "scrub", Volume: v.Name, Started: timestamppb.New(m.Date())}
	next.Tasks = append(next.Tasks, t)
	slices.SortFunc(next.Tasks, func(a, b *recordpb.Task) int { return strings.Compare(a.Volume, b.Volume) })
	return t
}

func endScrub(g *recordpb.Group, volume string) {
	g.Tasks = slices.DeleteFunc(g.Tasks, func(t *recordpb.Task) bool { return t.Kind == "scrub" && t.Volume == volume })
}

// scrubProgress is what iod says of the scrub of a volume.
type scrubProgress struct {
	running, ended bool
	done, rate     int64
	// behind is how far the slowest part is.
	behind     int64
	mismatches int64
	// undecided blocks differ still. first is a byte of the volume.
	undecided, first int64
}

// doubt says what a scrub has left undecided, or returns "".
func (s scrubProgress) doubt(c *recordpb.Group, v *recordpb.Volume) string {
	if s.undecided == 0 {
		return ""
	}
	return fmt.Sprintf("its copies differ in %d blocks, the first at byte %d, and no checksum tells which is right: "+
		"the scrub has changed none of these. Write them anew, or remove the plex that you distrust; then run "+
		"holdfast volume scrub %s/%s again", s.undecided, s.first, c.Name, v.Name)
}

// checkpoint is where the scrub may go on after an interruption; 0: no later than is recorded. Only iod's memory has
// the undecided blocks, so the scrub must meet them again.
func (s scrubProgress) checkpoint() int64 {
	if s.undecided > 0 {
		return 0
	}
	return s.behind
}

func scrubState(v *recordpb.Volume, live *iodpb.VolumeState) (s scrubProgress) {
	s.ended = true
	for i, part := range layout.Parts(v) {
		m := mirrorState(live, part.Id).GetScrub()
		if len(live.GetMirrors()) == 0 {
			m = live.GetScrub()
		}
		s.running = s.running || m.GetRunning()
		s.ended = s.ended && m.GetTotal() > 0 && m.GetDone() == m.GetTotal() && !m.GetRunning()
		s.done += m.GetDone()
		s.rate += m.GetRate()
		s.mismatches += m.GetMismatches()
		if m.GetUndecided() > 0 && (s.undecided == 0 || m.FirstUndecided < s.first) {
			s.first = m.FirstUndecided
		}
		s.undecided += m.GetUndecided()
		if i == 0 || m.GetDone() < s.behind {
			s.behind = m.GetDone()
		}
	}
	return s
}

// Scrub starts one, or lets one go on. It may take days: that it is wanted, and how far it is, stands in the records.
func (s volumeService) Scrub(ctx context.Context, q *v1.ScrubVolumeRequest) (*v1.ScrubVolumeResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	c := g.Config()
	if v.Snapshot.GetKind() == layout.SpaceOptimised {
		return nil, refused("snapshot %s has no disks of its own: it shares blocks with volume %s, and holdfast "+
			"volume scrub %s/%s checks the others", v.Name, layout.SourceOf(c, v).GetName(), c.Name,
			layout.CacheOf(c, v).GetName())
	}
	// One that has just ended is recorded first: its end is no answer to this request.
	if err := g.tendScrubs(forUpkeep(ctx)); err != nil {
		return nil, err
	}
	unlock := s.Lock(&g.scrubbing)
	err = g.edit(ctx, byCaller(ctx, "volume scrub "+v.Name), false, func(next *recordpb.Group) error {
		if err := layout.Steady(next, volumeByID(next, v.Id)); err != nil {
			return err
		}
		switch t := scrubOf(next, v.Name); {
		case t == nil:
			s.addScrub(next, v)
		case t.Scheduled && !rehearses(ctx): // the person wants all of it checked from now on
			endScrub(next, v.Name)
			s.addScrub(next, v)
			if err := tell(ctx, s.iod, &iodpb.ScrubRequest{Volume: v.Id, Stop: true}); err != nil {
				return err
			}
		case t.Paused:
			t.Paused = false
			return nil
		case rehearses(ctx):
			rehearsalOf(ctx).say("%s is being scrubbed already.", title(c, v))
			return nil
		}
		// iod says whether there is anything to compare. It also does when it is to stop a scrub, and none runs.
		err := tell(ctx, s.iod, &iodpb.ScrubRequest{Volume: v.Id, Stop: rehearses(ctx)})
		if err != nil && KindOf(err) == NotFound {
			return refused("volume %s is not served, so it can't be scrubbed: holdfast volume show %s/%s says why",
				v.Name, c.Name, v.Name)
		}
		return err
	})
	unlock()
	if err == nil {
		err = g.tendScrubs(ctx)
	}
	return &v1.ScrubVolumeResponse{}, err
}

// tendScrubs has iod do those that are wanted, and notes how far they are.
func (g *group) tendScrubs(ctx context.Context) error {
	defer g.m.Lock(&g.scrubbing)()
	config := g.Config()
	if len(config.Tasks) == 0 {
		g.scrubRuns = nil
		return nil
	}
	state, err := g.m.iod.state(ctx)
	if err != nil {
		return err
	}
	far := map[string]int64{}
	for _, t := range config.Tasks {
		v := layout.Find(config, t.Volume)
		live := volumeState(state, v.GetId())
		if live == nil {
			continue // it waits for its volume
		}
		s := scrubState(v, live)
		g.reportEarly(t, v, s)
		switch {
		case s.ended && !t.Paused && g.replicas.mendsAfterScrub(ctx, v, state):
		case s.ended && !t.Paused:
			g.m.Log.Info("a scrub has ended", "volume", config.Name+"/"+v.Name, "mismatches", s.mismatches)
			err = g.recordScrub(ctx, t, v, s)
		case s.running && t.Paused:
			err = tell(ctx, g.m.iod, &iodpb.ScrubRequest{Volume: v.Id, Stop: true})
		case s.running:
			far[v.Name] = s.checkpoint()
		case !t.Paused:
			g.scrubRun(t).resumed = true
			err = tell(ctx, g.m.iod, &iodpb.ScrubRequest{Volume: v.Id, From: t.Checkpoint, Rate: scrubRate(t)})
		}
		if err != nil {
			return err
		}
	}
	if len(far) == 0 || g.m.Now() < g.nextScrubRecord {
		return nil
	}
	g.nextScrubRecord = g.m.Now() + checkpointEvery
	return g.edit(ctx, cause{"vold", progress}, false, func(next *recordpb.Group) error {
		for name, at := range far {
			if t := scrubOf(next, name); t != nil {
				t.Checkpoint = max(t.Checkpoint, at)
			}
		}
		return nil
	})
}

// recordScrub that has ended.
func (g *group) recordScrub(ctx context.Context, t *recordpb.Task, v *recordpb.Volume, s scrubProgress) error {
	action := fmt.Sprintf("scrub of %s has ended: %d blocks were wrong", v.Name, s.mismatches)
	if g.scrubRun(t).resumed {
		action += " since it was resumed"
	}
	if s.undecided > 0 {
		action += fmt.Sprintf(", and %d of them still differ", s.undecided)
	}
	g.reportFindings(v, s, "")
	return g.edit(ctx, cause{"vold", action}, false, func(next *recordpb.Group) error {
		endScrub(next, v.Name)
		if v := volumeByID(next, v.Id); v != nil {
			v.Scrubbed = timestamppb.New(g.m.Date())
			g.m.putOffScrub(v)
		}
		return nil
	})
}

// setScrub pauses a scrub, lets it go on, or gives it up.
func (m *Manager) setScrub(ctx context.Context, volume string, q *v1.SetTaskRequest) error {
	g, x, err := m.find(volume)
	if err != nil {
		return err
	}
	state, err := m.iod.state(ctx)
	if err != nil {
		return err
	}
	at := scrubState(x, volumeState(state, x.Id))
	if t := scrubOf(g.Config(), x.Name); t != nil {
		g.reportEarly(t, x, at)
	}
	err = g.edit(ctx, byCaller(ctx, "task scrub "+x.Name), false, func(next *recordpb.Group) error {
		t := scrubOf(next, x.Name)
		switch {
		case t == nil:
		case q.Abort:
			endScrub(next, x.Name)
			m.putOffScrub(volumeByID(next, x.Id))
		case q.Paused != nil:
			t.Paused = *q.Paused
			if at.running {
				t.Checkpoint = max(t.Checkpoint, at.checkpoint())
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if q.Abort {
		err = tell(ctx, m.iod, &iodpb.ScrubRequest{Volume: x.Id, Stop: true})
		return err
	}
	return g.tendScrubs(ctx)
}
