//go:build linux

package iod

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// hanging is the path of a disk that never answers, until release.
func hanging(t *testing.T) (path string, release func()) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a file system that hangs needs root")
	}
	m, err := fuse.Mount()
	if err != nil {
		t.Fatal(err)
	}
	released := false
	release = func() {
		if !released {
			released = true
			_ = m.Close() // nobody is left who could answer
		}
	}
	t.Cleanup(release)
	return fmt.Sprintf("/proc/self/fd/%d/disk", m.Root), release
}

// TestHangingDisk is nobody's but its own users' business.
func TestHangingDisk(t *testing.T) {
	b := newBench(t, 2)
	b.run()
	path, release := hanging(t)
	asked := make(chan *iodpb.DiskState, 1)
	go func() {
		r, err := b.OpenDisks(b.ctx, connect.NewRequest(&iodpb.OpenDisksRequest{Disks: []*iodpb.Disk{{Id: b.disks[1].Id, Path: path}}}))
		if err != nil {
			t.Error(err)
			asked <- nil
			return
		}
		asked <- r.Msg.Disks[0]
	}()
	b.until(func() bool { // it is on its way
		stacks, _ := filepath.Glob("/proc/self/task/*/wchan")
		for _, s := range stacks {
			if where, _ := os.ReadFile(s); strings.Contains(string(where), "fuse") || strings.Contains(string(where), "request_wait_answer") {
				return true
			}
		}
		return false
	})
	begun := time.Now()
	b.disks = b.disks[:1]
	b.open()
	b.load(b.table(1, 0, 16<<20))
	b.io(b.export(), "write -P 0x61 0 1M")
	do(b, b.Remove, &iodpb.RemoveRequest{Volumes: [][]byte{volumeID}})
	do(b, b.CloseDisks, &iodpb.CloseDisksRequest{Ids: [][]byte{b.disks[0].Id}})
	if took := time.Since(begun); took > datapath.DiskPatience/2 {
		t.Errorf("beside a disk that hangs, others took %v", took)
	}
	release()
	if s := <-asked; s.GetError() == "" {
		t.Errorf("the disk that hangs: %v", s)
	}
}

func (b *bench) until(so func() bool) {
	b.t.Helper()
	for ; !so(); time.Sleep(time.Millisecond) {
		if b.ctx.Err() != nil {
			testkit.TimedOut(b.t, "waited in vain")
		}
	}
}

// TestDiskIsBack: a disk that was away is another device. A volume that has no other copy goes on with it, and nobody holds the old one any longer.
func TestDiskIsBack(t *testing.T) {
	b := newBench(t, 1)
	b.run()
	b.open()
	b.load(b.table(1, 0, 16<<20))
	b.io(b.export(), "write -P 0x61 0 1M", "flush")
	path := b.disks[0].Path
	old, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	copy(data[8<<20:], strings.Repeat("b", 1<<20))
	if err := errors.Join(os.WriteFile(path+".new", data, 0o600), os.Rename(path+".new", path)); err != nil {
		t.Fatal(err)
	}
	if unix.Flock(int(old.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil {
		t.Error("the old disk is free although a volume uses it")
	}
	b.open()
	b.io(b.export(), "read -P 0x62 0 1M")
	b.until(func() bool { return unix.Flock(int(old.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil })
}

// TestPrepareWaitsForNobody: a volume that is being detached hangs because a plex has failed, and only the next table can end that.
func TestPrepareWaitsForNobody(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	b := newBench(t, 2)
	b.run()
	b.open()
	b.load(b.table(1, 0, 16<<20))
	link := filepath.Join(b.dir, "dev", "dg", "data")
	do(b, b.Export, &iodpb.ExportRequest{Volume: volumeID, How: &iodpb.ExportRequest_BlockDevice{BlockDevice: &iodpb.BlockDevice{Link: link}}})
	// Something in the cache that the detach has to write, and nobody answers.
	f, err := os.OpenFile(link, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	do(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{b.table(2, 0, 16<<20)}, HoldLimit: 60_000})
	if _, err := f.Write(make([]byte, 1<<20)); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := b.Unexport(b.ctx, connect.NewRequest(&iodpb.UnexportRequest{Volume: volumeID, Name: link}))
		ended <- err
	}()
	b.until(func() bool { return do(b, b.State, &iodpb.StateRequest{}).Volumes[0].Counters.InFlight > 0 })
	other := b.table(1, 1, 16<<20)
	other.Volume, other.Name = []byte("other 0123456789"), "dg/other"
	b.load(other)
	b.load(b.table(3, 0, 16<<20))
	// Had the tables waited for the detach, it would have given up on its write before it found that we use the device.
	err = <-ended
	if connect.CodeOf(err) != connect.CodeFailedPrecondition || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("the detach did not outlast the tables: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}
