package systemd

import (
	"context"
	"slices"
	"time"

	"github.com/godbus/dbus/v5"
)

// At a shutdown, the stop job of a unit waits for the cluster's own end (order.go), and the cluster waits for that job.
// So the cluster frees the job from its order when the unit's turn has come. A freed job waits for nothing, and
// nothing waits for it. So the cluster keeps the order that systemd would keep at a switch.

// deadlockCheck is how often a stop job that has not ended is looked at.
const deadlockCheck = 100 * time.Millisecond

// queuedJob is how systemd lists a job.
type queuedJob struct {
	Number            uint32
	Unit, Type, State string
	Path, UnitPath    dbus.ObjectPath
}

// awaitedJobs are the jobs that a job waits for. One that runs or has ended waits for none.
func (b *systemBus) awaitedJobs(ctx context.Context, job dbus.ObjectPath) (jobs []queuedJob) {
	conn, err := b.connection(ctx)
	if err == nil {
		_ = conn.Object(systemdName, job).CallWithContext(ctx, systemdName+".Job.GetBefore", 0).Store(&jobs)
	}
	return jobs
}

// noteStop counts a stop that this process waits for, until done.
func (b *systemBus) noteStop(unit string) (done func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopping = append(b.stopping, unit)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		i := slices.Index(b.stopping, unit)
		b.stopping = slices.Delete(b.stopping, i, i+1)
	}
}

// freeStop lets a stop job go on that could only run after this process has ended. It first frees the jobs of the units
// that stop with that one, so it has to be called until the job has ended.
func (b *systemBus) freeStop(ctx context.Context, unit string, job dbus.ObjectPath) {
	own := b.ownService(ctx)
	first := queuedJob{Unit: unit, Path: job}
	if unit == own || !b.leadsTo(ctx, first, own) {
		return
	}
	going := b.stopsWith(ctx, unit, own)
	b.mu.Lock()
	stopping := slices.Clone(b.stopping)
	b.mu.Unlock()
	for queue, i := []queuedJob{first}, 0; i < len(queue); i++ {
		awaited := b.awaitedJobs(ctx, queue[i].Path)
		free := len(awaited) > 0
		for _, other := range awaited {
			goes := slices.Contains(going, other.Unit)
			if goes && !slices.Contains(queue, other) {
				queue = append(queue, other)
			}
			if goes || slices.Contains(stopping, other.Unit) || !b.leadsTo(ctx, other, own) {
				free = false
			}
		}
		if free && !b.followsFreedStop(ctx, queue[i].Unit, awaited) { // this merges into the job that is there
			_ = b.manager(ctx, "StopUnit", queue[i].Unit, "ignore-dependencies") // else the next call does it
		}
	}
}

// followsFreedStop says whether a unit is ordered to stop after one whose stop job systemd no longer counts as awaited.
func (b *systemBus) followsFreedStop(ctx context.Context, unit string, awaited []queuedJob) bool {
	var jobs []queuedJob
	if b.manager(ctx, "ListJobs").Store(&jobs) != nil {
		return true // the next call asks again
	}
	earlier := b.related(ctx, unit, "Before")
	return slices.ContainsFunc(jobs, func(job queuedJob) bool {
		isAwaited := slices.ContainsFunc(awaited, func(other queuedJob) bool { return other.Number == job.Number })
		return job.Type == "stop" && !isAwaited && slices.Contains(earlier, job.Unit)
	})
}

// related returns the units that some of a unit's properties name. Without the bus, nothing is freed either.
func (b *systemBus) related(ctx context.Context, unit string, relations ...string) []string {
	var path dbus.ObjectPath
	if b.manager(ctx, "LoadUnit", unit).Store(&path) != nil {
		return nil
	}
	properties, _ := b.properties(ctx, path, systemdUnit)
	return unitState{unit: properties}.related(relations...)
}

// stopsWith returns a unit and all that systemd stops with it, but for the cluster's own.
func (b *systemBus) stopsWith(ctx context.Context, unit, own string) []string {
	all := []string{unit}
	for i := 0; i < len(all); i++ {
		with := b.related(ctx, all[i], "RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo")
		for _, name := range with {
			if name != own && !slices.Contains(all, name) {
				all = append(all, name)
			}
		}
	}
	return all
}

// leadsTo says whether a job is that of a unit, or waits for it, directly or not.
func (b *systemBus) leadsTo(ctx context.Context, job queuedJob, unit string) bool {
	seen := map[uint32]bool{}
	for queue := []queuedJob{job}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		if next.Unit == unit {
			return true
		}
		if !seen[next.Number] {
			seen[next.Number] = true
			queue = append(queue, b.awaitedJobs(ctx, next.Path)...)
		}
	}
	return false
}
