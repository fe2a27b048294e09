package replica

import (
	"cmp"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// keepExamining for members that ask, and tests again what has failed, so that a volume that recovers is seen to.
func (r *replica) keepExamining() {
	asks := func(l *link) bool { return l.examineWanted != l.examined }
	asked := func() bool { return slices.ContainsFunc(r.links, asks) }
	failed := func(v *Volume) bool { return v.test.Err != nil }
	for r.wait(func() bool { return asked() || failed(r.log) || slices.ContainsFunc(r.bound, failed) }) {
		if !r.waitFor(retry, asked) {
			r.examiner.RepeatFailed()
			continue
		}
		l := r.links[slices.IndexFunc(r.links, asks)]
		number := l.examineWanted
		r.examiner.Examine()
		// A log that takes no write could neither accept the role nor refuse it.
		if r.save(nil) {
			l.examined = number
			r.tellCondition()
		}
	}
}

// askToExamine has a member examine itself. The result reports whether its condition has the outcome.
func (l *link) askToExamine() (done func() bool) {
	number := l.replica.random()
	l.send(&replicapb.Frame{Kind: &replicapb.Frame_Examine{Examine: &replicapb.Examine{Number: number}}}, nil)
	return func() bool {
		tellsNone := l.hello != nil && l.hello.Condition == nil
		return tellsNone || l.condition.GetExamined() == number
	}
}

// takeSurvey of the volume manager.
func (r *replica) takeSurvey(s *replicapb.Survey) {
	r.examiner.TakeSurvey(cmp.Or(s, &replicapb.Survey{}))
	r.tellCondition()
}
