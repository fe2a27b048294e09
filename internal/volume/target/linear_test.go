package target

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"pgregory.net/rapid"

	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// bench is a volume on simulated disks.
type bench struct {
	loop   *volsim.Loop
	rand   *rand.Rand
	disks  map[ID]*volsim.Disk
	volume *Volume
	events []Event
	t      interface {
		Helper()
		Fatalf(string, ...any)
	}
}

func diskID(n int) ID { return ID{0: 0xd1, 15: byte(n)} }

func newBench(t interface {
	Helper()
	Fatalf(string, ...any)
}, seed uint64, disks int, size int64, blockSize int) *bench {
	b := &bench{
		t:     t,
		loop:  volsim.NewLoop(time.Hour),
		rand:  rand.New(rand.NewPCG(seed, 1)),
		disks: map[ID]*volsim.Disk{},
	}
	for i := range disks {
		b.disks[diskID(i)] = volsim.NewDisk(b.loop, b.rand, string(rune('a'+i)), size, blockSize)
	}
	b.start()
	return b
}

// start a volume as a new process does.
func (b *bench) start() {
	b.volume = New(Config{
		Loop: b.loop,
		Disk: func(id ID) block.Device {
			if d := b.disks[id]; d != nil {
				return d
			}
			return nil
		},
		Event: func(e Event) { b.events = append(b.events, e) },
	})
}

// crash the process, and the machine, perhaps. Disks stay.
func (b *bench) crash(power bool) {
	b.loop = volsim.NewLoop(b.loop.Now())
	for i := range len(b.disks) {
		b.disks[diskID(i)].Crash(power, b.loop)
	}
	b.start()
}

func (b *bench) prepare(table *tablepb.Table) (err error) {
	b.t.Helper()
	ended := false
	b.volume.Prepare(table, func(e error) { ended, err = true, e })
	if !b.loop.RunUntil(func() bool { return ended }, time.Minute) {
		b.t.Fatalf("the table is never ready")
	}
	return err
}

func (b *bench) load(table *tablepb.Table) {
	b.t.Helper()
	if err := b.prepare(table); err != nil {
		b.t.Fatalf("%v", err)
	}
	b.volume.Resume(false)
}

// request is one with its own memory.
type request struct {
	block.Request
	done bool
}

func (r *request) Completed(*block.Request) { r.done = true }

func (b *bench) submit(op block.Op, flags block.Flags, offset, length int64, data []byte) *request {
	r := &request{}
	r.Op, r.Flags, r.Offset, r.Length, r.Data, r.Owner = op, flags, offset, length, data, r
	b.volume.Submit(&r.Request)
	return r
}

func (b *bench) do(op block.Op, offset, length int64, data []byte) error {
	b.t.Helper()
	r := b.submit(op, 0, offset, length, data)
	if !b.loop.RunUntil(func() bool { return r.done }, time.Minute) {
		b.t.Fatalf("%s of %d bytes at %d is never answered", op, length, offset)
	}
	return r.Err
}

func extentOf(disk int, offset, length int64) *tablepb.Target {
	id := diskID(disk)
	return &tablepb.Target{
		Length: length,
		Kind:   &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: id[:], Offset: offset}},
	}
}

func concatOf(parts ...*tablepb.Target) *tablepb.Target {
	length := int64(0)
	for _, p := range parts {
		length += p.Length
	}
	return &tablepb.Target{Length: length, Kind: &tablepb.Target_Concat{Concat: &tablepb.Concat{Parts: parts}}}
}

func stripeOf(unit uint32, columns ...*tablepb.Target) *tablepb.Target {
	return &tablepb.Target{
		Length: columns[0].Length * int64(len(columns)),
		Kind:   &tablepb.Target_Stripe{Stripe: &tablepb.Stripe{Unit: unit, Columns: columns}},
	}
}

var volumeID = ID{0: 0xf0, 15: 1}

func tableOf(root *tablepb.Target) *tablepb.Table {
	return &tablepb.Table{Volume: volumeID[:], Name: "dg/v", Generation: 1, BlockSize: 512, Root: root}
}

// TestLayouts: whatever a tree of extents is made of, its blocks are where a naive
// walk of the table finds them, and nothing else has changed.
func TestLayouts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const size, disks, bs = 1 << 20, 4, 512
		b := newBench(t, rapid.Uint64().Draw(t, "seed"), disks, size, bs)
		used := make([]int64, disks)
		var tree func(length int64, depth int) *tablepb.Target
		tree = func(length int64, depth int) *tablepb.Target {
			kind := rapid.IntRange(0, 2).Draw(t, "kind")
			switch {
			case depth < 3 && kind == 1 && length > bs:
				cut := rapid.Int64Range(1, length/bs-1).Draw(t, "cut") * bs
				return concatOf(tree(cut, depth+1), tree(length-cut, depth+1))
			case depth < 3 && kind == 2 && length%(2*2048) == 0:
				return stripeOf(2048, tree(length/2, depth+1), tree(length/2, depth+1))
			}
			disk := rapid.IntRange(0, disks-1).Draw(t, "disk")
			used[disk] += length
			return extentOf(disk, used[disk]-length, length)
		}
		length := rapid.Int64Range(1, 60).Draw(t, "length") * 4096
		table := tableOf(tree(length, 0))
		b.load(table)

		model := make([]byte, length)
		for range rapid.IntRange(1, 30).Draw(t, "requests") {
			from := rapid.Int64Range(0, length/bs-1).Draw(t, "from") * bs
			n := rapid.Int64Range(1, (length-from)/bs).Draw(t, "blocks") * bs
			data := make([]byte, n)
			op := rapid.SampledFrom([]block.Op{block.Read, block.Write, block.Zero, block.Flush}).Draw(t, "op")
			switch op {
			case block.Read:
				if err := b.do(op, from, n, data); err != nil || !bytes.Equal(data, model[from:from+n]) {
					t.Fatalf("read %d bytes at %d wrongly: %v", n, from, err)
				}
			case block.Write:
				for i := range data {
					data[i] = byte(b.rand.Uint32())
				}
				copy(model[from:], data)
				if err := b.do(op, from, n, data); err != nil {
					t.Fatalf("%v", err)
				}
			default:
				if op == block.Zero {
					clear(model[from : from+n])
				}
				if err := b.do(op, from, n, nil); err != nil {
					t.Fatalf("%v", err)
				}
			}
		}
		seen := int64(0)
		for at := int64(0); at < length; at += bs {
			disk, offset := locate(table.Root, at)
			if !bytes.Equal(b.disks[disk].Bytes()[offset:offset+bs], model[at:at+bs]) {
				t.Fatalf("block %d is not on disk %s at %d", at/bs, disk, offset)
			}
			if !bytes.Equal(model[at:at+bs], make([]byte, bs)) {
				seen++
			}
		}
		for _, d := range b.disks {
			for at := int64(0); at < size; at += bs {
				if !bytes.Equal(d.Bytes()[at:at+bs], make([]byte, bs)) {
					seen--
				}
			}
		}
		if seen != 0 {
			t.Fatalf("%d blocks too many have been written", -seen)
		}
	})
}

// locate walks a table block by block: unit after unit, part after part.
func locate(t *tablepb.Target, at int64) (ID, int64) {
	switch kind := t.Kind.(type) {
	case *tablepb.Target_Concat:
		for _, p := range kind.Concat.Parts {
			if at < p.Length {
				return locate(p, at)
			}
			at -= p.Length
		}
	case *tablepb.Target_Stripe:
		column, row := 0, int64(0)
		for at >= int64(kind.Stripe.Unit) {
			at -= int64(kind.Stripe.Unit)
			if column++; column == len(kind.Stripe.Columns) {
				column, row = 0, row+1
			}
		}
		return locate(kind.Stripe.Columns[column], row*int64(kind.Stripe.Unit)+at)
	}
	return ID(t.GetExtent().Disk), t.GetExtent().Offset + at
}

// TestTableChangesUnderLoad: requests of a changing table are slow, never wrong.
func TestTableChangesUnderLoad(t *testing.T) {
	b := newBench(t, 1, 2, 1<<20, 512)
	old := tableOf(extentOf(0, 0, 8192))
	old.Generation = 2

	early := b.submit(block.Write, 0, 0, 512, bytes.Repeat([]byte{1}, 512))
	b.loop.RunFor(time.Second)
	if early.done {
		t.Fatal("a volume without a table has answered")
	}
	b.load(old)
	b.loop.RunFor(time.Second)
	if !early.done || early.Err != nil {
		t.Fatalf("a request from before the first table: done %t, %v", early.done, early.Err)
	}

	b.submit(block.Write, 0, 512, 512, bytes.Repeat([]byte{2}, 512))
	grown := tableOf(concatOf(extentOf(0, 0, 8192), extentOf(1, 4096, 8192)))
	grown.Generation = 3
	ready := false
	b.volume.Prepare(grown, func(err error) {
		if err != nil || b.disks[diskID(0)].Bytes()[512] != 2 {
			t.Errorf("prepared with %v while a disk was busy", err)
		}
		ready = true
	})
	held := b.submit(block.Read, 0, 512, 512, make([]byte, 512))
	b.loop.RunFor(time.Second)
	if !ready || held.done || b.volume.Info().Size != 8192 || b.volume.State().Held < time.Second {
		t.Fatalf(
			"ready %t, a held request done %t, size %d, held %v",
			ready,
			held.done,
			b.volume.Info().Size,
			b.volume.State().Held,
		)
	}
	b.volume.Resume(true)
	b.loop.RunFor(time.Second)
	if !held.done || held.Err != nil || held.Data[0] != 2 || b.volume.Info().Size != 8192 {
		t.Fatalf("after an abort: done %t, %v, %d", held.done, held.Err, held.Data[0])
	}
	b.load(grown)
	if err := b.do(block.Write, 8192, 512, bytes.Repeat([]byte{3}, 512)); err != nil ||
		b.disks[diskID(1)].Bytes()[4096] != 3 {
		t.Fatalf("the grown part: %v", err)
	}

	// Held requests beyond the end of a smaller table have an error, and no other device's data.
	b.volume.Prepare(tableOfGeneration(4, extentOf(0, 0, 4096)), func(err error) {
		if err != nil {
			t.Error(err)
		}
	})
	beyond := b.submit(block.Write, 0, 8192, 512, make([]byte, 512))
	b.loop.RunFor(time.Second)
	b.volume.Resume(false)
	b.loop.RunFor(time.Second)
	if !errors.Is(beyond.Err, block.ErrNoSpace) {
		t.Errorf("a write beyond the new end: %v", beyond.Err)
	}

	if err := b.prepare(old); err == nil {
		t.Error("an older table was taken")
	}
	if err := b.do(block.Read, 0, 512, make([]byte, 512)); err != nil {
		t.Errorf("a refused table left the volume held: %v", err)
	}
	stopped := errors.New("never called")
	b.volume.Stop(func(err error) { stopped = err })
	b.loop.RunFor(time.Second)
	if stopped != nil {
		t.Error(stopped)
	}
	last := b.submit(block.Read, 0, 0, 512, make([]byte, 512))
	b.loop.RunFor(time.Second)
	if last.done {
		t.Error("a stopped volume answers")
	}
	b.volume.Refuse(block.ErrFenced)
	b.loop.RunFor(time.Second)
	if !last.done || !errors.Is(last.Err, block.ErrFenced) {
		t.Errorf("a refused request: %t, %v", last.done, last.Err)
	}
}

func tableOfGeneration(g uint64, root *tablepb.Target) *tablepb.Table {
	t := tableOf(root)
	t.Generation = g
	return t
}

// TestBadTables are refused and change nothing.
func TestBadTables(t *testing.T) {
	b := newBench(t, 1, 2, 1<<20, 512)
	b.load(tableOf(extentOf(0, 0, 8192)))
	deep := extentOf(0, 0, 4096)
	for range 20 {
		deep = concatOf(deep)
	}
	other := tableOf(extentOf(0, 0, 8192))
	other.Volume = make([]byte, 16)
	for name, table := range map[string]*tablepb.Table{
		"nothing":           nil,
		"no root":           tableOf(nil),
		"another volume":    other,
		"an unknown disk":   tableOf(extentOf(7, 0, 4096)),
		"beyond the disk":   tableOf(extentOf(0, 1<<20-512, 4096)),
		"overflow":          tableOf(extentOf(0, 1<<62, 1<<62)),
		"negative":          tableOf(extentOf(0, -512, 4096)),
		"half a block":      tableOf(extentOf(0, 0, 4097)),
		"too deep":          tableOf(deep),
		"no parts":          tableOf(&tablepb.Target{Length: 512, Kind: &tablepb.Target_Concat{}}),
		"parts of a length": tableOf(&tablepb.Target{Length: 512, Kind: concatOf(extentOf(0, 0, 1024)).Kind}),
		"odd unit":          tableOf(stripeOf(1000, extentOf(0, 0, 8192), extentOf(1, 0, 8192))),
		"unit 0":            tableOf(stripeOf(0, extentOf(0, 0, 8192), extentOf(1, 0, 8192))),
		"uneven columns":    tableOf(stripeOf(512, extentOf(0, 0, 8192), extentOf(1, 0, 4096))),
	} {
		if err := b.prepare(table); err == nil {
			t.Errorf("%s: taken", name)
		}
		if err := b.do(block.Read, 0, 512, make([]byte, 512)); err != nil {
			t.Errorf("%s: then the old table fails: %v", name, err)
		}
	}
}

// TestZeroAndMissing parts of a volume.
func TestZeroAndMissing(t *testing.T) {
	b := newBench(t, 1, 1, 1<<20, 512)
	hole := &tablepb.Target{Length: 4096, Kind: &tablepb.Target_Zero{}}
	gone := &tablepb.Target{
		Length: 4096,
		Kind:   &tablepb.Target_Missing{Missing: &tablepb.Missing{Reason: "disk d7 was removed"}},
	}
	b.load(tableOf(concatOf(extentOf(0, 0, 4096), gone)))
	if err := b.do(block.Write, 0, 4096, make([]byte, 4096)); err != nil {
		t.Errorf("what is here: %v", err)
	}
	for _, op := range []block.Op{block.Read, block.Write, block.Flush} {
		if err := b.do(op, 2048, 4096, make([]byte, 4096)); !errors.Is(err, block.ErrGone) {
			t.Errorf("%s of what is missing: %v", op, err)
		}
	}
	b.load(tableOf(hole))
	data := bytes.Repeat([]byte{1}, 4096)
	if err := b.do(block.Read, 0, 4096, data); err != nil || !bytes.Equal(data, make([]byte, 4096)) {
		t.Errorf("zeroes: %v", err)
	}
	if err := b.do(block.Write, 0, 4096, data); !errors.Is(err, block.ErrReadOnly) {
		t.Errorf("a write to zeroes: %v", err)
	}
}

func benchmark(b *testing.B, table *tablepb.Table, op block.Op, length int64) {
	loop := volsim.NewLoop(0)
	disks := map[ID]block.Device{}
	v := New(Config{Loop: loop, Event: func(Event) {}, Disk: func(id ID) block.Device {
		if disks[id] == nil {
			disks[id] = &block.Memory{Loop: loop, Data: make([]byte, 8<<20)}
		}
		return disks[id]
	}})
	v.Prepare(table, func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	})
	for !v.prepared {
		loop.Step()
	}
	v.Resume(false)
	r := &request{}
	r.Op, r.Length, r.Data, r.Owner = op, length, make([]byte, length), r
	blocks := v.Info().Size / length
	fill := &request{}
	fill.Op, fill.Length, fill.Owner = block.Zero, v.Info().Size, fill
	v.Submit(&fill.Request)
	loop.RunFor(5 * time.Second) // so that nothing is in recovery
	b.SetBytes(length)
	b.ReportAllocs()
	i := int64(0)
	for b.Loop() {
		i++
		r.Offset, r.done = i*7919%blocks*length, false
		v.Submit(&r.Request)
		for !r.done {
			loop.Step()
		}
	}
}

func BenchmarkLinearRead4K(b *testing.B) {
	benchmark(b, tableOf(extentOf(0, 0, 8<<20)), block.Read, 4096)
}

func BenchmarkStripeWrite1M(b *testing.B) {
	benchmark(b, tableOf(stripeOf(65536, extentOf(0, 0, 4<<20), extentOf(1, 0, 4<<20))), block.Write, 1<<20)
}

// TestAbortAtAnyTime of a Prepare leaves a volume that works, and takes the next table.
func TestAbortAtAnyTime(t *testing.T) {
	for steps := range 40 {
		b := newBench(t, uint64(steps), 3, 8<<20, 512)
		table := summedOf(region, mirrorSize, 0, 1)
		b.load(table)
		for i := range int64(20) {
			b.submit(block.Write, 0, i*37*512, 512, pattern(512, 1))
		}
		away := next(table, active, detached)
		b.volume.Prepare(away, func(error) {})
		for range steps {
			b.loop.Step()
		}
		b.volume.Resume(true)
		if err := b.do(block.Write, 0, 4096, pattern(4096, 2)); err != nil {
			t.Fatalf("aborted after %d events: %v", steps, err)
		}
		b.load(next(away))
		if err := b.do(block.Write, 0, 4096, pattern(4096, 2)); err != nil {
			t.Fatalf("aborted after %d events, then detached: %v", steps, err)
		}
	}
}

// TestChecked: a request that was right when it began to arrive may be wrong when it is there.
func TestChecked(t *testing.T) {
	b := newBench(t, 1, 1, 1<<20, 512)
	table := tableOf(extentOf(0, 0, 64<<10))
	b.load(table)
	small := tableOf(extentOf(0, 0, 32<<10))
	small.Generation, small.ReadOnly = 2, true
	data := make([]byte, 4096)
	for _, held := range []bool{true, false} {
		if held {
			b.volume.Prepare(small, func(error) {})
			b.loop.RunFor(time.Second)
		}
		beyond := b.submit(block.Read, 0, 32<<10, 4096, data)
		write := b.submit(block.Write, 0, 0, 4096, data)
		if held {
			b.volume.Resume(false)
		}
		b.loop.RunFor(time.Second)
		if !beyond.done || !errors.Is(beyond.Err, block.ErrInvalid) {
			t.Errorf("held %t: a read beyond the end: done %t, %v", held, beyond.done, beyond.Err)
		}
		if !write.done || !errors.Is(write.Err, block.ErrReadOnly) {
			t.Errorf("held %t: a write to a read-only volume: done %t, %v", held, write.done, write.Err)
		}
	}
}

// TestLastDiskIsBack: what has no other copy goes on with the disk when it is back, as another device. It may have
// forgotten what was not flushed: whoever flushes next is told.
func TestLastDiskIsBack(t *testing.T) {
	for name, table := range map[string]*tablepb.Table{
		"extent":     tableOf(extentOf(0, 0, mirrorSize)),
		"mirror":     summedOf(region, mirrorSize, 0),
		"two plexes": summedOf(region, mirrorSize, 0, 1),
	} {
		for _, unflushed := range []bool{true, false} {
			b := newBench(t, 1, 2, 8<<20, 512)
			b.load(table)
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Errorf("%s, unflushed %t: %v", name, unflushed, err)
				}
			}
			must(b.do(block.Write, 0, 64<<10, pattern(64<<10, 1)))
			must(b.do(block.Flush, 0, 0, nil))
			if unflushed {
				must(b.do(block.Write, 64<<10, 64<<10, pattern(64<<10, 2)))
			}
			old := b.disks[diskID(0)]
			old.Fault = func(*block.Request) error { return block.ErrGone }
			b.loop.RunFor(10 * time.Millisecond)
			old.Crash(true, b.loop)
			back := *old
			back.Fault = nil
			b.disks[diskID(0)] = &back
			b.load(next(table))
			if name == "two plexes" {
				_ = b.submit(block.Flush, 0, 0, 0, nil)
				b.loop.RunFor(time.Second)
				if count[PlexFailed](b) == 0 {
					t.Error("a plex that may have forgotten something has not failed")
				}
				continue
			}
			if err := b.do(block.Flush, 0, 0, nil); (err != nil) != unflushed {
				t.Errorf("%s, unflushed %t: the next flush says %v", name, unflushed, err)
			}
			must(b.do(block.Flush, 0, 0, nil))
			for range 2 { // before and after what may differ was looked at
				data := make([]byte, 128<<10)
				must(b.do(block.Read, 0, int64(len(data)), data))
				if !bytes.Equal(data[:64<<10], pattern(64<<10, 1)) {
					t.Errorf("%s: what was flushed is lost", name)
				}
				b.loop.RunFor(time.Minute)
			}
			must(b.do(block.Write, 64<<10, 64<<10, pattern(64<<10, 3)))
		}
	}
}
