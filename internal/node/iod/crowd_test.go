//go:build linux

package iod

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// A rewriter writes to one place of a volume over and over, and reads it back.
type rewriter struct {
	disk   int
	rounds atomic.Int64
}

func (w *rewriter) run(ctx context.Context, uri string, offset int64, size int) error {
	conn, err := remote.DialURI(ctx, uri, time.Hour)
	if err != nil {
		return err
	}
	defer conn.Close()
	got := make([]byte, size)
	for ctx.Err() == nil {
		line := fmt.Appendf(nil, "%s at %d, round %d\n", uri, offset, w.rounds.Load())
		want := bytes.Repeat(line, size/len(line)+1)[:size]
		if _, err := conn.WriteAt(want, offset); err != nil {
			return err
		}
		if _, err := conn.ReadAt(got, offset); err != nil {
			return err
		}
		if !bytes.Equal(got, want) {
			return fmt.Errorf("%q is not read back", line)
		}
		w.rounds.Add(1)
	}
	return nil
}

// TestFiftyVolumesWhileDisksHang: only the volumes on a disk that hangs wait, although their requests exceed the memory
// that all clients share. They go on without an error when it returns.
func TestFiftyVolumesWhileDisksHang(t *testing.T) {
	const disks, perDisk, volumeSize = 5, 10, 2 << 20
	b := newBench(t, disks)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	b.ctx = ctx
	var hangs []func(bool)
	for _, disk := range b.disks[:3] {
		dir, hang := testkit.Freezable(t, "64M")
		if out, err := exec.Command("cp", "--sparse=always", disk.Path, dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		disk.Path = filepath.Join(dir, filepath.Base(disk.Path))
		hangs = append(hangs, hang)
	}
	b.run()
	b.open()

	var writers []*rewriter
	var running sync.WaitGroup
	writing, stop := context.WithCancel(ctx)
	hang := func(which ...int) {
		for disk, set := range hangs {
			set(slices.Contains(which, disk))
		}
	}
	defer running.Wait()
	defer stop()
	defer hang()
	for n := range disks * perDisk {
		id, disk := fmt.Appendf(nil, "volume%010d", n), n/perDisk
		extent := &tablepb.Extent{Disk: b.disks[disk].Id, Offset: 8<<20 + int64(n%perDisk)*volumeSize}
		b.load(&tablepb.Table{
			Volume: id, Name: fmt.Sprint("dg/v", n), BlockSize: 512,
			Root: &tablepb.Target{Length: volumeSize, Kind: &tablepb.Target_Extent{Extent: extent}},
		})
		socket := &iodpb.NBDSocket{Path: filepath.Join(b.dir, string(id))}
		do(b, b.Export, &iodpb.ExportRequest{Volume: id, How: &iodpb.ExportRequest_NbdSocket{NbdSocket: socket}})
		for offset, size := range map[int64]int{0: 1<<20 + 1<<19, volumeSize - 4096: 4096} {
			w := &rewriter{disk: disk}
			writers = append(writers, w)
			running.Go(func() {
				if err := w.run(writing, "nbd+unix:///?socket="+socket.Path, offset, size); err != nil {
					t.Errorf("volume %d: %v", n, err)
					cancel()
				}
			})
		}
	}

	for _, hung := range [][]int{{}, {0, 1, 2}, {1}, {0, 2}, {}} {
		hang(hung...)
		before := make([]int64, len(writers))
		for i, w := range writers {
			before[i] = w.rounds.Load()
		}
		// The first of two rounds may have been half done.
		for i, w := range writers {
			b.until(func() bool { return slices.Contains(hung, w.disk) || w.rounds.Load() >= before[i]+2 })
		}
		do(b, b.State, &iodpb.StateRequest{})
		for i, w := range writers {
			if slices.Contains(hung, w.disk) && w.rounds.Load() > before[i]+1 {
				t.Fatalf("disk %d does not hang", w.disk)
			}
		}
	}
}
