package target

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

const (
	thinSize   = 16 << 20
	thinRegion = 64 << 10
	// thinData is where a thinRig has its only block.
	thinData = 5<<20 + 3*page
)

// A thinRig is a mirror with checksums and one written block, on disks with holes.
type thinRig struct {
	t      *testing.T
	loop   *volsim.Loop
	disks  []*volsim.Disk
	volume *Volume
	// moved counts the bytes of data that were read, written or zeroed; sums those of checksum pages written.
	moved, sums int64
}

func newThinRig(t *testing.T) *thinRig {
	r := &thinRig{t: t, loop: volsim.NewLoop(time.Hour)}
	sums := thinSize + MapLength(thinSize, thinRegion)
	for range 3 {
		d := volsim.NewDisk(r.loop, rand.New(rand.NewPCG(1, 2)), "d", sums+SumsLength(thinSize), simBlock)
		d.Thin()
		d.Log = func(q *block.Request) {
			switch {
			case q.Op == block.Status:
			case q.Offset < thinSize:
				r.moved += q.Length
			case q.Offset >= sums+sumsJournal && q.Op != block.Read:
				r.sums += q.Length
			}
		}
		r.disks = append(r.disks, d)
	}
	r.volume = New(Config{
		Loop: r.loop, Event: func(Event) {}, Disk: func(id ID) block.Device { return r.disks[id[15]] },
	})
	r.load(active, active)
	r.do(&block.Request{Op: block.Write, Offset: thinData, Length: page, Data: bytes.Repeat([]byte{7}, page)})
	return r
}

// load a table, and wait until all work has ended.
func (r *thinRig) load(states ...tablepb.PlexState) {
	id, maps := ID{0: 0xaa}, MapLength(thinSize, thinRegion)
	m := &tablepb.Mirror{Id: id[:], Region: thinRegion, Checksums: true}
	for i, state := range states {
		m.Plexes = append(m.Plexes, &tablepb.Plex{
			Number: uint32(i), State: state, Data: extentOf(i, 0, thinSize), Map: extentOf(i, thinSize, maps),
			Sums: extentOf(i, thinSize+maps, SumsLength(thinSize)),
		})
	}
	root := &tablepb.Target{Length: thinSize, Kind: &tablepb.Target_Mirror{Mirror: m}}
	r.volume.Prepare(tableOf(root), func(err error) {
		if err != nil {
			r.t.Fatal(err)
		}
		r.volume.Resume(false)
	})
	r.loop.RunFor(time.Minute)
}

// Completed implements [block.Owner].
func (r *thinRig) Completed(q *block.Request) {
	if q.Err != nil {
		r.t.Fatalf("%v: %v", q.Op, q.Err)
	}
}

func (r *thinRig) do(q *block.Request) {
	q.Owner = r
	r.volume.Submit(q)
	r.loop.RunFor(time.Minute)
}

// data is what is not called a hole.
func (r *thinRig) data() (data block.Spans) {
	for at := int64(0); at < thinSize; {
		q := &block.Request{Op: block.Status, Offset: at, Length: thinSize - at}
		r.do(q)
		holes, end := block.Holes(at, q.Extents)
		data, at = append(data, holes.Gaps(at, end)...), end
	}
	return data
}

func (r *thinRig) scrub() {
	if err := r.volume.Scrub(false, 0); err != nil {
		r.t.Fatal(err)
	}
	r.loop.RunFor(time.Minute)
}

// costs fails if some work moves more data, or writes more pages of checksums.
func (r *thinRig) costs(what string, bytes, pages int64, work func()) {
	r.t.Helper()
	r.moved, r.sums = 0, 0
	work()
	if r.moved > bytes || r.sums > pages*page {
		r.t.Errorf("%s has moved %d bytes, and written %d pages of checksums", what, r.moved, r.sums/page)
	}
}

func TestHolesCostNothing(t *testing.T) {
	r := newThinRig(t)
	if got := r.data(); len(got) != 1 || got[0] != (block.Span{From: thinData, To: thinData + page}) {
		t.Errorf("data is at %v", got)
	}
	r.costs("a read", 1<<20+2*page, 0, func() { // and a probe of both plexes
		r.do(&block.Request{Op: block.Read, Offset: 9 << 20, Length: 1 << 20, Data: make([]byte, 1<<20)})
	})
	r.costs("a scrub", 8*page, 0, r.scrub)
	r.costs("a new plex", 2*page, 4, func() { r.load(active, active, tablepb.PlexState_PLEX_STATE_NEW) })
	r.load(active, active, active)
	r.costs("a discard", 6*page, 3, func() {
		r.do(&block.Request{Op: block.Zero, Flags: block.Unmap, Length: thinSize})
	})
	if got := r.data(); got != nil {
		t.Errorf("after a discard, data is at %v", got)
	}
}

func TestLostBlockIsNoHole(t *testing.T) {
	for name, work := range map[string]func(*thinRig){
		"scrub":    (*thinRig).scrub,
		"new plex": func(r *thinRig) { r.load(active, active, tablepb.PlexState_PLEX_STATE_NEW) },
	} {
		r := newThinRig(t)
		for _, d := range r.disks {
			d.Put(make([]byte, page), thinData)
		}
		if got := r.data(); got.Bytes() != page {
			t.Errorf("data is at %v", got)
		}
		work(r)
		if lost := r.volume.State().Mirrors[0].Lost; lost != 1 {
			t.Errorf("a %s has found %d lost blocks", name, lost)
		}
	}
}

func TestScrubFillsAHoleOfOnePlex(t *testing.T) {
	r := newThinRig(t)
	r.disks[0].Put(make([]byte, page), thinData)
	r.scrub()
	if r.disks[0].Bytes()[thinData] != 7 {
		t.Error("the plex still lacks the block")
	}
}
