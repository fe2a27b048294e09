// Package tiering decides when data moves between tiers, and off the disks that volumes vacate. Package layout decides
// what moves. The records have each shifting, so a [Mover] keeps only pauses and complaints in memory: the manager's
// rule V3. Its caller calls Tend about once a second while there is a policy, a shifting or a vacating volume.
package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// UsualHalfLife lets the load of a day decide what moves in the night.
	UsualHalfLife = 12 * time.Hour
	// tierLookMost is the longest pause between two looks at the heat of a pool.
	tierLookMost = time.Minute
	// shiftRetryMost bounds the pause after a shifting has failed. It doubles from shiftRetryFirst.
	shiftRetryMost  = time.Hour
	shiftRetryFirst = 5 * time.Second
	// complainEvery is how often one pool or volume may cause an event.
	complainEvery = 24 * time.Hour
)

// A Group is an imported disk group.
type Group interface {
	Config() *recordpb.Group
	// Runs reports whether iod should serve a volume, and can.
	Runs(v *recordpb.Volume) bool
	// TakesShifts reports whether data may move to a disk.
	TakesShifts(disk []byte) bool
	// Heat of those volumes of a pool that iod serves, by their names.
	Heat(ctx context.Context, pool layout.Pool) (map[string]layout.Heat, error)
	// Edit the records. Upkeep first tries f on a copy, and waits for no other change if f does nothing.
	Edit(ctx context.Context, f func(next *recordpb.Group) error) error
	Upkeep(ctx context.Context, f func(next *recordpb.Group) error) error
	// Advance the shifting of a volume by one phase if iod is ready for that, or drop it.
	Advance(ctx context.Context, volume []byte) error
	// Blocked tells people why data does not move.
	Blocked(why string)
}

// A Mover begins the shiftings of one group.
type Mover struct {
	env   session.Env
	group Group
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

// New returns a mover that remembers nothing.
func New(env session.Env, g Group) *Mover {
	return &Mover{
		env: env, group: g,
		nextLook: map[string]time.Duration{}, failures: map[string]shiftFailure{},
		quietUntil: map[string]time.Duration{},
	}
}

// PolicyChanged has the mover look at a pool at once, and complain of it anew.
func (m *Mover) PolicyChanged(pool layout.Pool) {
	delete(m.nextLook, poolKey(pool))
	delete(m.quietUntil, poolKey(pool))
}

func poolKey(p layout.Pool) string { return fmt.Sprint(p.Set, p.Name) }

// Vacating reports whether a volume is leaving some disks.
func Vacating(v *recordpb.Volume) bool { return len(v.Vacates) > 0 }

// Tend advances the shiftings, and begins those that are due.
func (m *Mover) Tend(ctx context.Context) error {
	var faults []error
	var finished [][]byte
	for _, s := range m.group.Config().Shiftings {
		faults = append(faults, m.group.Advance(ctx, s.Volume))
		if layout.ShiftingOf(m.group.Config(), s.Volume) == nil {
			finished = append(finished, s.Volume)
		}
	}
	for _, id := range finished { // first, or another pool would take the room that this one has made
		if v := layout.ByID(m.group.Config(), id); v != nil {
			pool := layout.PoolOf(m.group.Config(), v)
			delete(m.nextLook, poolKey(pool))
			faults = append(faults, m.tendPool(ctx, pool))
		}
	}
	for _, v := range m.group.Config().Volumes {
		if Vacating(v) {
			faults = append(faults, m.tendVacating(ctx, v))
		}
	}
	for _, pool := range layout.Pools(m.group.Config()) {
		faults = append(faults, m.tendPool(ctx, pool))
	}
	return errors.Join(faults...)
}

// Wants reports whether a shifting may go on as it began.
func (m *Mover) Wants(c *recordpb.Group, v *recordpb.Volume, s *recordpb.Shifting) bool {
	if Vacating(v) {
		return m.group.Runs(v) && !v.CopyPaused && s.Rate == v.CopyRate
	}
	return m.group.Runs(v) && WhyNotNow(layout.PoolOf(c, v).Policy, m.env.Date()) == ""
}

// WhyNotNow says why a policy moves nothing at some time; "": it may.
func WhyNotNow(p *recordpb.TierPolicy, now time.Time) string {
	switch {
	case p == nil:
		return "there is no policy"
	case p.Paused:
		return "the policy is paused"
	case !inWindow(p, now):
		return fmt.Sprintf("data moves only from %02d:%02d to %02d:%02d (%s)",
			p.WindowStart/60, p.WindowStart%60, p.WindowEnd/60, p.WindowEnd%60, now.Format("MST"))
	}
	return ""
}

// Succeeded forgets the failures of a volume.
func (m *Mover) Succeeded(volume []byte) { delete(m.failures, string(volume)) }

// Failure says why a volume's last shifting has failed, or is empty. It lasts while the volume rests after more than
// one: the first failure may pass.
func (m *Mover) Failure(volume []byte) (why string, lasts bool) {
	f := m.failures[string(volume)]
	return f.why, f.pause > shiftRetryFirst && m.env.Now() < f.until
}

// Failed puts off the next shifting of a volume.
func (m *Mover) Failed(v *recordpb.Volume, why string) {
	f := m.failures[string(v.Id)]
	f.why = fmt.Sprintf("a move of volume %s was put off, and its data stays where it is: %s", v.Name, why)
	f.pause = min(max(2*f.pause, shiftRetryFirst), shiftRetryMost)
	f.until = m.env.Now() + f.pause
	m.failures[string(v.Id)] = f
	m.complain(string(v.Id), f.why)
}

// complain with an event, but not again and again.
func (m *Mover) complain(subject, text string) {
	if m.env.Now() >= m.quietUntil[subject] {
		m.quietUntil[subject] = m.env.Now() + complainEvery
		m.group.Blocked(text)
	}
}

// busyShifting reports whether a volume has a shifting, or rests after a failed one.
func (m *Mover) busyShifting(c *recordpb.Group, v *recordpb.Volume) bool {
	return layout.ShiftingOf(c, v.Id) != nil || m.env.Now() < m.failures[string(v.Id)].until
}

func (m *Mover) tendVacating(ctx context.Context, was *recordpb.Volume) error {
	if c := m.group.Config(); m.busyShifting(c, was) || was.CopyPaused || !m.group.Runs(was) || c.Transfer != nil {
		return nil
	}
	return m.group.Upkeep(ctx, func(next *recordpb.Group) error {
		v := layout.ByID(next, was.Id)
		if v == nil || !Vacating(v) || v.Stopped || next.Transfer != nil {
			return nil
		}
		shifts, err := layout.Vacate(next, v, m.group.TakesShifts)
		if err != nil {
			m.Failed(v, err.Error()+"; holdfast volume move --to moves whole copies instead")
		}
		m.addShifting(next, v, shifts, v.CopyRate)
		return nil
	})
}

// tendPool begins the next shifting of a pool, if one is due.
func (m *Mover) tendPool(ctx context.Context, pool layout.Pool) error {
	busy := func(v *recordpb.Volume) bool { return layout.ShiftingOf(m.group.Config(), v.Id) != nil }
	if pool.Policy == nil || m.env.Now() < m.nextLook[poolKey(pool)] || slices.ContainsFunc(pool.Volumes, busy) {
		return nil
	}
	m.nextLook[poolKey(pool)] = m.env.Now() + min(HalfLifeOf(pool.Policy)/4, tierLookMost)
	heat, err := m.group.Heat(ctx, pool) // also outside of the window: iod ages the counts when it is asked
	if err != nil || WhyNotNow(pool.Policy, m.env.Date()) != "" {
		return err
	}
	tiering := func(c *recordpb.Group) (t layout.Tiering) {
		for _, now := range layout.Pools(c) {
			if poolKey(now) == poolKey(pool) {
				t.Pool = now
			}
		}
		t.Group, t.Heat, t.Usable = c, heat, m.group.TakesShifts
		return t
	}
	plan := tiering(m.group.Config()).Plan()
	if problems := slices.Concat(plan.Impossible, plan.Obstacles); len(problems) > 0 {
		m.complain(poolKey(pool), "the tier policy of "+pool.Name+" is not met: "+strings.Join(problems, "; "))
	}
	if len(plan.Moves) == 0 || m.busyShifting(m.group.Config(), plan.Moves[0].Volume.Volume) {
		return nil
	}
	return m.group.Edit(ctx, func(next *recordpb.Group) error {
		if t := tiering(next); WhyNotNow(t.Policy, m.env.Date()) == "" {
			v, shifts := t.Next()
			m.addShifting(next, v, shifts, t.Policy.Rate)
		}
		return nil
	})
}

func (m *Mover) addShifting(next *recordpb.Group, v *recordpb.Volume, shifts []*recordpb.Shift, rate int64) {
	if len(shifts) == 0 || v.Stopped {
		return
	}
	next.Shiftings = append(next.Shiftings, &recordpb.Shifting{
		Volume: v.Id, Import: next.Import, Generation: next.Generation + 1, Phase: layout.Copying, Shifts: shifts,
		Rate: rate, Started: timestamppb.New(m.env.Date()),
	})
}

// HalfLifeOf a policy, which may be nil.
func HalfLifeOf(p *recordpb.TierPolicy) time.Duration {
	return cmp.Or(time.Duration(p.GetHalfLife())*time.Second, UsualHalfLife)
}

func inWindow(p *recordpb.TierPolicy, now time.Time) bool {
	minute := uint32(60*now.Hour() + now.Minute())
	if p.WindowStart < p.WindowEnd {
		return p.WindowStart <= minute && minute < p.WindowEnd
	}
	return minute >= p.WindowStart || minute < p.WindowEnd
}
