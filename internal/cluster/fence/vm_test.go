//go:build linux && vm

package fence

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/vmtest/scsi"
)

// These tests run in a virtual machine (make test-vm): they need the kernel's iSCSI
// target. One disk is seen by several initiators, as if by several machines.

func put(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0); err != nil {
		t.Fatal(err)
	}
}

const inMemory = "rd_pages=4096" // 16 MiB

type view struct {
	*Disk
	t    *testing.T
	path string
	key  Key
}

func open(t *testing.T, path string, key Key) view {
	t.Helper()
	d, err := OpenDisk(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return view{d, t, path, key}
}

// io does one direct transfer of a block of 4 KiB that begins with the own key.
func (v view) io(write bool, block int64) (Key, error) {
	flags := unix.O_DIRECT | unix.O_SYNC
	if write {
		flags |= unix.O_RDWR
	}
	fd, err := unix.Open(v.path, flags, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	mem, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return 0, err
	}
	defer unix.Munmap(mem)
	if write {
		binary.LittleEndian.PutUint64(mem, uint64(v.key))
		_, err = unix.Pwrite(fd, mem, 4096*block)
	} else {
		_, err = unix.Pread(fd, mem, 4096*block)
	}
	return Key(binary.LittleEndian.Uint64(mem)), err
}

func (v view) mayWrite() {
	v.t.Helper()
	if _, err := v.io(true, 0); err != nil {
		v.t.Errorf("key %v, %s: write: %v", v.key, v.path, err)
	}
}

func (v view) mayNotWrite() {
	v.t.Helper()
	if _, err := v.io(true, 0); !errors.Is(err, unix.EBADE) {
		v.t.Errorf("key %v, %s: write: %v, want a reservation conflict (%v)", v.key, v.path, err, unix.EBADE)
	}
	if _, err := v.io(false, 0); err != nil {
		v.t.Errorf("key %v, %s: everybody may read: %v", v.key, v.path, err)
	}
}

func (v view) wantKeys(want ...Key) {
	v.t.Helper()
	k, err := v.ReadKeys()
	slices.Sort(k.Keys)
	slices.Sort(want)
	if err != nil || !slices.Equal(k.Keys, want) {
		v.t.Errorf("%s: keys %v, %v; want %v", v.path, k.Keys, err, want)
	}
}

func (v view) wantHolder(want Key) {
	v.t.Helper()
	r, err := v.ReadReservation()
	if err != nil || r.Key != want || want != 0 && r.Type != WriteExclusiveRegistrantsOnly {
		v.t.Errorf("%s: reserved by %v as %v, %v; want %v", v.path, r.Key, r.Type, err, want)
	}
}

func (v view) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func TestVMReservations(t *testing.T) {
	disk := scsi.Export(t, scsi.Backstore(t, "rd_mcp", 0, inMemory), "shared")
	a := open(t, scsi.Login(t, disk, 1), mustKey(t, 1))
	b := open(t, scsi.Login(t, disk, 2), mustKey(t, 2))
	c := open(t, scsi.Login(t, disk, 3), mustKey(t, 3))

	a.wantKeys()
	a.wantHolder(0)
	for _, v := range []view{a, b, c} {
		v.mayWrite()
	}
	if err := a.Reserve(a.key); err == nil || errors.Is(err, ErrNoReservations) {
		t.Errorf("reserved without a registration: %v", err)
	}
	a.must(a.Register(a.key))
	a.must(a.Register(a.key)) // again: an earlier incarnation has done it
	a.must(a.Reserve(a.key))
	a.must(a.Reserve(a.key))
	b.must(b.Register(b.key))
	a.wantKeys(a.key, b.key)
	b.wantHolder(a.key)
	if err := b.Reserve(b.key); !errors.Is(err, ErrReservationConflict) {
		t.Errorf("reserved a second time: %v", err)
	}
	a.mayWrite()
	b.mayWrite()    // a registrant
	c.mayNotWrite() // not one

	// B takes over from A.
	if err := c.Preempt(c.key, a.key); !errors.Is(err, ErrReservationConflict) {
		t.Errorf("preempted without a registration: %v", err)
	}
	b.must(b.Preempt(b.key, a.key))
	b.wantKeys(b.key)
	b.wantHolder(b.key)
	b.mayWrite()
	a.mayNotWrite()
	if err := a.Preempt(a.key, b.key); !errors.Is(err, ErrReservationConflict) {
		t.Errorf("the preempted one preempts: %v", err)
	}

	// A new incarnation of A comes in with another key, and C.
	a.key = mustKey(t, 4)
	a.must(a.Register(a.key))
	a.mayWrite()
	c.must(c.Register(c.key))
	c.mayWrite()
	a.must(FenceDisk(a, a.key, []Key{b.key, mustKey(t, 1)}))
	a.wantKeys(a.key, c.key)
	a.wantHolder(a.key)
	b.mayNotWrite()
	c.mayWrite()
	if err := FenceDisk(b, b.key, []Key{a.key}); !errors.Is(err, ErrReservationConflict) {
		t.Errorf("the fenced one fences: %v", err)
	}
	// One that does not hold the reservation loses its key only.
	a.must(a.PreemptAbort(a.key, c.key))
	a.wantKeys(a.key)
	c.mayNotWrite()

	a.must(a.Release(a.key))
	a.wantHolder(0)
	c.mayWrite()
	a.must(a.Reserve(a.key))
	c.must(c.Register(c.key))
	a.must(a.Unregister(a.key)) // and with it its reservation
	c.wantKeys(c.key)
	c.wantHolder(0)
	c.must(c.Clear(c.key))
	c.wantKeys()
}

// What the preempted node has under way has reached the disk when PREEMPT AND ABORT
// returns, or never will. The disk behind the target takes four writes a second.
func TestVMPreemptAndAbort(t *testing.T) {
	const writes = 16
	disk := scsi.Export(t, scsi.Backstore(t, "iblock", 0, "udev_path=/dev/vda"), "slow")
	lost := open(t, scsi.Login(t, disk, 1), mustKey(t, 1))
	here := open(t, scsi.Login(t, disk, 2), mustKey(t, 2))
	lost.must(lost.Register(lost.key))
	lost.must(lost.Reserve(lost.key))
	here.must(here.Register(here.key))

	done := make(chan error, writes)
	for i := range int64(writes) {
		go func() {
			_, err := lost.io(true, i)
			done <- err
		}()
	}
	for underWay(t, "vda") < writes/2 {
		time.Sleep(time.Millisecond)
	}
	here.must(here.PreemptAbort(here.key, lost.key))
	content := func() (keys [writes]Key) {
		for i := range keys {
			var err error
			keys[i], err = here.io(false, int64(i))
			here.must(err)
		}
		return keys
	}
	then := content()
	failed := 0
	for range writes {
		if err := <-done; err != nil {
			failed++
		}
	}
	if now := content(); now != then {
		t.Errorf("the disk has changed after the preemption: %v, then %v", then, now)
	}
	t.Logf("%d of %d writes failed", failed, writes)
	lost.mayNotWrite()
	here.mayWrite()
	here.wantKeys(here.key)
}

// underWay counts the writes that a disk has taken and not answered yet.
func underWay(t *testing.T, disk string) (n int) {
	t.Helper()
	raw, err := os.ReadFile("/sys/block/" + disk + "/inflight")
	if err == nil {
		_, err = fmt.Sscan(string(raw), new(int), &n)
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// A disk without reservations says so.
func TestVMReservationsUnsupported(t *testing.T) {
	disk := scsi.Backstore(t, "rd_mcp", 1, inMemory)
	put(t, disk+"/attrib/emulate_pr", "0\n")
	v := open(t, scsi.Login(t, scsi.Export(t, disk, "unable"), 1), mustKey(t, 1))
	if err := v.Register(v.key); !errors.Is(err, ErrNoReservations) {
		t.Errorf("register: %v", err)
	}
	if _, err := v.ReadKeys(); !errors.Is(err, ErrNoReservations) {
		t.Errorf("read keys: %v", err)
	}
	v.mayWrite()
}

// Over several paths a disk is registered by those that work, one of them dead or not, and a path that comes later
// joins them.
func TestVMMultipath(t *testing.T) {
	disk := scsi.Export(t, scsi.Backstore(t, "rd_mcp", 2, inMemory), "paths")
	one, two := scsi.Login(t, disk, 1), scsi.Login(t, disk, 2)
	other := open(t, scsi.Login(t, disk, 3), mustKey(t, 3))
	path := scsi.Multipath(t, "shared", one, two)

	scsi.State(t, two, "offline")
	if whole, err := openRoute(path); err != nil {
		t.Fatal(err)
	} else {
		t.Logf("the kernel's own call, with a dead path: %v", whole.register(mustKey(t, 1)))
		whole.f.Close()
	}
	here := open(t, path, mustKey(t, 1))
	here.must(here.Register(here.key))
	here.must(FenceDisk(here, here.key, nil))
	here.wantKeys(here.key)
	here.mayWrite()
	other.mayNotWrite()
	before := here.Registered()
	if MorePaths(path, before) {
		t.Errorf("a dead path counts: %v", before)
	}

	// The second one comes back while the first one dies.
	scsi.State(t, two, "running")
	if !MorePaths(path, before) {
		t.Errorf("the path that is back is not seen: %v", before)
	}
	here = open(t, path, here.key)
	here.must(here.Extend(here.key, before))
	here.wantKeys(here.key, here.key)
	before = here.Registered()
	scsi.State(t, one, "offline")
	here.mayWrite()
	here.wantHolder(here.key)
	scsi.State(t, one, "running")

	// Who was fenced comes in by no path.
	other.must(other.Register(other.key))
	other.must(FenceDisk(other, other.key, []Key{here.key}))
	other.wantKeys(other.key)
	if err := here.Extend(here.key, before[:1]); !errors.Is(err, ErrReservationConflict) {
		t.Errorf("a fenced node registers a new path: %v", err)
	}
	other.wantKeys(other.key)
	here.mayNotWrite()

	// It takes the disk again, and gives it back.
	here.must(here.Register(here.key))
	here.must(FenceDisk(here, here.key, []Key{other.key}))
	here.must(here.Unregister(here.key))
	other.wantKeys()
}
