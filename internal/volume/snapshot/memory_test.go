package snapshot

import (
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A set lives as long as iod, and sees each deport of a disk group.
func TestClosedVolumesAreLetGo(t *testing.T) {
	w := newWorld(t, 1, mib, 2*mib)
	w.snapshot("s", "v")
	w.write("v", 0, 8*page)
	w.settle()
	closed := map[string]weak.Pointer[Volume]{}
	for _, name := range w.names {
		closed[name] = weak.Make(w.volume(name))
		w.volume(name).Close(block.ErrGone)
	}
	w.loop.RunFor(time.Minute)
	w.disks = nil // they remember requests
	runtime.GC()
	for name, v := range closed {
		if v.Value() != nil {
			t.Errorf("something keeps the volume %s", name)
		}
	}
}
