package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// Servers of block devices: in place of a socket there is a link to the device.

// inDevice says whether fio goes through a block device to a server.
func inDevice(socket string) bool {
	info, err := os.Stat(socket)
	return err == nil && info.Mode()&os.ModeDevice != 0
}

// deviceUntil ctx ends: a loop device on the FUSE session of iod.
func deviceUntil(ctx context.Context, loop *ring.Loop, device block.Device, link string) error {
	m, err := fuse.Mount()
	if err != nil {
		return err
	}
	state := fuse.State{Path: []string{"volbench"}}
	if err := loop.Call(func() {
		serve.File(loop, m.Device, fuse.New(loop, fuse.NewPool(), m.Device, device, state))
	}); err != nil {
		return err
	}
	// A process must not wait for what it serves itself.
	cmd := exec.Command("/proc/self/exe", "-device", link)
	cmd.ExtraFiles = []*os.File{os.NewFile(uintptr(m.Root), "root")}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	<-ctx.Done()
	_ = cmd.Process.Signal(unix.SIGTERM)
	return cmd.Wait()
}

// fileDevice is the process that has the loop device made, and gives it back at the end.
func fileDevice(ctx context.Context, link string) error {
	f, err := fuse.OpenFile(3, fuse.State{Path: []string{"volbench"}}, unix.O_RDWR|unix.O_DIRECT)
	if err != nil {
		return err
	}
	return loopUntil(ctx, f, link)
}

func loopUntil(ctx context.Context, f *os.File, link string) error {
	device, err := blockdev.AddLoop(f, blockdev.LoopOptions{BlockSize: 512})
	if err != nil {
		return err
	}
	l := blockdev.Loop{Device: device, Backing: f.Name()}
	f.Close()
	defer func() { _ = l.Remove(true) }()
	if err := blockdev.Link(link, device); err != nil {
		return err
	}
	defer os.Remove(link)
	<-ctx.Done()
	return nil
}

// nbdfuse is the peer: nbdkit's memory, nbdfuse on it, and a loop device on top.
func nbdfuse(ctx context.Context, mib int, link string) error {
	path := filepath.Join(filepath.Dir(link), "nbdfuse.img")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	cmd := exec.Command("nbdfuse", path, "[", "nbdkit", "memory", fmt.Sprintf("%dM", mib), "]")
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() {
		_ = unix.Unmount(path, unix.MNT_DETACH)
		_ = cmd.Process.Signal(unix.SIGTERM)
		_ = cmd.Wait()
	}()
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if info, err := os.Stat(path); err == nil && info.Size() > 0 {
			break
		}
		if time.Now().After(end) {
			return fmt.Errorf("nbdfuse does not serve: %s", out.String())
		}
	}
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	return loopUntil(ctx, f, link)
}
