package ring

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestSharedCache: a flush joins none that is on its way, because a write may have ended on another path since.
func TestSharedCache(t *testing.T) {
	s := &script{}
	l := &Loop{machine: s}
	d := &Disk{loop: l, path: "disk"}
	d.ShareCache()
	first, second := &asked{}, &asked{}
	for _, a := range []*asked{first, second} {
		a.Op, a.Owner = block.Flush, a
		d.Submit(&a.Request)
	}
	s.calls[0].owner.ended(s.calls[0], 0)
	if l.turn(); !first.done || second.done || len(s.calls) != 2 {
		t.Errorf("done: %v and %v, with %d calls", first.done, second.done, len(s.calls))
	}
}
