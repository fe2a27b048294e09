package snapshot

import (
	"cmp"
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// State describes a volume that has a log. It returns nil for any other.
func (v *Volume) State() *iodpb.SnapshotsState {
	s := v.source
	if s == nil {
		return nil
	}
	state := &iodpb.SnapshotsState{Ready: s.loaded, Error: text(cmp.Or(s.workErr, s.log.stuck))}
	if !s.loaded {
		return state
	}
	state.Idle, state.Logged = s.idle(), v.Logged()
	for _, m := range s.wanted.Moments {
		state.Moments = append(state.Moments, s.momentState(m))
	}
	if f, wanted := &s.fill, s.wanted.Fill; wanted != nil {
		state.Fill = &iodpb.FillState{Id: wanted.Id, Left: v.length(), Total: v.length(), Error: text(f.failure())}
		total := s.header.FillTotal
		if f.planned() {
			state.Fill.Left = min(f.left<<f.plan.shift, total)
			state.Fill.Total = total
			state.Fill.Done = f.left == 0
		}
	}
	if wanted := s.wanted.Rewrite; wanted != nil {
		state.Fill = s.rewrite.state(wanted)
	}
	return state
}

func (s *source) momentState(wanted *tablepb.Moment) *iodpb.MomentState {
	state := &iodpb.MomentState{Id: wanted.Id}
	m := s.moment(wanted.Id)
	add := func(from, to int64) bool { state.Changed += to - from; return true }
	_ = s.volume.changes(wanted.Id, Range{}, 0, s.volume.length(), add) // the map is in memory
	parent, _ := errors.AsType[reason](s.volume.view.intact(nil))
	switch {
	case m == nil && wanted.Name == "" && wanted.Id != s.wanted.Fill.GetId():
		state.Broken = unknown.Error()
	case !wanted.Saved:
	case m == nil || !m.Saved:
		state.Broken = unknown.Error()
	case m.Broken != 0:
		state.Broken = m.Broken.Error()
	case parent != 0:
		state.Broken = "the snapshot that it was taken of is broken: " + parent.Error()
	case s.cache() != nil:
		r, _ := s.cache().rowOf(m)
		state.Saved = int64(r.Saved) * page
		state.Written = int64(r.Written) * page
	}
	switch {
	case m == nil || !m.readable() || len(m.suspect.ranges) == 0:
	case m.suspect.failure == nil:
		state.Doubt = "some of its blocks may be unreadable, and are being checked"
	case errors.Is(m.suspect.failure, block.ErrIO):
		state.Damaged = m.suspect.failure.Error()
	default:
		state.Doubt = m.suspect.failure.Error()
	}
	return state
}

// Logged returns the bytes that only the volume's log has, whose old blocks may yet need room in the cache.
func (v *Volume) Logged() int64 {
	if v.source == nil {
		return 0
	}
	return int64(len(v.source.log.index)) * page
}

// CacheState describes a volume that is a cache. It returns nil for any other.
func (v *Volume) CacheState() *iodpb.CacheState {
	c := v.cache
	if c == nil {
		return nil
	}
	state := &iodpb.CacheState{Ready: c.loaded, Error: text(c.workErr)}
	if c.loaded {
		state.Size = v.length()
		state.Used = c.usedBytes()
		state.Full = c.roomWaiters > 0
		state.Fits = c.fits
	}
	return state
}
