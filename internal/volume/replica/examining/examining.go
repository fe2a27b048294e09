// Package examining tests a member's disks before it takes the role, since one that dies while nobody uses it sends no
// news. It also keeps the volume manager's survey of the disk group.
package examining

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/rounds"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/writefailure"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A Test is the last one of a volume.
type Test struct {
	// Err is why it has failed, or nil.
	Err     error
	running bool
}

// A Volume keeps its own test.
type Volume interface {
	parts.Volume
	Test() *Test
	// Served reports whether the replica can use it now.
	Served() bool
}

// Volumes are those of the member.
type Volumes interface {
	// All returns a new list, which ends with the log.
	All() []Volume
	Log() Volume
}

// An Examiner outlasts the failures of the log.
type Examiner struct {
	*parts.Base
	volumes      Volumes
	mender       *mending.Mender
	failedWrite  *writefailure.Tracker
	survey       *replicapb.Survey
	surveyWanted uint64
}

// New returns an examiner without a survey.
func New(b *parts.Base, v Volumes, m *mending.Mender, failedWrite *writefailure.Tracker) *Examiner {
	return &Examiner{Base: b, volumes: v, mender: m, failedWrite: failedWrite}
}

// Survey is the volume manager's last report on the disk group, or nil if none has come.
func (e *Examiner) Survey() *replicapb.Survey { return e.survey }

// SurveyWanted is the number of the last request for a new one.
func (e *Examiner) SurveyWanted() uint64 { return e.surveyWanted }

// TakeSurvey of the volume manager.
func (e *Examiner) TakeSurvey(s *replicapb.Survey) { e.survey = s }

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

// Examine the volumes, and have the volume manager survey the disk group. The results are among the flaws afterwards.
func (e *Examiner) Examine() {
	deadline := e.Loop.Now() + testPatience
	e.surveyWanted++
	wanted := e.surveyWanted
	probed := !e.failedWrite.LogRefuses()
	if !probed {
		e.StartWorker(func() {
			e.failedWrite.ProbeLog()
			probed = true
		})
	}
	checked := false
	e.StartWorker(func() {
		e.checkBacklog(e.Loop.Now() + backlogPatience)
		checked = true
	})
	e.testVolumes(e.volumes.All())
	e.WaitFor(deadline-e.Loop.Now(), func() bool { return probed && checked })
	// Where no manager has ever surveyed, none is there to wait for.
	e.WaitFor(deadline-e.Loop.Now(), func() bool { return e.survey == nil || e.survey.Number >= wanted })
}

// testVolumes reads some blocks of each, and notes which fail.
func (e *Examiner) testVolumes(volumes []Volume) {
	volumes = slices.DeleteFunc(volumes, func(v Volume) bool { return !v.Served() })
	for _, v := range volumes {
		if !v.Test().running {
			v.Test().running = true
			e.StartWorker(func() { e.test(v) })
		}
	}
	testing := func(v Volume) bool { return v.Test().running }
	e.WaitFor(testPatience, func() bool { return !slices.ContainsFunc(volumes, testing) })
	for _, v := range volumes {
		if v.Test().running {
			v.Test().Err = errNoAnswer
		}
	}
}

func (e *Examiner) test(v Volume) {
	buffer := e.Loop.Alloc(testReads * logformat.Page)
	defer e.Loop.Free(buffer)
	size := int64(v.Info().BlockSize)
	last := v.Length()/size - 1
	t := transfer.New(e.Fibers)
	for i := range int64(testReads) {
		offset := last * i / (testReads - 1) * size
		if e.mender.Bad.Has(mending.BlockAt(v, offset/logformat.Page*logformat.Page)) {
			continue // OfBlocks judges it, and it says nothing about the disk
		}
		t.Submit(v.Submit, transfer.Request(block.Read, 0, offset, buffer[i*logformat.Page:][:size]))
	}
	v.Test().Err = t.Drain(0)
	v.Test().running = false
}

// checkBacklog reads the batches that only the log's disk has, until a deadline. A new Primary that met damage there
// would have to give up its role.
func (e *Examiner) checkBacklog(deadline time.Duration) {
	end := e.Written()
	for from := e.Applied().Offset; e.Loop.Now() < deadline && !e.Closing(); {
		batches := e.UncachedBatches(from, end, rounds.Units*e.Unit)
		if len(batches) == 0 {
			return
		}
		from = batches[len(batches)-1].End.Offset
		if err := e.CheckBatches(batches); err != nil {
			e.volumes.Log().Test().Err = err
		}
	}
}

// RepeatFailed tests, so that a volume that recovers is seen to.
func (e *Examiner) RepeatFailed() {
	e.testVolumes(slices.DeleteFunc(e.volumes.All(), func(v Volume) bool { return v.Test().Err == nil }))
}
