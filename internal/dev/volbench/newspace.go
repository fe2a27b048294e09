package main

import (
	"fmt"
	"time"
)

// newSpace compares level 3 with level 2 on a disk that has to write its zeroes: the time for a new volume, and the
// rate of first writes.
func (a *arena) newSpace() error {
	const huge = 4 << 20 // MiB
	o := a.o
	o.size *= 8 // most random writes of a run are the first in their chunk
	two, three := a.slowStation(2, 2*o.size), a.slowStation(3, 2*huge)
	seconds := func(s station, name string, mib int) (*entrant, float64) {
		began := time.Now()
		e := a.volume(s, name, mib)
		return e, time.Since(began).Seconds()
	}
	zeroed, slow := seconds(two, "v", o.used())
	_, quick := seconds(three, "huge", huge)
	fmt.Fprintf(a.out, "a new volume\tlevel 2, %d MiB: %.2f s\tlevel 3, 4 TiB: %.2f s\t\n", o.used(), slow, quick)

	fmt.Fprintln(a.out, "first writes\tlevel 3 × level 2\t")
	once := o
	once.repeats = 1
	for _, j := range writeJobs {
		var ratios []float64
		for n := range o.repeats {
			fresh, _ := seconds(three, fmt.Sprint(j.name, n), o.used())
			rates := a.inTurn(once, j, fresh, zeroed)
			ratios = append(ratios, rates[0]/rates[1])
		}
		fmt.Fprintf(a.out, "%s\t%.2f\t\n", j.what, middle(ratios))
	}
	return a.err
}

// writtenSpace compares later writes. These go to files, since nbdkit's cache would favour level 2.
func (a *arena) writtenSpace() error {
	two, three := a.station("two", 1, 2*a.o.size), a.station("three", 1, 2*a.o.size)
	a.order(three, "dg", "upgrade", "data", "--level", "3")
	return a.compare(match{"level 3 × level 2", a.volume(three, "v", a.o.used()), a.volume(two, "v", a.o.used())})
}

// slowStation has one disk that can't zero by itself.
func (a *arena) slowStation(level, mib int) station {
	file := a.sparseFile(mib)
	socket := file + ".nbd"
	a.serve(socket, "nbdkit", "-f", "-U", socket, "--filter=nozero", "file", file, "zeromode=emulate",
		"fastzeromode=slow")
	s := a.volumed(fmt.Sprint("level", level))
	a.order(s, "dg", "create", "data", "--level", fmt.Sprint(level), "--init", "nbd+unix:///?socket="+socket)
	return s
}
