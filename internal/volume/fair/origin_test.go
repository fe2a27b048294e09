package fair

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// goesStraight reports whether a write of a volume reaches the disk whole, after another volume has read there.
func goesStraight(itsHelper bool) bool {
	c := newCrowded()
	c.disks.queues[c.disk].active = nil
	other := c.disks.NewShare()
	other.SetPriority(High)
	if itsHelper {
		c.share.SetHelpers([]*Share{other})
	}
	c.share.Enter()
	other.Enter()
	other.Of(c.disk).Submit(&block.Request{Op: block.Read, Length: 4096, Data: make([]byte, 4096), Owner: &asked{}})
	var got *block.Request
	c.disk.Log = func(r *block.Request) { got = r }
	write := c.write(0)
	return got == &write.Request
}

func TestVolumeDoesNotGiveWayToItsHelper(t *testing.T) {
	if !goesStraight(true) {
		t.Error("a write gives way to the volume's own log")
	}
	if goesStraight(false) {
		t.Error("a write does not give way to another volume")
	}
}

// TestCommonCacheIsANeighbour while it also works for a volume on another disk.
func TestCommonCacheIsANeighbour(t *testing.T) {
	c := newCrowded()
	cache, here, elsewhere := c.disks.NewShare(), c.disks.NewShare(), c.disks.NewShare()
	here.SetHelpers([]*Share{cache})
	elsewhere.SetHelpers([]*Share{cache})
	elsewhere.Enter()
	here.Enter()
	if cache.origin(c.loop.Now()) != cache {
		t.Error("the cache counts for one of two busy volumes")
	}
	c.loop.RunFor(linger)
	here.Enter()
	if cache.origin(c.loop.Now()) != here {
		t.Error("the cache does not count for the only volume that is still busy")
	}
	c.loop.RunFor(linger)
	if cache.origin(c.loop.Now()) != cache {
		t.Error("the cache counts for a volume that is idle")
	}
}

// TestCopyDoesNotGiveWayToItsChecksums, which reach the disk without its flag.
func TestCopyDoesNotGiveWayToItsChecksums(t *testing.T) {
	c := newCrowded()
	c.disks.queues[c.disk].active = nil
	c.share.Leave()
	c.lane.Submit(&block.Request{Op: block.Write, Length: 4096, Data: payload[:4096], Owner: &asked{}})
	var got *block.Request
	c.disk.Log = func(r *block.Request) { got = r }
	copied := &block.Request{Op: block.Write, Flags: block.Background, Length: 1 << 20, Data: payload, Owner: &asked{}}
	c.lane.Submit(copied)
	if got != copied {
		t.Error("the copy went through the queue")
	}
}
