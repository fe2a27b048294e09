//go:build linux && vm

package udevtest

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// sh runs a script, and returns its output.
func sh(t *testing.T, script string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("/bin/sh", "-ec", script)
	cmd.Env, cmd.Stderr = []string{"PATH=/bin:/sbin:/lib/udev"}, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func await(t *testing.T, what string, so func() bool) {
	t.Helper()
	for end := time.Now().Add(15 * time.Second); !so(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			testkit.TimedOut(t, "waited in vain for %s", what)
		}
	}
}

var udevd sync.Once

// startUdev once: it runs until the machine ends.
func startUdev(t *testing.T) {
	udevd.Do(func() {
		sh(t, `ln -s /bin/udevadm /bin/systemd-udevd; systemd-udevd --daemon --resolve-names=never >/dev/console 2>&1`)
	})
}

func settle(t *testing.T) {
	t.Helper()
	sh(t, "udevadm settle --timeout=30")
}

func startLoop(t *testing.T) *ring.Loop {
	loop, err := ring.Start(ring.Options{Memory: 16 << 20})
	check(t, err)
	t.Cleanup(loop.Close)
	return loop
}

// fileOf a volume, as iod names it.
func fileOf(volume string) string { return "/run/holdfast/volumes-n1/data/" + volume }

// serveNBD makes an nbd device as iod does.
func serveNBD(t *testing.T, loop *ring.Loop, name string, content block.Device) string {
	export := &nbd.Export{Name: name, Device: content}
	device, socket, err := blockdev.AddNBD(blockdev.NBDOptions{
		Size: content.Info().Size, BlockSize: 512, Flags: export.Flags(), Patience: time.Minute, Backend: name,
	})
	check(t, err)
	check(t, loop.Call(func() { serve.Kernel(loop, socket, export, slog.New(slog.DiscardHandler)) }))
	check(t, blockdev.TuneNBD(device))
	t.Cleanup(func() { check(t, blockdev.RemoveNBD(device, true)) })
	return device
}

// attachNBD presents an image as a volume of the kind kernel-nbd, and lets udev look at it.
func attachNBD(t *testing.T, volume string, image []byte) string {
	loop := startLoop(t)
	device := serveNBD(t, loop, fileOf(volume), &block.Memory{Loop: loop, Data: image})
	sh(t, ": <"+device) // the kernel reads the partitions at the first open
	settle(t)
	return device
}

// attachLoop presents an image as a volume of the kind fuse+loop, and lets udev look at it.
func attachLoop(t *testing.T, volume string, image []byte) string {
	path := fileOf(volume)
	check(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, image, 0o600))
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	check(t, err)
	defer file.Close()
	device, err := blockdev.AddLoop(file, blockdev.LoopOptions{BlockSize: 512})
	check(t, err)
	t.Cleanup(func() { check(t, blockdev.Loop{Device: device, Backing: path}.Remove(true)) })
	settle(t)
	return device
}
