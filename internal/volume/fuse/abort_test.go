//go:build linux

package fuse

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// TestAbort of the right connection, also where the machine has so many file systems that the device number has another
// form for the kernel than for stat.
func TestAbort(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	for _, minor := range []uint32{0, 256, 512} {
		var m Mounted
		for {
			var err error
			if m, err = Mount(); err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			device, err := DeviceOf(m.Root)
			if err != nil {
				t.Fatal(err)
			}
			if unix.Minor(device) < minor {
				continue // it keeps its number until the test ends
			}
			if err := Abort(device); err != nil {
				t.Fatal(err)
			}
			break
		}
		if _, err := m.Device.Read(make([]byte, 64<<10), make([]byte, 128<<10)); !errors.Is(err, unix.ENODEV) {
			t.Errorf("from minor number %d on: the connection goes on after it was aborted: %v", minor, err)
		}
	}
}
