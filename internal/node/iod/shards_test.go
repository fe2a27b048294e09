//go:build linux

package iod

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

func idOf(n byte) []byte { return bytes.Repeat([]byte{n}, 16) }

// openFor a group, and return why that has failed.
func (b *bench) openFor(group byte, disk int) string {
	b.t.Helper()
	b.disks[disk].Group = idOf(group)
	return do(b, b.OpenDisks, &iodpb.OpenDisksRequest{Disks: b.disks[disk : disk+1]}).Disks[0].Error
}

// serveIn a group a volume on one disk, and return its address.
func (b *bench) serveIn(group byte, disk int, volume byte) string {
	b.t.Helper()
	if why := b.openFor(group, disk); why != "" {
		b.t.Fatal(why)
	}
	table := b.table(1, disk, 4<<20)
	table.Volume = idOf(volume)
	do(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{table}, Group: idOf(group), HoldLimit: 60_000})
	do(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{table.Volume}})
	socket := &iodpb.NBDSocket{Path: filepath.Join(b.dir, string('a'+rune(volume)))}
	do(b, b.Export, &iodpb.ExportRequest{Volume: table.Volume, How: &iodpb.ExportRequest_NbdSocket{NbdSocket: socket}})
	return "nbd+unix:///?socket=" + socket.Path
}

func (b *bench) wantLoops(want ...string) {
	b.t.Helper()
	var got []string
	for _, loop := range do(b, b.State, &iodpb.StateRequest{}).Loops {
		volumes := ""
		for _, id := range loop.Volumes {
			volumes += string('0' + rune(id[0]))
		}
		got = append(got, volumes)
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("the loops have the volumes %q, want %q", got, want)
	}
}

func TestGroupsGetLoops(t *testing.T) {
	b := newBench(t, 4)
	b.run()
	first := b.serveIn(1, 0, 1)
	b.serveIn(1, 1, 2)
	b.wantLoops("12")
	second := b.serveIn(2, 2, 3)
	b.serveIn(3, 3, 4)
	b.wantLoops("124", "3")

	b.io(first, "write -P 1 0 1M")
	b.io(second, "write -P 2 0 1M", "read -P 2 0 1M")
	b.io(first, "read -P 1 0 1M")
	if len(do(b, b.Trace, &iodpb.TraceRequest{Volume: idOf(3)}).Records) == 0 {
		t.Error("the volume of the second loop has no trace")
	}
	if size := do(b, b.Measure, &iodpb.MeasureRequest{Disk: b.disks[2].Id}).Size; size != diskSize {
		t.Errorf("the disk of the second loop has %d bytes", size)
	}
	do(b, b.Revoke, &iodpb.RevokeRequest{Disks: [][]byte{b.disks[0].Id, b.disks[2].Id}})
	b.wantLoops("24", "")
}

// A disk and its volume go to another group, as with holdfast dg move.
func TestDiskMovesToItsGroup(t *testing.T) {
	b := newBench(t, 2)
	b.run()
	b.io(b.serveIn(1, 0, 1), "write -P 7 0 1M")
	b.serveIn(2, 1, 2)

	if why := b.openFor(2, 0); !strings.Contains(why, "is still used by volume") {
		t.Errorf("a disk that is in use: %q", why)
	}
	table := b.table(2, 0, 4<<20)
	table.Volume = idOf(1)
	fails(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{table}, Group: idOf(2)},
		connect.CodeUnavailable, "still served for another disk group")
	b.io(b.serveIn(1, 0, 1), "read -P 7 0 1M")

	do(b, b.Remove, &iodpb.RemoveRequest{Volumes: [][]byte{idOf(1)}, Force: true})
	b.io(b.serveIn(2, 0, 1), "read -P 7 0 1M")
	b.wantLoops("", "12")
	if disks := do(b, b.State, &iodpb.StateRequest{}).Disks; len(disks) != 2 {
		t.Errorf("open: %v", disks)
	}
}

// The lock of a device's former disk is in the way, although another loop has it.
func TestDeviceGetsAnotherDisk(t *testing.T) {
	b := newBench(t, 3)
	b.run()
	b.openFor(1, 0)
	b.serveIn(2, 1, 2)
	fresh, err := os.ReadFile(b.disks[2].Path)
	if err == nil {
		err = os.WriteFile(b.disks[0].Path, fresh, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	b.disks[2].Path = b.disks[0].Path
	b.io(b.serveIn(2, 2, 3), "write 0 1M")
	b.wantLoops("", "23")
}

// The gate knows of an import that the header does not show yet. An older import must not get rid of it by a move.
func TestMoveKeepsTheFence(t *testing.T) {
	b := newBench(t, 2)
	b.lease(0)
	b.run()
	b.disks[0].Epoch, b.disks[0].Importer = 5, idOf(5)
	b.openFor(1, 0)
	b.serveIn(2, 1, 2)
	b.disks[0].Epoch, b.disks[0].Importer = 4, idOf(4)
	if why := b.openFor(2, 0); !strings.Contains(why, "taken by import 5") {
		t.Errorf("an older import: %q", why)
	}
}

func TestSuccessorHasAllLoops(t *testing.T) {
	b := newBench(t, 2)
	end := b.keep()
	t.Cleanup(func() { end(nil) })
	b.wait()
	b.serveIn(1, 0, 1)
	b.io(b.serveIn(2, 1, 2), "write -P 2 0 1M")
	b.signal(unix.SIGTERM)
	b.wantLoops("", "")
	b.io(b.serveIn(2, 1, 2), "read -P 2 0 1M")
}
