package target

import (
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
