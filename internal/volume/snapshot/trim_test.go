package snapshot

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestTrimOfHolesChangesNothing, and one of data still does.
func TestTrimOfHolesChangesNothing(t *testing.T) {
	w := newWorld(t, thinSeeds, 4<<20, 4<<20)
	w.disks["v"].Put(make([]byte, w.length), 0)
	w.write("v", 1<<20, page)
	want, id := w.content("v"), w.take("v", true)
	w.write("v", 3<<20, page) // only the log has it
	w.must(w.do("v", block.Request{Op: block.Zero, Flags: block.Unmap, Length: w.length}))
	w.expect("v", make([]byte, w.length))
	var changed int64
	for _, r := range w.changes("v", id) {
		changed += r.Length
	}
	if changed == 0 || changed > w.length/8 {
		t.Errorf("%d of %d bytes count as changed", changed, w.length)
	}
	w.show("then", "v", id)
	w.expect("then", want)
}
