//go:build linux

package attach

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ownManager serves in the test's process, which therefore must not open a device: A1.
func ownManager(t *testing.T) (*Manager, *ring.Loop, *ring.Disk) {
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	dir := t.TempDir()
	t.Setenv(roleVariable, "helper")
	file := filepath.Join(dir, "disk")
	must(t, errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, 1<<20)))
	loop, err := ring.Start(ring.Options{Memory: 4 << 20})
	must(t, err)
	t.Cleanup(loop.Close)
	disk, err := loop.Open(t.Context(), file, ring.DiskOptions{})
	must(t, err)
	keeping, _, err := keeper.Connect(dir, quietLog())
	must(t, err)
	t.Cleanup(keeping.Close)
	m, err := New(Options{
		RunDir: dir, Keeper: keeping, Driver: keeperpb.Driver_DRIVER_FUSE, Journal: true, Log: quietLog(),
	})
	must(t, err)
	t.Cleanup(func() { _ = m.Close(context.Background()) })
	return m, loop, disk
}

func writeTo(t *testing.T, d *Device) {
	run(t, "dd", "if=/dev/zero", "of="+d.Path(), "bs=4k", "count=1", "oflag=direct")
}

// The former iod has died after it gave the keeper a session and its journal, and before there was a loop device.
func TestHalfMadeDeviceIsFinished(t *testing.T) {
	m, loop, disk := ownManager(t)
	mounted, err := fuse.Mount()
	must(t, err)
	journal, err := fuse.NewJournal(mounted.Device)
	must(t, err)
	defer journal.Close()
	file, err := unix.FcntlInt(uintptr(journal.File()), unix.F_DUPFD_CLOEXEC, 3)
	must(t, err)
	name, link := filepath.Join(m.o.RunDir, directory, "data", "vol"), m.o.RunDir+"/dev/data/vol"
	data, err := proto.Marshal(&keeperpb.BlockDevice{Driver: keeperpb.Driver_DRIVER_FUSE, File: name, Link: link})
	must(t, err)
	item := keeper.Item{Name: name, Data: data, Files: []int{int(mounted.Device), mounted.Root, file}}
	d, err := m.Resume(t.Context(), item, loop, disk)
	must(t, err)
	writeTo(t, d)
	if to, err := os.Readlink(link); to != d.Path() {
		t.Errorf("the link leads to %q: %v", to, err)
	}
}

// A device whose connection was aborted says that it does not work, and can be removed by force: A6.
func TestAbortedDevice(t *testing.T) {
	m, loop, disk := ownManager(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	v := Volume{ID: make([]byte, 16), Group: "data", Name: "vol", Link: m.o.RunDir + "/dev/data/vol"}
	d, err := m.Attach(ctx, v, loop, disk)
	must(t, err)
	writeTo(t, d)
	if fault := d.Fault(); fault != "" {
		t.Errorf("a device that works: %s", fault)
	}
	connection, err := fuse.DeviceOf(d.mounted.Root)
	must(t, err)
	must(t, fuse.Abort(connection))
	for d.Fault() == "" {
		must(t, retry.Sleep(ctx, time.Millisecond))
	}
	must(t, d.Detach(ctx, true))
	if !d.Gone() {
		t.Error("it is still there")
	}
}
