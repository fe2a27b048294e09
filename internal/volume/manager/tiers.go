package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// The mover takes data between tiers, and off the disks that volumes vacate. layout decides what moves. The records
// have each shifting, so that the mover keeps only pauses and complaints in memory: V3.

const (
	// tierLookMost is the longest pause between two looks at the heat of a pool.
	tierLookMost = time.Minute
	// shiftRetryMost bounds the pause after a shifting has failed. It doubles from lookEvery.
	shiftRetryMost = time.Hour
	// complainEvery is how often one pool or volume may cause an event.
	complainEvery = 24 * time.Hour
)

// tierWork is what the mover of a group remembers.
type tierWork struct {
	// nextLook at each pool, by its key.
	nextLook map[string]time.Duration
	// failures by the identities of volumes.
	failures map[string]shiftFailure
	// quietUntil is when there may be another event, by subject.
	quietUntil map[string]time.Duration
}

// A shiftFailure is why a volume's last shifting has failed, or could not begin.
type shiftFailure struct {
	why          string
	pause, until time.Duration
}

func newTierWork() tierWork {
	return tierWork{
		nextLook: map[string]time.Duration{}, failures: map[string]shiftFailure{},
		quietUntil: map[string]time.Duration{},
	}
}

func poolKey(p layout.Pool) string { return fmt.Sprint(p.Set, p.Name) }

func vacating(v *recordpb.Volume) bool { return len(v.Vacates) > 0 }

// keepTiering is the mover's fiber.
func (g *group) keepTiering() {
	for g.life.Err() == nil {
		c, wakeups := g.Config(), g.tendWakeups
		changed := func() bool { return g.Config().Generation != c.Generation }
		if len(c.Shiftings)+len(layout.Pools(c)) == 0 && !slices.ContainsFunc(c.Volumes, vacating) {
			g.m.Until(g.life, changed)
			continue
		}
		if err := g.tendTiers(g.life); g.life.Err() == nil {
			_ = g.m.warnOnce(err, "moves between tiers wait", "group", c.Name)
		}
		g.m.Sleep(g.life, retryFirst)
		g.m.Within(g.life, time.Second, func() bool { return changed() || g.tendWakeups != wakeups })
	}
}

func (g *group) tendTiers(ctx context.Context) error {
	var faults []error
	var finished [][]byte
	for _, s := range g.Config().Shiftings {
		faults = append(faults, g.advanceShifting(ctx, s.Volume))
		if layout.ShiftingOf(g.Config(), s.Volume) == nil {
			finished = append(finished, s.Volume)
		}
	}
	for _, id := range finished { // first, or another pool would take the room that this one has made
		if v := volumeByID(g.Config(), id); v != nil {
			pool := layout.PoolOf(g.Config(), v)
			delete(g.tiers.nextLook, poolKey(pool))
			faults = append(faults, g.tendPool(ctx, pool))
		}
	}
	for _, v := range g.Config().Volumes {
		if vacating(v) {
			faults = append(faults, g.tendVacating(ctx, v))
		}
	}
	for _, pool := range layout.Pools(g.Config()) {
		faults = append(faults, g.tendPool(ctx, pool))
	}
	return errors.Join(faults...)
}

// advanceShifting of a volume by one phase if iod is ready for that, or drop it.
func (g *group) advanceShifting(ctx context.Context, volume []byte) error {
	defer g.m.Lock(&g.change)()
	state, err := g.m.iod.state(ctx)
	c := g.Config()
	s, v := layout.ShiftingOf(c, volume), volumeByID(c, volume)
	if err != nil || s == nil {
		return err
	}
	step := layout.DropShifting
	if v != nil && !layout.Void(c, s) && s.Phase != layout.Switched && g.wantsShifting(c, v, s) {
		live := volumeState(state, volume)
		decided, err := layout.Table(c, v)
		switch progress := live.GetShifting(); {
		case err != nil || live == nil || !sameTable(live.Table, decided):
			return err
		case noSpace(progress.GetError()):
			g.failShifting(v, progress.Error+"; the disk is full: "+fullAdvice+", or move less data there")
			g.m.Go(func() { g.reclaimAbandoned(s) }) // it waits for this change
		case progress.GetError() != "":
			g.failShifting(v, progress.Error+"; check the disks, and run holdfast volume scrub "+c.Name+"/"+v.Name)
		case !progress.GetReady():
			return nil
		default:
			step = layout.AdvanceShifting
		}
	}
	if s.Phase == layout.Switched {
		delete(g.tiers.failures, string(volume))
		g.tendWakeups++ // a disk may be empty now
	}
	return g.amend(ctx, cause{"vold", progress}, state, func(next *recordpb.Group) { step(next, volume) })
}

// reclaimAbandoned gives back the new places of a dropped shifting. They would keep a thin pool full for all volumes.
func (g *group) reclaimAbandoned(s *recordpb.Shifting) {
	var places []*recordpb.Subdisk
	for _, x := range s.Shifts {
		places = append(places, x.To)
	}
	g.awaitChange()
	if r, err := g.reclaim(g.life, places); err != nil || len(r.Skipped) > 0 {
		g.m.Log.Warn("not all space of a failed move was given back; holdfast dg reclaim does that",
			"group", g.Config().Name, "disks", r.Skipped, "error", err)
	}
}

// wantsShifting reports whether a shifting may go on as it began.
func (g *group) wantsShifting(c *recordpb.Group, v *recordpb.Volume, s *recordpb.Shifting) bool {
	if vacating(v) {
		return g.runs(v) && !v.CopyPaused && s.Rate == v.CopyRate
	}
	return g.runs(v) && whyNotNow(layout.PoolOf(c, v).Policy, g.m.Date()) == ""
}

// whyNotNow says why a policy moves nothing at some time; "": it may.
func whyNotNow(p *recordpb.TierPolicy, now time.Time) string {
	switch {
	case p == nil:
		return "there is no policy"
	case p.Paused:
		return "the policy is paused"
	case !inWindow(p, now):
		return fmt.Sprintf("data moves only from %s to %s (%s)", clock(p.WindowStart), clock(p.WindowEnd),
			now.Format("MST"))
	}
	return ""
}

func (g *group) failShifting(v *recordpb.Volume, why string) {
	f := g.tiers.failures[string(v.Id)]
	f.why = fmt.Sprintf("a move of volume %s was put off, and its data stays where it is: %s", v.Name, why)
	f.pause = min(max(2*f.pause, lookEvery), shiftRetryMost)
	f.until = g.m.Now() + f.pause
	g.tiers.failures[string(v.Id)] = f
	g.complain(string(v.Id), f.why)
}

// complain with an event, but not again and again.
func (g *group) complain(subject, text string) {
	if g.m.Now() >= g.tiers.quietUntil[subject] {
		g.tiers.quietUntil[subject] = g.m.Now() + complainEvery
		g.m.announce("volume.tier-blocked", "group %s: %s", g.Config().Name, text)
	}
}

// busyShifting reports whether a volume has a shifting, or rests after a failed one.
func (g *group) busyShifting(c *recordpb.Group, v *recordpb.Volume) bool {
	return layout.ShiftingOf(c, v.Id) != nil || g.m.Now() < g.tiers.failures[string(v.Id)].until
}

func (g *group) takesShifts(disk []byte) bool {
	d := diskByID(g.Config(), disk)
	return d != nil && g.isHealthy(d) && !g.disk(disk).failed
}

func (g *group) tendVacating(ctx context.Context, was *recordpb.Volume) error {
	if c := g.Config(); g.busyShifting(c, was) || was.CopyPaused || !g.runs(was) || c.Transfer != nil {
		return nil
	}
	return g.upkeep(ctx, progress, func(next *recordpb.Group) error {
		v := volumeByID(next, was.Id)
		if v == nil || !vacating(v) || v.Stopped || next.Transfer != nil {
			return nil
		}
		shifts, err := layout.Vacate(next, v, g.takesShifts)
		if err != nil {
			g.failShifting(v, err.Error()+"; holdfast volume move --to moves whole copies instead")
		}
		g.addShifting(next, v, shifts, v.CopyRate)
		return nil
	})
}

// tendPool begins the next shifting of a pool, if one is due.
func (g *group) tendPool(ctx context.Context, pool layout.Pool) error {
	busy := func(v *recordpb.Volume) bool { return layout.ShiftingOf(g.Config(), v.Id) != nil }
	if pool.Policy == nil || g.m.Now() < g.tiers.nextLook[poolKey(pool)] || slices.ContainsFunc(pool.Volumes, busy) {
		return nil
	}
	g.tiers.nextLook[poolKey(pool)] = g.m.Now() + min(halfLifeOf(pool.Policy)/4, tierLookMost)
	heat, err := g.heatOf(ctx, pool) // also outside of the window: iod ages the counts when it is asked
	if err != nil || whyNotNow(pool.Policy, g.m.Date()) != "" {
		return err
	}
	tiering := func(c *recordpb.Group) (t layout.Tiering) {
		for _, now := range layout.Pools(c) {
			if poolKey(now) == poolKey(pool) {
				t.Pool = now
			}
		}
		t.Group, t.Heat, t.Usable = c, heat, g.takesShifts
		return t
	}
	plan := tiering(g.Config()).Plan()
	if problems := slices.Concat(plan.Impossible, plan.Obstacles); len(problems) > 0 {
		g.complain(poolKey(pool), "the tier policy of "+pool.Name+" is not met: "+strings.Join(problems, "; "))
	}
	if len(plan.Moves) == 0 || g.busyShifting(g.Config(), plan.Moves[0].Volume.Volume) {
		return nil
	}
	return g.edit(ctx, cause{"vold", progress}, false, func(next *recordpb.Group) error {
		if t := tiering(next); whyNotNow(t.Policy, g.m.Date()) == "" {
			v, shifts := t.Next()
			g.addShifting(next, v, shifts, t.Policy.Rate)
		}
		return nil
	})
}

func (g *group) addShifting(next *recordpb.Group, v *recordpb.Volume, shifts []*recordpb.Shift, rate int64) {
	if len(shifts) == 0 || v.Stopped {
		return
	}
	next.Shiftings = append(next.Shiftings, &recordpb.Shifting{
		Volume: v.Id, Import: next.Import, Generation: next.Generation + 1, Phase: layout.Copying, Shifts: shifts,
		Rate: rate, Started: timestamppb.New(g.m.Date()),
	})
}

func halfLifeOf(p *recordpb.TierPolicy) time.Duration {
	return cmp.Or(time.Duration(p.GetHalfLife())*time.Second, usualHalfLife)
}

// heatOf those volumes of a pool that iod serves, by their names.
func (g *group) heatOf(ctx context.Context, pool layout.Pool) (map[string]layout.Heat, error) {
	all := map[string]layout.Heat{}
	seconds := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	for _, v := range pool.Volumes {
		q := &iodpb.HeatRequest{Volume: v.Id, HalfLife: int64(halfLifeOf(pool.Policy).Seconds())}
		h, err := ask[*iodpb.HeatResponse](ctx, g.m.iod, q)
		switch {
		case err == nil:
			all[v.Name] = layout.Heat{
				Region: h.Region, Accesses: h.Accesses, Watched: seconds(h.Watched), Span: seconds(h.Span),
			}
		case KindOf(err) != NotFound && KindOf(err) != Refused:
			return nil, err
		}
	}
	return all, nil
}
