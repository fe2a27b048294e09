package main

import "fmt"

// primary compares the processor time that an asynchronous replica costs its Primary with that of a plain volume in the
// same iod. The time of the client and of the Secondary does not count, but that of applying the log does.
func (a *arena) primary() error {
	east := a.pairedSites()
	plain, async := a.volume(east, "plain", a.o.used()), a.replica(east, "async", "off")
	for range 2 * replicaLog / a.o.used() { // so that no run allocates space for a log
		a.writeAll(async, "--rw=write --bs=1M --iodepth=4")
	}
	a.writeAll(plain, "--rw=write --bs=1M --iodepth=4")
	fmt.Fprintln(a.out, "iod's processor time for each write\tplain µs\tPrimary µs\t×\t")
	for _, j := range writeJobs {
		var plains, primaries []float64
		for range a.o.repeats {
			plains = append(plains, a.timeOfIod(east, j, plain))
			primaries = append(primaries, a.timeOfIod(east, j, async))
		}
		x, y := middle(plains), middle(primaries)
		fmt.Fprintf(a.out, "%s\t%.1f\t%.1f\t%.2f\t\n", j.what, x, y, y/x)
	}
	return a.err
}

// timeOfIod for each request of a job, in microseconds, until both copies have all.
func (a *arena) timeOfIod(s station, j job, e *entrant) float64 {
	var r result
	before := cpuOf(s.iod())
	a.step(func() (err error) {
		r, err = measure(a.ctx, a.o, j, e.socket, s.iod())
		return err
	})
	a.step(e.catchUp)
	return (cpuOf(s.iod()) - before) / (r.rate * a.o.seconds)
}
