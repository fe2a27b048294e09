//go:build linux && vm

package scsi

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Requests of device mapper, linux/dm-ioctl.h: _IOWR(0xfd, number, 312 bytes).
const (
	dmCreate  = 0xc138fd03
	dmRemove  = 0xc138fd04
	dmSuspend = 0xc138fd06 // and resume
	dmLoad    = 0xc138fd09
	dmSize    = 312
)

// Multipath makes one device of several paths to a disk, as multipathd does.
func Multipath(t *testing.T, name string, paths ...string) string {
	t.Helper()
	sectors := strings.TrimSpace(read(t, filepath.Join("/sys/class/block", filepath.Base(paths[0]), "size")))
	table := fmt.Sprintf("0 0 1 1 round-robin 0 %d 1", len(paths))
	for _, p := range paths {
		table += " " + strings.TrimSpace(read(t, filepath.Join("/sys/class/block", filepath.Base(p), "dev"))) + " 1"
	}
	control, err := os.OpenFile("/dev/mapper/control", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { control.Close() })
	dm := func(request uint, targets uint32, data []byte) uint64 {
		t.Helper()
		b := make([]byte, dmSize+len(data)+8)
		le := binary.LittleEndian
		le.PutUint32(b, 4) // version of the interface
		le.PutUint32(b[12:], uint32(len(b)))
		le.PutUint32(b[16:], dmSize)
		le.PutUint32(b[20:], targets)
		copy(b[48:176], name)
		if request == dmCreate {
			copy(b[176:305], "mpath-"+name)
		}
		copy(b[dmSize:], data)
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), uintptr(request),
			uintptr(unsafe.Pointer(&b[0]))); errno != 0 {
			t.Fatalf("device mapper, request %#x: %v (%s)", request, errno, table)
		}
		return le.Uint64(b[40:])
	}
	dev := dm(dmCreate, 0, nil)
	target := make([]byte, 40, 40+len(table)+8)
	size, err := strconv.ParseUint(sectors, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	binary.LittleEndian.PutUint64(target[8:], size)
	copy(target[24:], "multipath")
	dm(dmLoad, 1, append(append(target, table...), 0))
	dm(dmSuspend, 0, nil)
	t.Cleanup(func() { dm(dmRemove, 0, nil) })
	return fmt.Sprintf("/dev/dm-%d", unix.Minor(dev))
}

// State of a path: "running", or "offline" for one that is dead.
func State(t *testing.T, path, state string) {
	t.Helper()
	put(t, filepath.Join("/sys/class/block", filepath.Base(path), "device/state"), state+"\n")
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
