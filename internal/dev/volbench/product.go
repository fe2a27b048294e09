package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"text/tabwriter"
	"time"
)

// The group "product" measures volumes as users get them: made by the command line, with maps, checksums and TLS.

// An entrant serves a volume on an NBD socket.
type entrant struct {
	socket string
	// catchUp waits until its other copy has all, or is nil.
	catchUp func() error
}

// A match is one row of a table: the rate of ours as a multiple of that of theirs.
type match struct {
	what         string
	ours, theirs *entrant
}

var writeJobs = []job{jobs[1], jobs[3], jobs[6], jobs[5]}

// product runs the parts that -jobs chooses, each in a fresh directory.
func product(ctx context.Context, o options) error {
	for _, part := range []struct {
		name string
		run  func(*arena) error
	}{
		{"replicas", (*arena).replicas}, {"bound", (*arena).diskBound},
		{"mirrors", (*arena).mirrors}, {"sizes", (*arena).sizes}, {"neighbours", (*arena).neighbours},
		{"new-space", (*arena).newSpace}, {"written-space", (*arena).writtenSpace},
		{"loops", (*arena).loops}, {"primary", (*arena).primary},
	} {
		if !o.jobs.MatchString(part.name) {
			continue
		}
		dir, err := os.MkdirTemp(o.dir, "")
		if err != nil {
			return err
		}
		a := &arena{ctx: ctx, o: o, dir: dir, out: tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)}
		err = part.run(a)
		a.close()
		if err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
	}
	return nil
}

func (a *arena) replicas() error {
	east := a.pairedSites()
	plain := a.volume(east, "plain", a.o.used())
	async, sync := a.replica(east, "async", "off"), a.replica(east, "sync", "override")
	return a.compare(
		match{"asynchronous × plain volume", async, plain},
		match{"asynchronous × QEMU's background mirror", async, a.qemuMirror("background")},
		match{"synchronous × QEMU's write-blocking mirror", sync, a.qemuMirror("write-blocking")},
	)
}

func (a *arena) mirrors() error {
	s := a.station("one", 2, 4*a.o.size)
	return a.compare(
		match{"mirror × QEMU's quorum", a.volume(s, "two", a.o.used(), "--mirrors", "2"), a.qemuQuorum(a.o.used())},
		match{"checksums × none", a.volume(s, "sums", a.o.used()), a.volume(s, "bare", a.o.used(), "--no-checksums")},
	)
}

// compare fills all volumes, and prints a row for each match.
func (a *arena) compare(matches ...match) error {
	var all []*entrant
	rates := map[*entrant][]float64{}
	for _, m := range matches {
		for _, e := range []*entrant{m.ours, m.theirs} {
			if _, known := rates[e]; !known {
				rates[e] = nil
				all = append(all, e)
				a.writeAll(e, "--rw=write --bs=1M --iodepth=4")
			}
		}
	}
	for _, j := range writeJobs {
		for e, rate := range a.inTurn(a.o, j, all...) {
			rates[all[e]] = append(rates[all[e]], rate)
		}
	}
	if a.err != nil {
		return a.err
	}
	fmt.Fprintln(a.out, "writes\t4 KiB, depth 1\tdepth 32\tflush after each\t1 MiB in order\t")
	for _, m := range matches {
		fmt.Fprint(a.out, m.what, "\t")
		for i, ours := range rates[m.ours] {
			fmt.Fprintf(a.out, "%.2f (%.0f/s)\t", ours/rates[m.theirs][i], ours)
		}
		fmt.Fprintln(a.out)
	}
	return nil
}

// inTurn returns the median rate of each entrant.
func (a *arena) inTurn(o options, j job, all ...*entrant) (medians []float64) {
	rates := make([][]float64, len(all))
	for range o.repeats {
		for i, e := range all {
			var r result
			a.step(func() (err error) {
				r, err = measure(a.ctx, o, j, e.socket, os.Getpid())
				return err
			})
			a.step(e.catchUp)
			rates[i] = append(rates[i], r.rate)
		}
	}
	for _, r := range rates {
		medians = append(medians, middle(r))
	}
	return medians
}

// writeAll writes as many bytes as a volume has, and returns the seconds until both copies have them.
func (a *arena) writeAll(e *entrant, arguments string) float64 {
	return a.timeFio(through(e.socket)+" "+arguments, e.catchUp)
}

func (a *arena) timeFio(arguments string, then func() error) float64 {
	const startUp = "--name=none --ioengine=null --size=4k"
	run := func(arguments string, then func() error) float64 {
		began := time.Now()
		a.step(func() error {
			_, err := fio(a.ctx, arguments)
			return err
		})
		a.step(then)
		return time.Since(began).Seconds()
	}
	job := fmt.Sprintf("--name=all --size=%dM --randrepeat=0 --end_fsync=1 %s", a.o.used(), arguments)
	return run(job, then) - run(startUp, nil)
}

// diskBound compares an asynchronous replica with what its disk allows when both sites share it. Each site writes each
// byte twice: in order to its log, and then to its place.
func (a *arena) diskBound() error {
	const inOrder, atRandom = "--rw=write --bs=1M --iodepth=4", "--rw=randwrite --bs=4k --iodepth=32"
	east := a.pairedSites()
	replica := a.replica(east, "async", "off")
	// fio's own requests to a file are slower than iod's, whose memory lies in huge pages.
	bare := a.volume(east, "bare", a.o.used(), "--no-checksums")
	a.writeAll(bare, inOrder)
	file := a.sparseFile(1)
	for range 2 * replicaLog / a.o.used() { // so that no run allocates space for a log
		a.writeAll(replica, inOrder)
	}
	settle := func() error { // a flush of any file empties the disk's cache, which has what the volumes have got
		return errors.Join(replica.catchUp(), syncFile(file))
	}
	fmt.Fprintln(a.out, "both sites on one disk\tbound MiB/s\treplica MiB/s\t× bound\t")
	for _, arguments := range []string{atRandom, inOrder} {
		var bounds, ours []float64
		for range a.o.repeats {
			bounds = append(bounds, 2*a.writeAll(bare, inOrder)+2*a.writeAll(bare, arguments))
			ours = append(ours, a.timeFio(through(replica.socket)+" "+arguments, settle))
		}
		mib := float64(a.o.used())
		fmt.Fprintf(a.out, "%s\t%.0f\t%.0f\t%.2f\t\n", strings.ReplaceAll(arguments, "--", ""),
			mib/middle(bounds), mib/middle(ours), middle(bounds)/middle(ours))
	}
	return a.err
}

func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// sizes compares random writes over a large mirror with those over 1 GiB. The disks are sparse files, so the large one
// also waits for the file system to find space. QEMU's quorum shows what that costs.
func (a *arena) sizes() error {
	const gib = 1024
	s := a.station("one", 2, 5<<10*gib)
	var ours, theirs []*entrant
	sizes := []int{gib, 256 * gib, 4 << 10 * gib}
	for _, mib := range sizes {
		ours = append(ours, a.volume(s, fmt.Sprint("v", mib), mib, "--mirrors", "2"))
		theirs = append(theirs, a.qemuQuorum(mib))
	}
	fmt.Fprintln(a.out, "a mirror\tGiB\trequests/s\t× 1 GiB\tquorum × its 1 GiB\t× quorum\t")
	for _, j := range writeJobs[:2] {
		var small []float64
		for i, mib := range sizes {
			o := a.o
			o.size = mib
			rates := a.inTurn(o, j, ours[i], theirs[i])
			if i == 0 {
				small = rates
			}
			fmt.Fprintf(a.out, "%s\t%d\t%.0f\t%.2f\t%.2f\t%.2f\t\n", j.what, mib/gib, rates[0],
				rates[0]/small[0], rates[1]/small[1], rates[0]/rates[1])
		}
	}
	return a.err
}
