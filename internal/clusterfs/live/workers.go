package live

import "sync/atomic"

// maxIdle is how many goroutines wait for more work.
const maxIdle = 8

var (
	jobs = make(chan func())
	idle atomic.Int32
)

// Spawn is the go statement for requests. It reuses goroutines, since a new one spends much of its life in growing
// its stack.
func Spawn(job func()) {
	select {
	case jobs <- job:
	default:
		go work(job)
	}
}

func work(job func()) {
	for job(); idle.Add(1) <= maxIdle; job() {
		job = <-jobs
		idle.Add(-1)
	}
	idle.Add(-1)
}
