package target

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestWriterInOrder waits for neither maps nor checksums, and a plex that leaves lacks only what it has written.
func TestWriterInOrder(t *testing.T) {
	const regions = 600
	took := func(bare bool) (*Volume, time.Duration) {
		v, loop := timedMirror(t, 1<<14, 1<<20, bare)
		b, data := &bench{t: t, loop: loop, volume: v}, make([]byte, 128<<10)
		began := loop.Now()
		for at := int64(0); at < regions<<20; at += int64(len(data)) {
			b.must(block.Write, at, data)
		}
		return v, loop.Now() - began
	}
	_, bare := took(true)
	v, full := took(false)
	if share := float64(bare) / float64(full); share < 0.98 {
		t.Errorf("the mirror keeps %.2f of its speed with maps and checksums", share)
	}
	d := &v.mirrors[0].dirty
	if written := d.written().count(); written != regions || d.used <= regions {
		t.Errorf("%d regions count as written, and %d as dirty", written, d.used)
	}
}

// TestBurstOfRandomWrites seldom waits for the maps, and a trickle makes no region dirty that it has not written.
func TestBurstOfRandomWrites(t *testing.T) {
	const area = 1 << 30
	write := func(bare bool, writes int, pause time.Duration) (*dirty, time.Duration) {
		v, loop := timedMirror(t, 1<<14, 1<<20, bare)
		b, data := &bench{t: t, loop: loop, volume: v}, make([]byte, page)
		random, began := rand.New(rand.NewPCG(1, 2)), loop.Now()
		for range writes {
			b.must(block.Write, random.Int64N(area/page)*page, data)
			loop.RunFor(pause)
		}
		return &v.mirrors[0].dirty, loop.Now() - began
	}
	_, bare := write(true, 2000, 0)
	// The first reads of checksums alone take an eighth. With a wait in each region the share is below 0.5.
	if _, full := write(false, 2000, 0); float64(bare)/float64(full) < 0.8 {
		t.Errorf("the burst takes %v, and %v without maps and checksums", full, bare)
	}
	if d, _ := write(false, 150, 200*time.Millisecond); d.written().count() != int64(d.used) {
		t.Errorf("a trickle has written %d regions, and %d are dirty", d.written().count(), d.used)
	}
}
