//go:build linux && vm

package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// These tests run on a kernel that repeats no FUSE requests, with a disk that can neither zero nor discard.

// installed is the program as a package has it: an upgrade puts another file in its place.
const installed = "/bin/holdfast"

func TestVMDevices(t *testing.T) {
	install(t, os.Args[0])
	startVolumed(t)
	makeGroup(t)

	t.Run("fuse+loop", func(t *testing.T) {
		device := attachVolume(t, "db", "fuse+loop")
		before := sectorsWritten(t)
		_ = exec.Command("/bin/busybox", "blkdiscard", device).Run() // it may say that the device can't
		if more := sectorsWritten(t) - before; more > 0 {
			t.Errorf("a discard has written %d sectors", more)
		}
		l := startLoad(t, device)
		for _, how := range []unix.Signal{unix.SIGTERM, unix.SIGKILL, unix.SIGKILL} {
			replaceIod(t, func() { _ = unix.Kill(iodPid(), how) })
			l.goesOn()
		}
		l.end()
	})

	t.Run("kernel-nbd", func(t *testing.T) {
		device := attachVolume(t, "vm", "kernel-nbd")
		l := startLoad(t, device)
		for range 2 {
			cutOwnSockets(t, iodPid())
			l.goesOn()
		}
		l.end()
		awaitVolume(t, "vm", "healthy")
		user, err := os.Open(device)
		if err == nil {
			defer user.Close()
			err = blockdev.RemoveNBD(device, true)
		}
		if err != nil {
			t.Fatal(err)
		}
		awaitVolume(t, "vm", "its block device does not work")
	})
}

func TestVMOrphanedNBD(t *testing.T) { testOrphans(t, "kernel-nbd") }

func TestVMOrphanedUblk(t *testing.T) { testOrphans(t, "ublk") }

// testOrphans: a device whose daemons have all died goes on with its volume, and with no other of that name.
func testOrphans(t *testing.T, kind string) {
	install(t, os.Args[0])
	volumed := startVolumed(t)
	makeGroup(t)
	device := attachVolume(t, "db", kind)
	user, err := os.OpenFile(device, os.O_RDWR|os.O_SYNC, 0)
	if err != nil {
		t.Fatal(err)
	}
	marker := bytes.Repeat([]byte("orphan's"), 512)
	crashAndWrite := func() chan error {
		_ = volumed.Process.Kill()
		_ = volumed.Wait()
		for _, lock := range []string{"/run/holdfast/vold.lock", "/run/holdfast/iod.lock"} {
			_ = unix.Kill(supervise.Holder(lock), unix.SIGKILL)
			until(t, "the daemon has ended", func() bool { return supervise.Holder(lock) == 0 })
		}
		written := make(chan error, 1)
		go func() {
			_, err := user.WriteAt(marker, 0)
			written <- err
		}()
		return written
	}

	written := crashAndWrite()
	volumed = startVolumed(t)
	if err := <-written; err != nil {
		t.Fatalf("the device does not go on with its own volume: %v", err)
	}

	written = crashAndWrite()
	busybox(t, "dd", "if=/dev/zero", "of=/dev/vda", "bs=1M", "count=8", "conv=fsync")
	busybox(t, "rm", "-r", "/var/lib/holdfast")
	startVolumed(t)
	until(t, "vold answers", func() bool { _, err := holdfast("dg", "list"); return err == nil })
	makeGroup(t)
	other := attachVolume(t, "db", kind)
	if err := <-written; err == nil {
		t.Error("the device goes on with another volume")
	}
	if content, err := os.ReadFile(other); err != nil || bytes.Contains(content, marker) {
		t.Errorf("the new volume has what was written to the former one: %v", err)
	}
}

// The iod of the release has no journal, and reads requests until it ends.
func TestVMUpgradeUnderLoad(t *testing.T) {
	install(t, "/bin/release")
	volumed := startVolumed(t)
	makeGroup(t)
	l := startLoad(t, attachVolume(t, "db", "auto"))
	install(t, os.Args[0])
	replaceIod(t, func() {
		_ = volumed.Process.Signal(unix.SIGTERM)
		_ = volumed.Wait()
		startVolumed(t)
	})
	l.goesOn()
	replaceIod(t, func() { _ = unix.Kill(iodPid(), unix.SIGKILL) })
	l.goesOn()
	l.end()
	awaitVolume(t, "db", "healthy")
}

func install(t *testing.T, program string) {
	busybox(t, "cp", program, installed+".new")
	busybox(t, "mv", installed+".new", installed)
}

func startVolumed(t *testing.T) *exec.Cmd {
	busybox(t, "hostname", "n1")
	volumed := exec.Command(installed, "volumed")
	volumed.Stderr = os.Stderr
	if err := volumed.Start(); err != nil {
		t.Fatal(err)
	}
	return volumed
}

func holdfast(args ...string) (string, error) {
	out, err := exec.Command(installed, args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func until(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(vmPatience / 2); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

func makeGroup(t *testing.T) {
	until(t, "vold listens", func() bool { _, err := os.Stat("/run/holdfast/vold.sock"); return err == nil })
	if out, err := holdfast("dg", "create", "own", "--init", "/dev/vda"); err != nil {
		t.Fatal(out)
	}
}

func attachVolume(t *testing.T, name, kind string, flags ...string) (device string) {
	err := os.MkdirAll(filepath.Dir(attach.KindFile), 0o755)
	if err = errors.Join(err, os.WriteFile(attach.KindFile, []byte(kind), 0o644)); err != nil {
		t.Fatal(err)
	}
	mustHoldfast(t, append([]string{"volume", "create", "own/" + name, "--size", "16M"}, flags...)...)
	link, err := holdfast("volume", "attach", "own/"+name)
	if err == nil {
		device, err = filepath.EvalSymlinks(link)
	}
	prefixes := map[string]string{"kernel-nbd": "/dev/nbd", "ublk": "/dev/ublkb"}
	if _, err := os.Stat("/dev/ublk-control"); err == nil {
		prefixes["auto"] = prefixes["ublk"]
	}
	if err != nil || !strings.HasPrefix(device, cmp.Or(prefixes[kind], "/dev/loop")) {
		t.Fatalf("%s: %s, %s, %v", kind, link, device, err)
	}
	return device
}

func awaitVolume(t *testing.T, name, want string) {
	t.Helper()
	until(t, "volume show says "+want, func() bool {
		out, _ := holdfast("volume", "show", "own/"+name)
		return strings.Contains(out, want)
	})
}

func sectorsWritten(t *testing.T) int {
	stat, err := os.ReadFile("/sys/block/vda/stat")
	if err != nil {
		t.Fatal(err)
	}
	n, _ := strconv.Atoi(strings.Fields(string(stat))[6])
	return n
}

func iodPid() int { return supervise.Holder("/run/holdfast/iod.lock") }

func replaceIod(t *testing.T, how func()) {
	old := iodPid()
	how()
	until(t, "another iod runs", func() bool { now := iodPid(); return now != 0 && now != old })
}

// cutOwnSockets shuts down the socket pairs that a process has made, as the kernel does after an error.
func cutOwnSockets(t *testing.T, pid int) {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(process)
	cut := 0
	for number := range 200 {
		socket, err := unix.PidfdGetfd(process, number, 0)
		if err != nil {
			continue
		}
		name, _ := unix.Getsockname(socket)
		peer, err := unix.GetsockoptUcred(socket, unix.SOL_SOCKET, unix.SO_PEERCRED)
		if own, ok := name.(*unix.SockaddrUnix); ok && len(own.Name) <= 1 && err == nil && int(peer.Pid) == pid {
			_ = unix.Shutdown(socket, unix.SHUT_RDWR)
			cut++
		}
		_ = unix.Close(socket)
	}
	if cut == 0 {
		t.Fatal("iod has no socket to the kernel")
	}
}

// A load writes, flushes and reads back several files of an ext4 at once.
type load struct {
	t       *testing.T
	dir     string
	rounds  [4]atomic.Int64
	enough  atomic.Bool
	writers sync.WaitGroup
}

func startLoad(t *testing.T, device string) *load {
	l := &load{t: t, dir: t.TempDir()}
	if out, err := exec.Command("/bin/mkfs.ext4", "-q", device).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := unix.Mount(device, l.dir, "ext4", 0, ""); err != nil {
		t.Fatal(err)
	}
	for n := range l.rounds {
		l.writers.Go(func() {
			if err := l.write(n); err != nil {
				t.Errorf("writer %d: %v", n, err)
			}
		})
	}
	l.goesOn()
	return l
}

func (l *load) write(n int) error {
	f, err := os.OpenFile(fmt.Sprint(l.dir, "/", n), os.O_CREATE|os.O_RDWR|unix.O_DIRECT, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	size := 4096 << (2 * n)
	memory, err := unix.Mmap(-1, 0, 2*size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	written, read := memory[:size], memory[size:]
	for !l.enough.Load() {
		round := l.rounds[n].Load()
		for at := 0; at < size; at += 512 {
			binary.BigEndian.PutUint64(written[at:], uint64(round)<<32+uint64(at+n))
		}
		at := round % 4 * int64(size)
		if _, err := f.WriteAt(written, at); err != nil {
			return err
		}
		if n%2 == 0 {
			if err := f.Sync(); err != nil {
				return err
			}
		}
		if _, err := f.ReadAt(read, at); err != nil || !bytes.Equal(read, written) {
			return fmt.Errorf("round %d does not read what it wrote: %v", round, err)
		}
		l.rounds[n].Add(1)
	}
	return nil
}

// goesOn returns when each writer has made further rounds.
func (l *load) goesOn() {
	l.t.Helper()
	for n := range l.rounds {
		before := l.rounds[n].Load()
		until(l.t, "the load goes on", func() bool { return l.rounds[n].Load() > before+2 || l.t.Failed() })
	}
	if l.t.Failed() {
		l.t.FailNow()
	}
}

func (l *load) end() {
	l.enough.Store(true)
	l.writers.Wait()
	if err := unix.Unmount(l.dir, 0); err != nil {
		l.t.Error(err)
	}
}
