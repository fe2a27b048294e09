package replica

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A disk that dies while nobody uses it sends no news. So a member tests its volumes before it takes the role.
const (
	// testReads are spread over a volume, which may lie on several disks.
	testReads = 16
	// testPatience is how long a volume gets for them, and the volume manager for its survey.
	testPatience = 2 * time.Second
	// backlogPatience is how long a member reads what its volumes have yet to get. A takeover should take a second.
	backlogPatience = 750 * time.Millisecond
)

var errNoAnswer = errors.New("its disk does not answer")

// examine the volumes, and have the volume manager survey the disk group. The results are among the flaws afterwards.
func (r *replica) examine() {
	deadline := r.Loop.Now() + testPatience
	r.surveyWanted++
	wanted := r.surveyWanted
	probed := !r.logRefuses()
	if !probed {
		r.startWorker(func() {
			r.probeLog()
			probed = true
		})
	}
	checked := false
	r.startWorker(func() {
		r.checkBacklog(r.Loop.Now() + backlogPatience)
		checked = true
	})
	r.testVolumes(r.allVolumes())
	r.waitFor(deadline-r.Loop.Now(), func() bool { return probed && checked })
	// Where no manager has ever surveyed, none is there to wait for.
	r.waitFor(deadline-r.Loop.Now(), func() bool { return r.survey == nil || r.survey.Number >= wanted })
}

func (r *replica) allVolumes() []*Volume { return append(slices.Clone(r.bound), r.log) }

// testVolumes reads some blocks of each, and notes which fail.
func (r *replica) testVolumes(volumes []*Volume) {
	volumes = slices.DeleteFunc(volumes, func(v *Volume) bool { return v != r.log && r.volume(v.number()) != v })
	for _, v := range volumes {
		if !v.testing {
			v.testing = true
			r.startWorker(func() { r.test(v) })
		}
	}
	testing := func(v *Volume) bool { return v.testing }
	r.waitFor(testPatience, func() bool { return !slices.ContainsFunc(volumes, testing) })
	for _, v := range volumes {
		if v.testing {
			v.failedTest = errNoAnswer
		}
	}
}

func (r *replica) test(v *Volume) {
	buffer := r.Loop.Alloc(testReads * page)
	defer r.Loop.Free(buffer)
	size := int64(v.body.Info().BlockSize)
	last := v.length()/size - 1
	t := transfer{host: r.Host}
	for i := range int64(testReads) {
		offset := last * i / (testReads - 1) * size
		if _, known := r.bad[blockAddress{v.number(), offset / page * page}]; known {
			continue // blockFlaws judges it, and it says nothing about the disk
		}
		t.submit(v.below, request(block.Read, 0, offset, buffer[i*page:][:size]))
	}
	v.failedTest = t.drain(0)
	v.testing = false
}

// keepExamining for members that ask, and tests again what has failed, so that a volume that recovers is seen to.
func (r *replica) keepExamining() {
	asks := func(l *link) bool { return l.examineWanted != l.examined }
	asked := func() bool { return slices.ContainsFunc(r.links, asks) }
	failed := func(v *Volume) bool { return v.failedTest != nil }
	for r.wait(func() bool { return asked() || failed(r.log) || slices.ContainsFunc(r.bound, failed) }) {
		if !r.waitFor(retry, asked) {
			r.testVolumes(slices.DeleteFunc(r.allVolumes(), func(v *Volume) bool { return !failed(v) }))
			continue
		}
		l := r.links[slices.IndexFunc(r.links, asks)]
		number := l.examineWanted
		r.examine()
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
	r.survey = cmp.Or(s, &replicapb.Survey{})
	r.tellCondition()
}
