package ring

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

func loopDevice(t *testing.T, path string, options ...string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("block devices need root")
	}
	out, err := exec.Command("losetup", append(options, "--find", "--show", path)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	device := strings.TrimSpace(string(out))
	t.Cleanup(func() { _ = exec.Command("losetup", "--detach", device).Run() })
	return device
}

// perform a request, and return it with its answer.
func perform(t *testing.T, d *Disk, op block.Op, flags block.Flags, offset, length int64) (*block.Request, error) {
	t.Helper()
	w := &waiter{done: make(chan error, 1)}
	w.Op, w.Flags, w.Offset, w.Length, w.Owner = op, flags, offset, length, w
	err := d.loop.Do(func() {
		if op == block.Write {
			w.Data = d.loop.Alloc(int(length))
		}
		d.Submit(&w.Request)
	})
	if err != nil {
		t.Fatal(err)
	}
	return &w.Request, <-w.done
}

func TestLoopDeviceTellsTheHolesOfItsFile(t *testing.T) {
	const mib = 1 << 20
	path := file(t, 16*mib)
	d := open(t, start(t, Options{}), loopDevice(t, path, "--offset", strconv.Itoa(4*mib)), DiskOptions{})
	if _, err := perform(t, d, block.Write, 0, 2*mib, 2*mib); err != nil {
		t.Fatal(err)
	}
	r, err := perform(t, d, block.Status, 0, 0, 12*mib)
	holes, end := block.Holes(0, r.Extents)
	want := block.Spans{{From: 0, To: 2 * mib}, {From: 4 * mib, To: 12 * mib}}
	if err != nil || !slices.Equal(holes, want) || end != 12*mib {
		t.Errorf("holes %v up to %d: %v", holes, end, err)
	}
}

func TestAnotherFileOfTheSameNameTellsNoHoles(t *testing.T) {
	path := file(t, 1<<20)
	device := loopDevice(t, path)
	// The kernel shows a removed file by this name.
	if err := errors.Join(os.Remove(path), os.WriteFile(path+" (deleted)", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if open(t, start(t, Options{}), device, DiskOptions{}).Info().Sparse {
		t.Error("the device is believed to tell holes")
	}
}

// The kernel stops punching holes for a loop device as soon as its file has refused to zero a range.
func TestLoopDeviceInMemoryNeverFillsItselfWithFastZeroes(t *testing.T) {
	for _, knowsItsFile := range []bool{true, false} {
		const size = 16 << 20
		f, err := os.CreateTemp("/dev/shm", "holdfast-test")
		if err != nil {
			t.Fatal(err)
		}
		defer os.Remove(f.Name())
		defer f.Close()
		if err := f.Truncate(size); err != nil {
			t.Fatal(err)
		}
		d := open(t, start(t, Options{}), loopDevice(t, f.Name()), DiskOptions{})
		d.noZeroRange = d.noZeroRange && knowsItsFile
		if _, err := perform(t, d, block.Zero, 0, 0, block.Align); err != nil {
			t.Fatal(err)
		}
		_, err = perform(t, d, block.Zero, block.Unmap|block.Fast, 0, size)
		holes := FileHoles(int(f.Fd()), size).Bytes()
		if holes < size/2 || err != nil && (knowsItsFile || !errors.Is(err, block.ErrNotFast)) {
			t.Errorf("%d bytes of holes are left: %v", holes, err)
		}
	}
}

func TestDeviceThatHasShrunkIsNotFull(t *testing.T) {
	const size = 1 << 20
	path := file(t, size)
	device := loopDevice(t, path)
	d := open(t, start(t, Options{}), device, DiskOptions{})
	shrink := exec.Command("losetup", "--set-capacity", device)
	if err := errors.Join(os.Truncate(path, size/2), shrink.Run()); err != nil {
		t.Fatal(err)
	}
	if _, err := perform(t, d, block.Write, 0, size-block.Align, block.Align); !errors.Is(err, block.ErrGone) {
		t.Errorf("a write beyond the end: %v", err)
	}
}

// TestBlockDeviceIsClaimedWithoutFlock: udev handles no event of a disk on which it gets no shared flock.
func TestBlockDeviceIsClaimedWithoutFlock(t *testing.T) {
	device := loopDevice(t, file(t, 1<<20))
	l := start(t, Options{})
	if disk := open(t, l, device, DiskOptions{}); !disk.Info().FastZero {
		t.Error("a loop device punches holes, and that is fast")
	}
	if out, err := exec.Command("flock", "--shared", "--nonblock", device, "true").CombinedOutput(); err != nil {
		t.Errorf("udev would wait: %v %s", err, out)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, options := range []DiskOptions{{}, {ReadOnly: true}} {
		if _, err := l.Open(ctx, device, options); !errors.Is(err, ErrInUse) {
			t.Errorf("a second user with %+v: %v", options, err)
		}
	}
}
