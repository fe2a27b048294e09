package ring

import (
	"errors"
	"os"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

func TestWriteDoesNotExtendAFileThatHasShrunk(t *testing.T) {
	const size = 1 << 20
	path := file(t, size)
	l := start(t, Options{})
	d := open(t, l, path, DiskOptions{})
	for _, now := range []int64{size / 2, size} {
		if err := os.Truncate(path, now); err != nil {
			t.Fatal(err)
		}
		w := &waiter{done: make(chan error, 1)}
		w.Op, w.Offset, w.Length, w.Owner = block.Write, size-block.Align, block.Align, w
		if err := l.Do(func() { w.Data = l.Alloc(block.Align); d.Submit(&w.Request) }); err != nil {
			t.Fatal(err)
		}
		if err := <-w.done; errors.Is(err, block.ErrGone) != (now < size) {
			t.Errorf("the write to a file of %d bytes: %v", now, err)
		}
		if stat, err := os.Stat(path); err != nil || stat.Size() != now {
			t.Errorf("the file of %d bytes has changed: %v, %v", now, stat, err)
		}
	}
}
