//go:build linux

package attach

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// grow the disk to a size, and have iod take it over.
func (n *node) grow(size int64) {
	n.t.Helper()
	if err := os.Truncate(filepath.Join(n.dir, "disk"), size); err != nil {
		n.t.Fatal(err)
	}
	if err := unix.Kill(n.iod, unix.SIGHUP); err != nil {
		n.t.Fatal(err)
	}
	n.hear()
}

// page returns memory that is aligned for direct I/O.
func page(t *testing.T) []byte {
	b, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(b) })
	return b
}

// The kernel forgets the answer to a question for the size if a write has ended meanwhile.
func TestDeviceGrowsUnderWrites(t *testing.T) {
	n := startNode(t, 8, "")
	device, err := os.OpenFile(n.device, os.O_RDWR|unix.O_DIRECT, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	var writers sync.WaitGroup
	enough := make(chan struct{})
	defer writers.Wait()
	defer close(enough)
	for i := range int64(8) {
		data := page(t)
		writers.Go(func() {
			for {
				select {
				case <-enough:
					return
				default:
					_, _ = device.WriteAt(data, i*4096) // the test's iod has no disk for a moment as it grows
				}
			}
		})
	}
	last := page(t)
	for size := int64(9 << 20); size < 48<<20; size += 1 << 20 {
		n.grow(size)
		if has, err := device.Seek(0, io.SeekEnd); err != nil || has != size {
			t.Fatalf("the device has %d bytes of %d: %v", has, size, err)
		}
		if _, err := device.ReadAt(last, size-int64(len(last))); err != nil {
			t.Fatalf("the end of %d bytes: %v", size, err)
		}
	}
}

func TestSuccessorFinishesAGrowth(t *testing.T) {
	const size = 16 << 20
	n := startNode(t, 8, "")
	if err := os.Truncate(filepath.Join(n.dir, "disk"), size); err != nil {
		t.Fatal(err)
	}
	n.killIOD()
	if said := run(t, "blockdev", "--getsize64", n.device); said != fmt.Sprintln(size) {
		t.Errorf("the device has %s", said)
	}
}
