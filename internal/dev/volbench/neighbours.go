package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

// neighbourJobs are what a database asks of its volume.
var neighbourJobs = []job{jobs[0], jobs[6]}

// neighbours compares the 99th percentile of a volume with its value beside a neighbour on the same disk. QEMU's
// servers for two files on that disk show what happens without a queue of their own.
func (a *arena) neighbours() error {
	s := a.station("one", 1, 4*a.o.size)
	pairs := []struct {
		name                string
		database, neighbour *entrant
	}{
		{"holdfast", a.volume(s, "database", a.o.used()), a.volume(s, "neighbour", a.o.used())},
		{"qemu-nbd", a.qemuFile(a.o.used()), a.qemuFile(a.o.used())},
	}
	fmt.Fprintln(a.out, "beside 1 MiB writes at depth 32\tserver\tp99 alone µs\tbeside\t×\tneighbour MiB/s\t")
	for _, p := range pairs {
		a.writeAll(p.database, "--rw=write --bs=1M --iodepth=4")
		a.writeAll(p.neighbour, "--rw=write --bs=1M --iodepth=4")
	}
	for _, j := range neighbourJobs {
		for _, p := range pairs {
			var alone, beside, rates []float64
			for range a.o.repeats {
				alone = append(alone, a.p99(j, p.database))
				rates = append(rates, a.whileWriting(p.neighbour, func() {
					beside = append(beside, a.p99(j, p.database))
				}))
			}
			fmt.Fprintf(a.out, "%s\t%s\t%.0f\t%.0f\t%.1f\t%.0f\t\n", j.what, p.name, middle(alone), middle(beside),
				middle(beside)/middle(alone), middle(rates))
		}
	}
	return a.err
}

// p99 of a job in microseconds. Its first moments do not count: a neighbour's backlog is at the disk already.
func (a *arena) p99(j job, e *entrant) float64 {
	j.arguments += " --ramp_time=200ms"
	var r result
	a.step(func() (err error) {
		r, err = measure(a.ctx, a.o, j, e.socket, os.Getpid())
		return err
	})
	return r.p99
}

// whileWriting to a volume at full speed, it does something shorter. It returns the writer's MiB/s.
func (a *arena) whileWriting(e *entrant, do func()) float64 {
	const lead = 300 * time.Millisecond
	longer := a.o
	longer.seconds += 4 * lead.Seconds()
	ctx, cancel := context.WithCancel(a.ctx)
	defer cancel()
	var r result
	ended := make(chan error)
	go func() {
		var err error
		r, err = measure(ctx, longer, job{name: "bulk", arguments: "--rw=write --bs=1M --iodepth=32"}, e.socket, 0)
		ended <- err
	}()
	time.Sleep(lead)
	do()
	err := <-ended
	a.step(func() error { return err })
	return r.rate
}

func (a *arena) qemuFile(mib int) *entrant {
	file := a.sparseFile(mib)
	e := &entrant{socket: file + ".nbd"}
	a.serve(e.socket, "qemu-nbd", "-f", "raw", "--cache=none", "--aio=native", "-t", "-e", "8", "-k", e.socket, file)
	return e
}
