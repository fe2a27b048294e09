package replica

import (
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/writefailure"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

var errUnwritable = errors.New("can't be written")

// retryWrites repeats a step for as long as a volume refuses its writes and goesOn holds. Meanwhile the member reports
// the error.
func (r *replica) retryWrites(goesOn func() bool, step func() error) error {
	err := step()
	if !errors.Is(err, errUnwritable) {
		return err
	}
	if r.applyError == "" {
		r.announce("replica.failed", "%v", err)
	}
	defer func() { r.applyError = "" }()
	for pause := retry; errors.Is(err, errUnwritable); pause = writefailure.LongerPause(pause) {
		r.applyError = err.Error()
		r.waitFor(pause, func() bool { return !goesOn() })
		if !r.wait(func() bool { return r.applyPauses == 0 || !goesOn() }) || !goesOn() {
			return errStopped
		}
		err = step()
	}
	return err
}

// cannotWrite reports whether the member says that its log or its volumes take no writes.
func (l *link) cannotWrite() bool {
	return slices.ContainsFunc(l.condition.GetFlaws(), func(f *replicapb.Flaw) bool {
		return f.Kind == replicapb.Flaw_KIND_LOG_FAILED || f.Kind == replicapb.Flaw_KIND_VOLUME_FAILED ||
			f.Kind == replicapb.Flaw_KIND_NO_ROOM
	})
}

// watchProgress notes since when a member that can't write has taken nothing of what it lacks.
func (l *link) watchProgress() {
	r := l.replica
	switch {
	case !r.primary() || !l.cannotWrite() || l.acked >= r.Head().Offset:
		l.stalledSince = 0
	case l.stalledSince == 0 || l.acked > l.stalledAt && l.streaming():
		l.stalledSince = r.Loop.Now()
	}
	l.stalledAt = l.acked
}

// disabled reports whether the member answers, but has been unable to write for its time-out. It counts as away.
func (l *link) disabled() bool {
	return l.stalledSince > 0 && l.replica.Loop.Now()-l.stalledSince > l.timeout()
}
