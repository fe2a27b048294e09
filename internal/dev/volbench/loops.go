package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

var pumpJobs = []pumpJob{
	{"4 KiB reads", false, 4 << 10, 64},
	{"4 KiB writes", true, 4 << 10, 64},
	{"1 MiB reads", false, 1 << 20, 2},
	{"1 MiB writes", true, 1 << 20, 2},
}

// A node has two disk groups, each with a mirror.
type node struct {
	station
	volumes []*entrant
}

// loops compares an iod that may use all processors with one that has one loop and no workers.
func (a *arena) loops() error {
	all, one := a.node("all"), a.node("one", "env", "GOMAXPROCS=1")
	fmt.Fprintln(a.out, "mirrors with checksums\tbusy\tone loop/s\tall/s\t×\tiod µs, one loop\tall\tclient µs\t")
	for _, busy := range []int{2, 1} {
		for _, j := range pumpJobs {
			var ours, theirs, clients []result
			for range a.o.repeats {
				r, _ := a.pumpInto(one, j, busy)
				theirs = append(theirs, r)
				r, client := a.pumpInto(all, j, busy)
				ours, clients = append(ours, r), append(clients, client)
			}
			x, y := median(theirs, rateOf), median(ours, rateOf)
			fmt.Fprintf(a.out, "%s\t%d\t%.0f\t%.0f\t%.2f\t%.1f\t%.1f\t%.1f\t\n", j.what, busy, x, y, y/x,
				median(theirs, cpuPer), median(ours, cpuPer), median(clients, cpuPer))
		}
	}
	return a.err
}

func (a *arena) node(name string, launcher ...string) node {
	n := node{station: a.volumed(name, launcher...)}
	for _, group := range []string{"a", "b"} {
		a.order(n.station, "dg", "create", group, "--init", a.sparseFile(2*a.o.size), a.sparseFile(2*a.o.size))
		a.order(n.station, "volume", "create", group+"/v", "--size", fmt.Sprint(a.o.used(), "M"), "--mirrors", "2")
		e := &entrant{socket: filepath.Join(n.run, "nbd", group, "v")}
		a.writeAll(e, "--rw=write --bs=1M --iodepth=4")
		n.volumes = append(n.volumes, e)
	}
	return n
}

func (s station) iod() int { return supervise.Holder(filepath.Join(s.run, keeper.IodLockName)) }

// pumpInto so many volumes at once. It returns the figures of iod, and those of the clients.
func (a *arena) pumpInto(n node, j pumpJob, volumes int) (iod, clients result) {
	a.step(func() error {
		var pumps []*pump
		for _, e := range n.volumes[:volumes] {
			p, err := newPump(e.socket, j, a.o.used()<<20)
			if err != nil {
				return err
			}
			defer p.close()
			pumps = append(pumps, p)
		}
		answered, faults := make([]int, volumes), make([]error, volumes)
		began, iodBefore, ownBefore := time.Now(), cpuOf(n.iod()), cpuOf(os.Getpid())
		end := began.Add(time.Duration(a.o.seconds * float64(time.Second)))
		var running sync.WaitGroup
		for i, p := range pumps {
			running.Go(func() { answered[i], faults[i] = p.run(end) })
		}
		running.Wait()
		total := 0.0
		for _, count := range answered {
			total += float64(count)
		}
		iod = result{rate: total / time.Since(began).Seconds(), cpu: (cpuOf(n.iod()) - iodBefore) / total}
		clients = result{cpu: (cpuOf(os.Getpid()) - ownBefore) / total}
		return errors.Join(faults...)
	})
	return iod, clients
}
