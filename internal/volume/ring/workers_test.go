package ring

import (
	"sync"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

type countedJob struct {
	block.Job
	works int
	ended *sync.WaitGroup
}

func (j *countedJob) Completed(*block.Request) { j.ended.Done() }

// offload jobs, and wait for all. Each also does something else.
func offload(t *testing.T, processors, jobs int, also func()) {
	defer func(before int) { Processors = before }(Processors)
	Processors = processors
	l, err := Start(Options{Memory: 2 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var ended sync.WaitGroup
	all := make([]countedJob, jobs)
	ended.Add(jobs)
	_ = l.Do(func() {
		for i := range all {
			j := &all[i]
			j.Owner, j.ended = j, &ended
			j.Work = func() { j.works++; also() }
			l.Offload(&j.Job)
		}
	})
	ended.Wait()
	for i := range all {
		if all[i].works != 1 {
			t.Errorf("job %d was done %d times", i, all[i].works)
		}
	}
}

// R8: no job depends on a worker.
func TestEachJobIsDoneOnce(t *testing.T) {
	for _, processors := range []int{1, 2, 32} {
		offload(t, processors, 2000, func() {})
	}
}

// Each of these jobs ends only when all have begun.
func TestJobsRunSideBySide(t *testing.T) {
	var begun sync.WaitGroup
	begun.Add(3)
	offload(t, 4, 3, func() {
		begun.Done()
		begun.Wait()
	})
}
