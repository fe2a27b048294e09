package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// A mover has a volume with checksums on three files, and moves it by the tables that vold would make.
type mover struct {
	ctx    context.Context
	loop   *ring.Loop
	volume *target.Volume
	group  *recordpb.Group
	ready  chan bool
}

func randomID() []byte { return []byte(rand.Text()[:16]) }

func newMover(ctx context.Context, o options, paths []string) (_ *mover, err error) {
	m := &mover{ctx: ctx, group: &recordpb.Group{Name: "bench"}, ready: make(chan bool, 1)}
	if m.loop, err = ring.Start(ring.Options{Spin: o.spin}); err != nil {
		return nil, err
	}
	disks := map[target.ID]block.Device{}
	for _, path := range paths {
		d := &recordpb.Disk{
			Name: path, Id: randomID(), BlockSize: 4096,
			PublicOffset: ondisk.MinPrivate, PublicLength: int64(o.size)<<20 - ondisk.MinPrivate,
		}
		if disks[target.ID(d.Id)], err = m.loop.Open(ctx, path, ring.DiskOptions{}); err != nil {
			return nil, err
		}
		m.group.Disks = append(m.group.Disks, d)
	}
	v, err := layout.Create(m.group, layout.Spec{Name: "v", Length: int64(o.used()-16) << 20}, randomID)
	if err != nil {
		return nil, err
	}
	m.group.Volumes = append(m.group.Volumes, v)
	w := &writer{end: v.Length, done: make(chan error, 1)}
	err = m.loop.Call(func() {
		disk := func(id target.ID) block.Device { return disks[id] }
		m.volume = target.New(target.Config{Loop: m.loop, Disk: disk, Event: m.event})
		w.v, w.Data = m.volume, m.loop.Alloc(1<<20)
		_, _ = rand.Read(w.Data)
		w.next()
	})
	if err := errors.Join(err, m.load(false)); err != nil {
		return nil, err
	}
	return m, <-w.done
}

func (m *mover) event(e target.Event) {
	switch e.(type) {
	case target.PlexReady, target.RelayoutReady:
		select {
		case m.ready <- true:
		default:
		}
	}
}

// load the volume's table, and perhaps wait for the copy that it asks for.
func (m *mover) load(wait bool) error {
	m.group.Generation++
	table, err := layout.Table(m.group, m.group.Volumes[0])
	if err == nil {
		err = load(m.loop, m.volume, table)
	}
	if err != nil || !wait {
		return err
	}
	select {
	case <-m.ready:
		return nil
	case <-m.ctx.Done():
		return m.ctx.Err()
	}
}

func (m *mover) relayout(to string) error {
	v, err := layout.Relayout(m.group, m.group.Volumes[0], &recordpb.Rules{Layout: to}, 0, randomID)
	if err != nil {
		return err
	}
	for m.group.Volumes[0] = v; v.Relayout != nil; layout.Advance(v) {
		if err := m.load(true); err != nil {
			return err
		}
	}
	return m.load(false)
}

func (m *mover) evacuate() error {
	var wish layout.Evacuation
	for _, d := range m.group.Disks {
		if layout.UsesDisk(m.group.Volumes[0], d.Id) {
			wish.From, wish.Volumes = append(wish.From, d.Name), []string{"v"}
		}
	}
	g, moves, err := wish.Plan(m.group, func([]byte) bool { return true })
	if err != nil {
		return err
	}
	m.group, moves[0].To.Begun = g, g.Generation
	if err := m.load(true); err != nil {
		return err
	}
	moves[0].To.State = recordpb.PlexState_PLEX_STATE_ACTIVE
	layout.Settle(g)
	return m.load(false)
}

// application reads and writes random blocks, 70 to 30, one at a time and without a pause.
type application struct {
	block.Request
	volume   *target.Volume
	requests int
	stop     bool
	done     chan error
}

// Completed implements [block.Owner].
func (a *application) Completed(*block.Request) {
	if a.stop || a.Err != nil {
		a.done <- a.Err
		return
	}
	a.Op, a.Offset, a.Length, a.Owner = block.Read, mathrand.Int64N(a.volume.Info().Size)&^4095, 4096, a
	if a.requests++; mathrand.IntN(10) < 3 {
		a.Op = block.Write
	}
	a.volume.Submit(&a.Request)
}

// measure some work: its seconds, and the application's mean latency in µs if it is used meanwhile.
func (m *mover) measure(work func() error, used bool) (seconds, latency float64, err error) {
	a, began := &application{volume: m.volume, stop: !used, done: make(chan error, 1)}, time.Now()
	if err := m.loop.Call(func() { a.Data = m.loop.Alloc(4096); a.Completed(nil) }); err != nil {
		return 0, 0, err
	}
	if err := errors.Join(work(), m.loop.Call(func() { a.stop = true })); err != nil {
		return 0, 0, err
	}
	err, seconds = <-a.done, time.Since(began).Seconds()
	return seconds, seconds * 1e6 / float64(max(a.requests, 1)), err
}

// moves measures relayout and evacuation beside a plain copy: alone, and while an application uses the volume.
func moves(ctx context.Context, o options) error {
	var paths []string
	for i := range 5 {
		paths = append(paths, filepath.Join(o.dir, fmt.Sprintf("move-%d.img", i)))
		defer os.Remove(paths[i])
		if err := fill(ctx, paths[i], o.size); err != nil {
			return err
		}
	}
	m, err := newMover(ctx, o, paths[:3])
	if err != nil {
		return err
	}
	mib := float64(m.group.Volumes[0].Length >> 20)
	works := []struct {
		name                 string
		mib                  float64
		do                   func() error
		alone, used, latency []float64
	}{
		{name: "no copy", do: func() error { time.Sleep(time.Second); return nil }},
		{name: "plain copy (qemu-img)", mib: float64(o.size), do: func() error {
			return plainCopy(ctx, paths[3], paths[4])
		}},
		{name: "relayout concat to stripe", mib: mib, do: func() error { return m.relayout(layout.Stripe) }},
		{name: "relayout stripe to concat", mib: mib, do: func() error { return m.relayout(layout.Concat) }},
		{name: "evacuation", mib: mib, do: m.evacuate},
	}
	for round := range 2 * o.repeats {
		for i := range works {
			w, used := &works[i], round%2 == 1
			time.Sleep(2 * time.Second) // the disk may still be busy with the last copy
			switch seconds, latency, err := m.measure(w.do, used); {
			case err != nil:
				return fmt.Errorf("%s: %w", w.name, err)
			case used:
				w.used, w.latency = append(w.used, w.mib/seconds), append(w.latency, latency)
			default:
				w.alone = append(w.alone, w.mib/seconds)
			}
		}
	}
	beside := func(x, base []float64) string {
		slices.Sort(x)
		slices.Sort(base)
		return fmt.Sprintf("%.0f\t%.2f", x[len(x)/2], x[len(x)/2]/base[len(base)/2])
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "moves\tMiB/s\t× plain copy\tin use: MiB/s\t× plain copy\tlatency µs\t× no copy\t")
	for _, w := range works {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t\n", w.name,
			beside(w.alone, works[1].alone), beside(w.used, works[1].used), beside(w.latency, works[0].latency))
	}
	return table.Flush()
}
