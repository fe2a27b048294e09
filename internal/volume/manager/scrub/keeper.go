// Package scrub starts, schedules and records the scrubs that iod carries out. One may take days, so the records of the
// disk group say that it is wanted, and how far it is.
package scrub

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A Group is an imported disk group.
type Group interface {
	Config() *recordpb.Group
	// Edit the records for the caller of a command, and Upkeep for the manager itself. NoteProgress leaves no history.
	Edit(ctx context.Context, action string, f func(next *recordpb.Group) error) error
	Upkeep(ctx context.Context, action string, f func(next *recordpb.Group) error) error
	NoteProgress(ctx context.Context, f func(next *recordpb.Group) error) error
	// ForUpkeep returns a context whose edits take effect even during a rehearsal.
	ForUpkeep(ctx context.Context) context.Context
	// Serves reports whether a volume runs, and lacks no disk that it needs.
	Serves(c *recordpb.Group, v *recordpb.Volume) bool
	HasTask(c *recordpb.Group, v *recordpb.Volume, state *iodpb.StateResponse) bool
	// Mends reports whether other sites are still being asked for the bad blocks that a scrub has found.
	Mends(ctx context.Context, v *recordpb.Volume, state *iodpb.StateResponse) bool
	Announce(code, format string, args ...any)
}

// A Keeper has the scrubs of one group.
type Keeper struct {
	env   *session.Env
	iod   calls.Service
	group Group
	lock  fiber.Lock
	// nextRecord is when the progress is recorded next.
	nextRecord time.Duration
	// runs by the names of their volumes.
	runs map[string]*scrubRun
}

// New returns a keeper that remembers nothing.
func New(env *session.Env, iod calls.Service, g Group) *Keeper {
	return &Keeper{env: env, iod: iod, group: g}
}

// Hold keeps scrubs from starting and ending. Call it before an edit of the group, not within one.
func (k *Keeper) Hold() (release func()) { return k.env.Lock(&k.lock) }

func (k *Keeper) state(ctx context.Context) (*iodpb.StateResponse, error) {
	return calls.Ask[*iodpb.StateResponse](ctx, k.iod, &iodpb.StateRequest{})
}

// CheckpointEvery is how much work a restart may repeat.
const CheckpointEvery = time.Minute

// TaskOf returns the recorded scrub of a volume, or nil.
func TaskOf(g *recordpb.Group, volume string) *recordpb.Task {
	for _, t := range g.Tasks {
		if t.Kind == "scrub" && t.Volume == volume {
			return t
		}
	}
	return nil
}

func (k *Keeper) addScrub(next *recordpb.Group, v *recordpb.Volume) *recordpb.Task {
	t := &recordpb.Task{Kind: "scrub", Volume: v.Name, Started: timestamppb.New(k.env.Date())}
	next.Tasks = append(next.Tasks, t)
	slices.SortFunc(next.Tasks, func(a, b *recordpb.Task) int { return strings.Compare(a.Volume, b.Volume) })
	return t
}

// End takes the scrub of a volume out of the records.
func End(g *recordpb.Group, volume string) {
	g.Tasks = slices.DeleteFunc(g.Tasks, func(t *recordpb.Task) bool { return t.Kind == "scrub" && t.Volume == volume })
}

// Start a scrub, or let one go on. Only a rehearsal has sayRunning, which is called if one runs already.
func (k *Keeper) Start(ctx context.Context, v *recordpb.Volume, sayRunning func()) error {
	isRehearsal := sayRunning != nil
	c := k.group.Config()
	if v.Snapshot.GetKind() == layout.SpaceOptimised {
		return calls.Refused.Errorf(
			"snapshot %s has no disks of its own: it shares blocks with volume %s, and holdfast "+
				"volume scrub %s/%s checks the others", v.Name, layout.SourceOf(c, v).GetName(), c.Name,
			layout.CacheOf(c, v).GetName())
	}
	// One that has just ended is recorded first: its end is no answer to this request.
	if err := k.Tend(k.group.ForUpkeep(ctx)); err != nil {
		return err
	}
	unlock := k.Hold()
	err := k.group.Edit(ctx, "volume scrub "+v.Name, func(next *recordpb.Group) error {
		if err := layout.Steady(next, layout.ByID(next, v.Id)); err != nil {
			return err
		}
		switch t := TaskOf(next, v.Name); {
		case t == nil:
			k.addScrub(next, v)
		case t.Scheduled && !isRehearsal: // the person wants all of it checked from now on
			End(next, v.Name)
			k.addScrub(next, v)
			if err := calls.Tell(ctx, k.iod, &iodpb.ScrubRequest{Volume: v.Id, Stop: true}); err != nil {
				return err
			}
		case t.Paused:
			t.Paused = false
			return nil
		case isRehearsal:
			sayRunning()
			return nil
		}
		// iod says whether there is anything to compare. It also does when it is to stop a scrub, and none runs.
		err := calls.Tell(ctx, k.iod, &iodpb.ScrubRequest{Volume: v.Id, Stop: isRehearsal})
		if err != nil && calls.KindOf(err) == calls.NotFound {
			return calls.Refused.Errorf(
				"volume %s is not served, so it can't be scrubbed: holdfast volume show %s/%s says why",
				v.Name, c.Name, v.Name)
		}
		return err
	})
	unlock()
	if err == nil {
		err = k.Tend(ctx)
	}
	return err
}

// Tend has iod do those that are wanted, and notes how far they are.
func (k *Keeper) Tend(ctx context.Context) error {
	defer k.Hold()()
	config := k.group.Config()
	if len(config.Tasks) == 0 {
		k.runs = nil
		return nil
	}
	state, err := k.state(ctx)
	if err != nil {
		return err
	}
	far := map[string]int64{}
	for _, t := range config.Tasks {
		v := layout.Find(config, t.Volume)
		live := state.Volume(v.GetId())
		if live == nil {
			continue // it waits for its volume
		}
		s := ProgressOf(v, live)
		k.reportEarly(t, v, s)
		switch {
		case s.Ended && !t.Paused && k.group.Mends(ctx, v, state):
		case s.Ended && !t.Paused:
			k.env.Log.Info("a scrub has ended", "volume", config.Name+"/"+v.Name, "mismatches", s.Mismatches)
			err = k.recordScrub(ctx, t, v, s)
		case s.Running && t.Paused:
			err = calls.Tell(ctx, k.iod, &iodpb.ScrubRequest{Volume: v.Id, Stop: true})
		case s.Running:
			far[v.Name] = s.checkpoint()
		case !t.Paused:
			k.scrubRun(t).resumed = true
			err = calls.Tell(ctx, k.iod, &iodpb.ScrubRequest{Volume: v.Id, From: t.Checkpoint, Rate: scrubRate(t)})
		}
		if err != nil {
			return err
		}
	}
	if len(far) == 0 || k.env.Now() < k.nextRecord {
		return nil
	}
	k.nextRecord = k.env.Now() + CheckpointEvery
	return k.group.NoteProgress(ctx, func(next *recordpb.Group) error {
		for name, at := range far {
			if t := TaskOf(next, name); t != nil {
				t.Checkpoint = max(t.Checkpoint, at)
			}
		}
		return nil
	})
}

// recordScrub that has ended.
func (k *Keeper) recordScrub(ctx context.Context, t *recordpb.Task, v *recordpb.Volume, s Progress) error {
	action := fmt.Sprintf("scrub of %s has ended: %d blocks were wrong", v.Name, s.Mismatches)
	if k.scrubRun(t).resumed {
		action += " since it was resumed"
	}
	if s.undecided > 0 {
		action += fmt.Sprintf(", and %d of them still differ", s.undecided)
	}
	k.reportFindings(v, s, "")
	return k.group.Upkeep(ctx, action, func(next *recordpb.Group) error {
		End(next, v.Name)
		if v := layout.ByID(next, v.Id); v != nil {
			v.Scrubbed = timestamppb.New(k.env.Date())
			k.putOffScrub(v)
		}
		return nil
	})
}

// Set pauses a scrub, lets it go on, or gives it up.
func (k *Keeper) Set(ctx context.Context, x *recordpb.Volume, q *v1.SetTaskRequest) error {
	state, err := k.state(ctx)
	if err != nil {
		return err
	}
	at := ProgressOf(x, state.Volume(x.Id))
	if t := TaskOf(k.group.Config(), x.Name); t != nil {
		k.reportEarly(t, x, at)
	}
	err = k.group.Edit(ctx, "task scrub "+x.Name, func(next *recordpb.Group) error {
		t := TaskOf(next, x.Name)
		switch {
		case t == nil:
		case q.Abort:
			End(next, x.Name)
			k.putOffScrub(layout.ByID(next, x.Id))
		case q.Paused != nil:
			t.Paused = *q.Paused
			if at.Running {
				t.Checkpoint = max(t.Checkpoint, at.checkpoint())
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if q.Abort {
		err = calls.Tell(ctx, k.iod, &iodpb.ScrubRequest{Volume: x.Id, Stop: true})
		return err
	}
	return k.Tend(ctx)
}
