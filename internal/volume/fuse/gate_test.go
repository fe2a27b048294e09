//go:build linux

package fuse

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestGate(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m, err := Mount()
	must(err)
	defer m.Close()
	volume, err := unix.MemfdCreate("volume", unix.MFD_CLOEXEC)
	must(err)
	defer unix.Close(volume)
	must(unix.Ftruncate(volume, liveSize))
	server := play(t, "server", nil, nil, int(m.Device), volume)
	defer func() { _ = server.Process.Kill(); _ = server.Wait() }()
	f, err := OpenFile(m.Root, liveState, unix.O_RDWR|unix.O_DIRECT)
	must(err)
	defer f.Close()
	device, err := DeviceOf(m.Root)
	must(err)

	must(HoldBack(device))
	released, err := Drain(f)
	select {
	case <-released:
		t.Error("a write has passed the gate")
	default:
	}
	must(Release(device))
	must(err)
	<-released
	if !Connected(device) {
		t.Error("the connection has ended")
	}
	must(f.Sync())
}
