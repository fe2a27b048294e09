//go:build linux && vm

package udevtest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// lun is the disk of scsi_debug. It zeroes by writing each block.
const lun = "/dev/sda"

func awaitLUN(t *testing.T) {
	await(t, lun, func() bool { return exec.Command("/bin/sh", "-c", ": <"+lun).Run() == nil })
}

// open a disk as iod does, until the test ends.
func open(t *testing.T, loop *ring.Loop, device string) *ring.Disk {
	disk, err := loop.Open(t.Context(), device, ring.DiskOptions{})
	check(t, err)
	t.Cleanup(func() {
		closed := make(chan struct{})
		check(t, loop.Do(func() { disk.Close(func() { close(closed) }) }))
		<-closed
	})
	return disk
}

func TestVMUdevHandlesDisksInUse(t *testing.T) {
	startUdev(t)
	awaitLUN(t)
	open(t, startLoop(t), lun)
	sh(t, "udevadm trigger "+lun+"; udevadm settle --timeout=10")
}

// A gate holds writes back.
type gate struct {
	block.Device
	held chan *block.Request
}

func (g gate) Submit(r *block.Request) {
	if r.Op == block.Write {
		g.held <- r
		return
	}
	g.Device.Submit(r)
}

// TestVMSuccessorWaitsForTheLastWrite of a killed iod, with io_uring and without.
func TestVMSuccessorWaitsForTheLastWrite(t *testing.T) {
	if device := os.Getenv("DISK"); device != "" {
		writeUntilKilled(t, device, os.Getenv("KIND"))
	}
	for _, kind := range []string{"io_uring", "plain", "flock"} {
		t.Run(kind, func(t *testing.T) {
			loop := startLoop(t)
			slow := gate{&block.Memory{Loop: loop, Data: make([]byte, 1<<20)}, make(chan *block.Request, 1)}
			device := serveNBD(t, loop, "slow", slow)
			old := exec.Command(os.Args[0], "-test.run=^TestVMSuccessorWaitsForTheLastWrite$")
			old.Env = []string{"DISK=" + device, "KIND=" + kind}
			check(t, old.Start())
			write := <-slow.held
			check(t, old.Process.Kill())
			if kind == "plain" {
				go old.Wait() // its thread stays in the write
			} else {
				_ = old.Wait() // the write outlives the process
			}

			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := loop.Open(ctx, device, ring.DiskOptions{}); !errors.Is(err, ring.ErrInUse) {
				t.Errorf("while a write is on its way: %v", err)
			}
			check(t, loop.Do(func() { slow.Device.Submit(write) }))
			open(t, loop, device)
		})
	}
}

// writeUntilKilled plays the old iod. That of an earlier release also has a flock.
func writeUntilKilled(t *testing.T, device, kind string) {
	loop, err := ring.Start(ring.Options{Memory: 8 << 20, Plain: kind == "plain"})
	check(t, err)
	disk := open(t, loop, device)
	if kind == "flock" {
		check(t, unix.Flock(descriptorOf(t, device), unix.LOCK_EX))
	}
	check(t, loop.Do(func() { disk.Submit(&block.Request{Op: block.Write, Length: 4096, Data: loop.Alloc(4096)}) }))
	<-t.Context().Done()
}

func descriptorOf(t *testing.T, device string) int {
	var want, have unix.Stat_t
	check(t, unix.Stat(device, &want))
	for fd := range 100 {
		if unix.Fstat(fd, &have) == nil && have.Rdev == want.Rdev {
			return fd
		}
	}
	t.Fatal(device, "is not open")
	return -1
}

// mapLUN makes the device that multipathd would.
const mapLUN = `dmsetup create lun --uuid mpath-$(scsi_id --whitelisted --replace-whitespace ` + lun + `) \
	--table "0 65536 multipath 0 0 1 1 round-robin 0 1 1 ` + lun + ` 1"; udevadm settle`

func TestVMFastZero(t *testing.T) {
	startUdev(t)
	awaitLUN(t)
	want := func(name, device string, fast bool) {
		t.Run(name, func(t *testing.T) {
			path, err := filepath.EvalSymlinks(device)
			check(t, err)
			t.Log(sh(t, "cd /sys/block/"+filepath.Base(path)+"/queue; busybox grep . write_zeroes* discard_max_bytes"))
			if got := open(t, startLoop(t), device).Info().FastZero; got != fast {
				t.Errorf("FastZero is %v", got)
			}
		})
	}
	want("virtio", "/dev/vda", true)
	want("loop", attachLoop(t, "zeroes", make([]byte, 1<<20)), true)
	for mode, fast := range map[string]bool{"writesame": false, "writesame_16_unmap": true} {
		sh(t, "echo "+mode+" >$(echo /sys/block/sda/device/scsi_disk/*/zeroing_mode)")
		want(mode, lun, fast)
		sh(t, mapLUN)
		want(mode+" below a map", "/dev/mapper/lun", fast)
		sh(t, "dmsetup remove --retry lun")
	}
}

// TestVMLUNIsNoCopyOfItself when multipathd takes it over or gives it up.
func TestVMLUNIsNoCopyOfItself(t *testing.T) {
	startUdev(t)
	awaitLUN(t)
	initDisk := func(device string) {
		t.Helper()
		_, err := disks.Init(device, disks.InitOptions{Force: true})
		check(t, err)
	}
	wantClone := func(device string, clone bool) {
		t.Helper()
		found := look(t, device)
		check(t, found.Err)
		if found.Clone() != clone {
			t.Errorf("%s is %q, and its header says %q", device, found.Fingerprint, found.GetFingerprint())
		}
	}
	both := func(path, mapped, take, giveUp string) {
		t.Helper()
		initDisk(path)
		sh(t, take)
		wantClone(mapped, false)
		initDisk(mapped)
		sh(t, giveUp)
		wantClone(path, false)
	}
	both(lun, "/dev/mapper/lun", mapLUN, "dmsetup remove --retry lun")

	sh(t, `printf ',15M\n,\n' | sfdisk --quiet --lock `+lun+"; udevadm settle")
	both(lun+"1", "/dev/mapper/lun1", mapLUN+"; kpartx -as /dev/mapper/lun", "dmsetup remove --retry lun1 lun2 lun")
	sh(t, "busybox dd bs=1M if="+lun+"1 of="+lun+"2 conv=fsync")
	wantClone(lun+"2", true)
}

func look(t *testing.T, device string) *session.Device {
	loop := live.New()
	defer loop.Close()
	devices, err := disks.Open(loop, disks.Options{Directory: t.TempDir()})
	check(t, err)
	return devices.Look(device)
}
