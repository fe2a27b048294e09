package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// A pathBench is a disk whose two paths are loop devices on one file.
type pathBench struct {
	block.Request
	loop    *ring.Loop
	disk    *multipath.Disk
	devices []string
	// bare is the second path without the layer above it.
	bare  block.Device
	began time.Time
	took  chan time.Duration
}

// pathFailover measures the write that meets a dead path, beside writes to the bare device.
func pathFailover(ctx context.Context, o options) (err error) {
	if os.Geteuid() != 0 {
		fmt.Println("\npaths: left out, because loop devices need root")
		return nil
	}
	image, id := filepath.Join(o.dir, "paths.img"), ondisk.ID{1}
	if err := writeDiskImage(image, id); err != nil {
		return err
	}
	b := &pathBench{took: make(chan time.Duration, 1)}
	for range 2 {
		out, err := exec.CommandContext(ctx, "losetup", "--find", "--show", "--direct-io=on", image).Output()
		if err != nil {
			return fmt.Errorf("losetup: %w", err)
		}
		device := strings.TrimSpace(string(out))
		defer func() { _ = exec.Command("losetup", "--detach", device).Run() }()
		b.devices = append(b.devices, device)
	}
	if b.loop, err = ring.Start(ring.Options{Spin: o.spin}); err != nil {
		return err
	}
	if err := b.open(ctx, id); err != nil {
		return err
	}
	defer func() {
		closed := make(chan struct{})
		if b.loop.Do(func() { b.disk.Close(func() { close(closed) }) }) == nil {
			<-closed
		}
		b.loop.Close()
	}()
	var times [3][]time.Duration
	for range 20 * o.repeats {
		if err := b.round(ctx, &times); err != nil {
			return err
		}
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\npaths: a 4 KiB write\tmedian\tlongest\tmedian to bare")
	for i, name := range []string{"bare device", "two paths", "failover"} {
		slices.Sort(times[i])
		middle, bare := times[i][len(times[i])/2], times[0][len(times[0])/2]
		fmt.Fprintf(w, "%s\t%d µs\t%d µs\t%.2f\n",
			name, middle.Microseconds(), slices.Max(times[i]).Microseconds(), float64(middle)/float64(bare))
	}
	return w.Flush()
}

func writeDiskImage(path string, id ondisk.ID) error {
	const size = 2 * ondisk.MinPrivate
	layout, err := ondisk.Plan(size, 0)
	if err != nil {
		return err
	}
	header := &recordpb.DiskHeader{Sequence: 1, Size: size, BlockSize: 512, Regions: layout.Regions()}
	writes, err := (&ondisk.Header{Disk: id, DiskHeader: header}).Writes()
	content := make([]byte, size)
	for _, w := range writes {
		copy(content[w.Address:], w.Data)
	}
	return errors.Join(err, os.WriteFile(path, content, 0o600))
}

func (b *pathBench) open(ctx context.Context, id ondisk.ID) error {
	var settings multipath.Settings
	open := map[string]multipath.Device{}
	for rank, device := range b.devices {
		d, err := b.loop.Open(ctx, device, ring.DiskOptions{})
		if err != nil {
			return err
		}
		open[device], b.bare = d, d
		settings.Paths = append(settings.Paths, multipath.Path{Device: device, Rank: uint32(rank)})
	}
	config := multipath.Config{Loop: b.loop, ID: id, Open: func(device string, done func(multipath.Device, error)) {
		go func() {
			d, err := b.loop.Open(ctx, device, ring.DiskOptions{})
			_ = b.loop.Do(func() { done(d, err) })
		}()
	}}
	ready := make(chan error, 1)
	err := b.loop.Call(func() {
		b.Op, b.Offset, b.Length, b.Data, b.Owner = block.Write, ondisk.MinPrivate, 4096, b.loop.Alloc(4096), b
		b.disk = multipath.New(config, settings, open, func(err error) { ready <- err })
	})
	if err != nil {
		return err
	}
	return <-ready
}

// round waits for both paths, writes over them, and cuts the one in use.
func (b *pathBench) round(ctx context.Context, times *[3][]time.Duration) error {
	err := b.limit(0)
	for down := true; down && err == nil; time.Sleep(time.Millisecond) {
		err = errors.Join(ctx.Err(), b.loop.Call(func() {
			b.disk.Retry(b.devices[0])
			down = slices.ContainsFunc(b.disk.Status(), func(s multipath.Status) bool { return !s.State.Works() })
		}))
	}
	write := func(row int, d block.Device) {
		if err == nil {
			err = b.loop.Do(func() { b.began = time.Now(); d.Submit(&b.Request) })
		}
		if err == nil {
			times[row] = append(times[row], <-b.took)
			err = b.Err
		}
	}
	for range 50 {
		write(0, b.bare)
		write(1, b.disk)
	}
	err = errors.Join(err, b.limit(512))
	write(2, b.disk)
	return err
}

// limit the size of the first path; 0: not at all.
func (b *pathBench) limit(size uint64) error {
	f, err := os.Open(b.devices[0])
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlLoopSetStatus64(int(f.Fd()), &unix.LoopInfo64{Sizelimit: size})
}

// Completed implements [block.Owner].
func (b *pathBench) Completed(*block.Request) { b.took <- time.Since(b.began) }
