package ring

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestDiscardWithoutZeroes: such a device gets only hints, since it may read anything afterwards (R 7.06).
func TestDiscardWithoutZeroes(t *testing.T) {
	const size = 1 << 20
	path := file(t, size)
	if err := os.WriteFile(path, bytes.Repeat([]byte{1}, size), 0o600); err != nil {
		t.Fatal(err)
	}
	device := loopDevice(t, path)
	l := start(t, Options{})
	d := open(t, l, device, DiskOptions{})
	d.info.FastZero = false
	for _, hint := range []block.Flags{0, block.Hint} {
		w := &waiter{done: make(chan error, 1)}
		w.Op, w.Flags, w.Length, w.Owner = block.Zero, block.Unmap|block.Fast|hint, size, w
		if err := l.Do(func() { d.Submit(&w.Request) }); err != nil {
			t.Fatal(err)
		}
		var st unix.Stat_t
		err := errors.Join(<-w.done, unix.Stat(path, &st))
		if freed := st.Blocks*512 < size/2; freed != (hint != 0) || freed != (err == nil) {
			t.Errorf("flags %b: %d blocks are left: %v", w.Flags, st.Blocks, err)
		}
	}
}
