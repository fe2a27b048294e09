package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// writer of a whole volume.
type writer struct {
	block.Request
	v    *target.Volume
	end  int64
	done chan error
}

func (w *writer) next() {
	w.Op, w.Length, w.Owner = block.Write, int64(len(w.Data)), w
	w.v.Submit(&w.Request)
}

// Completed implements [block.Owner].
func (w *writer) Completed(*block.Request) {
	if w.Offset += w.Length; w.Err != nil || w.Offset == w.end {
		w.done <- w.Err
		return
	}
	w.next()
}

// copiedFirst numbers the files of the mirror that is copied. They serve no other group, and no second run: the maps
// would know of copies that the first table does not, and the mirror would fail that plex.
const copiedFirst = 100

// copies measures how fast a mirror gets a new copy, and is scrubbed, beside a plain copy between the same files.
func copies(ctx context.Context, o options) error {
	var paths []string
	for i := range 2 {
		paths = append(paths, filepath.Join(o.dir, fmt.Sprintf("mirror-%d.img", copiedFirst+i)))
		if err := os.RemoveAll(paths[i]); err != nil {
			return err
		}
		if err := fill(ctx, paths[i], o.size); err != nil {
			return err
		}
	}
	loop, err := ring.Start(ring.Options{Spin: o.spin})
	if err != nil {
		return err
	}
	with := mirrorOptions{first: copiedFirst, maps: true, sums: true, region: usual}
	v, err := mirror(ctx, loop, o, with)
	if err != nil {
		return err
	}
	// until something is so of the mirror: nobody is told of all that is measured here.
	until := func(ok func(target.MirrorState) bool) error {
		for done := false; !done; time.Sleep(time.Millisecond) {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := loop.Call(func() { done = ok(v.State().Mirrors[0]) }); err != nil {
				return err
			}
		}
		return nil
	}
	alike := func(s target.MirrorState) bool { return s.Recovering == 0 && s.Plexes[1].Missing == 0 }
	generation := uint64(1)
	resync := func() error {
		generation += 2
		if err := load(loop, v, mirrorTable(o, with, generation-1, tablepb.PlexState_PLEX_STATE_NEW)); err != nil {
			return err
		}
		return until(alike)
	}
	settle := func() error { // it is complete, and may say so
		for {
			err := load(loop, v, mirrorTable(o, with, generation, tablepb.PlexState_PLEX_STATE_ACTIVE))
			if err == nil || ctx.Err() != nil {
				return err
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	scrub := func() error {
		if err := loop.Call(func() { err = v.Scrub(false, 0) }); err != nil {
			return err
		}
		return until(func(s target.MirrorState) bool { return !s.Scrub.Running })
	}
	plain := func() error { return plainCopy(ctx, paths[0], paths[1]+".copy") }
	if err := fill(ctx, paths[1]+".copy", o.size); err != nil {
		return err
	}
	// What nobody has written is neither copied nor scrubbed.
	w := &writer{v: v, end: int64(o.used()) << 20, done: make(chan error, 1)}
	if err := loop.Call(func() { w.Data = loop.Alloc(1 << 20); w.next() }); err != nil {
		return err
	}
	if err := <-w.done; err != nil {
		return err
	}
	if err := until(alike); err != nil {
		return err
	}
	works := []struct {
		name string
		do   func() error
		then func() error
	}{{"plain copy (qemu-img, 8 requests)", plain, nil}, {"new mirror", resync, settle}, {"scrub", scrub, nil}}
	rates := make([][]float64, len(works))
	for range o.repeats {
		for i, w := range works {
			began := time.Now()
			if err := w.do(); err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			rates[i] = append(rates[i], float64(o.used())/time.Since(began).Seconds())
			if w.then != nil {
				if err := w.then(); err != nil {
					return fmt.Errorf("%s: %w", w.name, err)
				}
			}
		}
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "copies\tMiB/s\t× plain copy\t")
	for i, w := range works {
		slices.Sort(rates[i])
		slices.Sort(rates[0])
		fmt.Fprintf(table, "%s\t%.0f\t%.2f\t\n", w.name, rates[i][len(rates[i])/2], rates[i][len(rates[i])/2]/rates[0][len(rates[0])/2])
	}
	return table.Flush()
}

// plainCopy of a file, past the page cache and with 8 requests at a time.
func plainCopy(ctx context.Context, from, to string) error {
	out, err := exec.CommandContext(ctx, "qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", "-t", "none",
		"-T", "none", "-m", "8", "-W", "-S", "0", from, to).CombinedOutput()
	if err != nil {
		return fmt.Errorf("qemu-img: %w: %s", err, out)
	}
	return nil
}
