//go:build linux && vm

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/ublk"
)

func mustHoldfast(t *testing.T, args ...string) string {
	t.Helper()
	out, err := holdfast(args...)
	if err != nil {
		t.Fatalf("holdfast %s: %s", strings.Join(args, " "), out)
	}
	return out
}

func wantGone(t *testing.T, device string) {
	t.Helper()
	until(t, device+" has gone", func() bool { return blockdev.Number(device) == 0 && ublk.Name(device) == "" })
}

func TestUblk(t *testing.T) {
	install(t, os.Args[0])
	volumed := startVolumed(t)
	makeGroup(t)
	mustHoldfast(t, "dg", "upgrade", "own", "--level", "3")
	signalIod := func(t *testing.T, how unix.Signal) { replaceIod(t, func() { _ = unix.Kill(iodPid(), how) }) }

	t.Run("a file system outlives the daemons", func(t *testing.T) {
		device := attachVolume(t, "db", "auto")
		if queues, _ := filepath.Glob("/sys/block/" + filepath.Base(device) + "/mq/*"); len(queues) != 2 {
			t.Errorf("two processors have the queues %q", queues)
		}
		l := startLoad(t, device)
		for _, how := range []unix.Signal{unix.SIGTERM, unix.SIGKILL, unix.SIGKILL} {
			signalIod(t, how)
			l.goesOn()
		}
		replaceIod(t, func() {
			_ = volumed.Process.Kill()
			_ = volumed.Wait()
			_ = unix.Kill(iodPid(), unix.SIGKILL)
			volumed = startVolumed(t)
		})
		l.goesOn()

		mustHoldfast(t, "volume", "resize", "own/db", "24M")
		if size, err := blockdev.Size(blockdev.Number(device)); size != 24<<20 {
			t.Errorf("the device has %d bytes: %v", size, err)
		}
		if out, err := holdfast("volume", "detach", "own/db"); err == nil || !strings.Contains(out, "mounted on") {
			t.Errorf("a mounted volume is detached: %s", out)
		}
		if links, err := attach.TooNewForRollback(t.Context(), "/run/holdfast"); len(links) != 1 {
			t.Errorf("an earlier release may take over: %q, %v", links, err)
		}
		l.goesOn()
		l.end()
		mustHoldfast(t, "volume", "detach", "own/db")
		wantGone(t, device)
	})

	t.Run("fio verifies across kills", func(t *testing.T) {
		device := attachVolume(t, "fio", "ublk")
		fio := exec.Command("/bin/fio", "--name=verify", "--filename="+device, "--ioengine=libaio", "--direct=1",
			"--thread", "--numjobs=2", "--size=8M", "--offset_increment=8M", "--rw=randwrite", "--bsrange=512-2M",
			"--iodepth=32", "--verify=crc32c", "--verify_fatal=1", "--verify_state_save=0", "--loops=6", "--fsync=16")
		var out bytes.Buffer
		fio.Stdout, fio.Stderr = &out, &out
		if err := fio.Start(); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			before := sectorsWritten(t)
			until(t, "fio writes", func() bool { return sectorsWritten(t) > before+8192 })
			signalIod(t, unix.SIGKILL)
		}
		if err := fio.Wait(); err != nil {
			t.Fatalf("%v: %s", err, &out)
		}
		busybox(t, "blkdiscard", device)
		if content, err := os.ReadFile(device); err != nil || !bytes.Equal(content, make([]byte, 16<<20)) {
			t.Errorf("after a discard the volume has other bytes than zeroes: %v", err)
		}
	})

	t.Run("read-only", func(t *testing.T) {
		mustHoldfast(t, "volume", "detach", "own/fio")
		link := mustHoldfast(t, "volume", "attach", "own/fio", "--read-only")
		if err := os.WriteFile(link, make([]byte, 4096), 0); err == nil {
			t.Error("the device takes a write")
		}
	})

	t.Run("detached by force", func(t *testing.T) {
		device := attachVolume(t, "forced", "ublk")
		user, err := os.OpenFile(device, os.O_RDWR|os.O_SYNC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer user.Close()
		mustHoldfast(t, "volume", "detach", "own/forced", "--force")
		if _, err := user.WriteAt(make([]byte, 4096), 0); err == nil {
			t.Error("the device takes a write")
		}
		wantGone(t, device)
	})

	t.Run("removed by another program", func(t *testing.T) {
		device, err := ublk.ByPath(attachVolume(t, "lost", "ublk"))
		if err == nil {
			err = device.Remove()
		}
		if err != nil {
			t.Fatal(err)
		}
		until(t, "the volume has a device again", func() bool {
			link, _ := holdfast("volume", "attach", "own/lost")
			return blockdev.Number(link) != 0
		})
	})

	t.Run("the daemons stop", func(t *testing.T) {
		_ = volumed.Process.Signal(unix.SIGINT)
		_ = volumed.Wait()
		if left, _ := filepath.Glob("/dev/ublkb*"); len(left) > 0 {
			t.Errorf("%q are left", left)
		}
	})
}

// TestDeviceSpeed prints the rate of a mirror through each kind of device, as a share of that of the kernel's RAID 1.
func TestDeviceSpeed(t *testing.T) {
	install(t, os.Args[0])
	startVolumed(t)
	until(t, "vold answers", func() bool { _, err := holdfast("dg", "list"); return err == nil })
	mustHoldfast(t, "dg", "create", "own", "--init", "/dev/nullb0", "/dev/nullb1")
	create := exec.Command("/sbin/mdadm", "--create", "/dev/md0", "--run", "--level=1", "--raid-devices=2",
		"--bitmap=internal", "--assume-clean", "/dev/nullb2", "/dev/nullb3")
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	kinds, devices := []string{"ublk", "kernel-nbd", "fuse+loop"}, []string{"/dev/md0"}
	for n, kind := range kinds {
		devices = append(devices, attachVolume(t, fmt.Sprint("v", n), kind, "--mirrors", "2"))
	}
	for _, device := range devices {
		busybox(t, "dd", "if=/dev/urandom", "of="+device, "bs=1M", "count=16", "conv=fsync")
	}
	for _, job := range []string{
		"--rw=randread --bs=4k", "--rw=randwrite --bs=4k", "--rw=randwrite --bs=4k --iodepth=32",
		"--rw=randwrite --bs=4k --fsync=1", "--rw=write --bs=1M --iodepth=4",
	} {
		rates := make([][]float64, len(devices))
		for range 3 {
			for n, device := range devices {
				rates[n] = append(rates[n], fioRate(t, device, job))
			}
		}
		median := func(n int) float64 { return slices.Sorted(slices.Values(rates[n]))[1] }
		line := fmt.Sprintf("%s: RAID 1 %.0f/s", job, median(0))
		for n, kind := range kinds {
			line += fmt.Sprintf(", %s %.2f", kind, median(n+1)/median(0))
		}
		t.Log(line)
	}
}

func fioRate(t *testing.T, device, job string) float64 {
	out, err := exec.Command("/bin/fio", strings.Fields("--name=j --output-format=json --ioengine=libaio --direct=1 "+
		"--thread --size=16M --norandommap --time_based --runtime=1 --filename="+device+" "+job)...).Output()
	var report struct {
		Jobs [1]struct{ Read, Write struct{ IOPS float64 } }
	}
	if err == nil {
		err = json.Unmarshal(out[max(0, bytes.IndexByte(out, '{')):], &report)
	}
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return report.Jobs[0].Read.IOPS + report.Jobs[0].Write.IOPS
}
