//go:build linux

package iod

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// lease of the node, as guard leaves it.
func (b *bench) lease(over uint64) {
	b.t.Helper()
	page := make([]byte, guardclient.LeaseSize)
	copy(page, guardclient.LeaseMagic)
	binary.LittleEndian.PutUint64(page[guardclient.OverOffset:], over)
	f, err := os.OpenFile(filepath.Join(b.dir, guardclient.LeaseName), os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = f.WriteAt(page, 0) // iod has it in memory
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

// TestEndOfLease: I8. Nobody asks iod for it, and whoever waits for a volume of the cluster gets an error: from a
// living iod that waits for a decision, and from the one after a killed one. A lease of 0 alone, as after a detach,
// ends nothing.
func TestEndOfLease(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	for name, killed := range map[string]bool{"held": false, "killed": true} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 1)
			b.disks[0].Epoch, b.disks[0].Importer = 1, make([]byte, 16)
			b.lease(0)
			end := b.keep()
			t.Cleanup(func() { end(nil) })
			b.wait()
			b.serve(1)
			link := filepath.Join(b.dir, "dev", "dg", "data")
			do(b, b.Export, &iodpb.ExportRequest{Volume: volumeID,
				How: &iodpb.ExportRequest_BlockDevice{BlockDevice: &iodpb.BlockDevice{Link: link}}})
			fd, err := unix.Open(link, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(fd)
			raw := make([]byte, 8192)
			page := raw[-uintptr(unsafe.Pointer(&raw[0]))&4095:][:4096]
			if _, err := unix.Pwrite(fd, page, 0); err != nil {
				t.Fatalf("before the end: %v", err)
			}
			if killed {
				if err := unix.Kill(supervise.Holder(filepath.Join(b.dir, keeper.IodLockName)),
					unix.SIGKILL); err != nil {
					t.Fatal(err)
				}
			} else {
				do(b, b.Prepare,
					&iodpb.PrepareRequest{Tables: []*tablepb.Table{b.table(2, 0, 32<<20)}, HoldLimit: 60_000})
			}
			ended := make(chan error, 1)
			go func() { _, err := unix.Pwrite(fd, page, 0); ended <- err }()
			if killed {
				b.until(func() bool {
					r, err := b.State(b.ctx, connect.NewRequest(&iodpb.StateRequest{}))
					return err == nil && len(r.Msg.Left) == 1
				})
			} else {
				b.until(func() bool { return do(b, b.State, &iodpb.StateRequest{}).Volumes[0].Counters.InFlight > 0 })
			}
			select {
			case err := <-ended:
				t.Fatalf("a write has not waited: %v", err)
			default:
			}
			b.lease(1)
			select {
			case err := <-ended:
				if !errors.Is(err, unix.EIO) {
					t.Errorf("the write ended with %v", err)
				}
			case <-b.ctx.Done():
				t.Fatal("the write waits for ever")
			}
			b.until(func() bool {
				s := do(b, b.State, &iodpb.StateRequest{})
				return len(s.Volumes)+len(s.Left) == 0
			})
			if killed {
				return
			}
			watch, err := b.Watch(b.ctx, connect.NewRequest(&iodpb.WatchRequest{}))
			if err != nil {
				t.Fatal(err)
			}
			defer watch.Close()
			b.lease(0)
			for watch.Receive() {
			}
			if connect.CodeOf(watch.Err()) != connect.CodeResourceExhausted {
				t.Errorf("vold is not asked to begin anew: %v", watch.Err())
			}
		})
	}
}
