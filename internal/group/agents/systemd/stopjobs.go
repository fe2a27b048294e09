package systemd

import (
	"context"
	"slices"
	"time"

	"github.com/godbus/dbus/v5"
)

// At a shutdown, the stop job of a unit waits for the cluster's own end (order.go), and the cluster waits for that job.
// So the cluster frees the job from its order when the unit's turn has come. A freed job waits for nothing at all, so
// the cluster keeps the order that systemd would keep at a switch.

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
		if free { // this merges into the job that is there
			_ = b.manager(ctx, "StopUnit", queue[i].Unit, "ignore-dependencies") // else the next call does it
		}
	}
}

// stopsWith returns a unit and all that systemd stops with it, but for the cluster's own.
func (b *systemBus) stopsWith(ctx context.Context, unit, own string) []string {
	all := []string{unit}
	for i := 0; i < len(all); i++ {
		var path dbus.ObjectPath
		if b.manager(ctx, "LoadUnit", all[i]).Store(&path) != nil {
			continue
		}
		properties, _ := b.properties(ctx, path, systemdUnit) // without the bus, nothing is freed either
		s := unitState{unit: properties}
		for _, name := range s.related("RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo") {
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
