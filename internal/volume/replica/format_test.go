package replica

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func golden(t *testing.T, name string, b []byte) {
	t.Helper()
	path, got := "testdata/"+name+".hex", hex.Dump(bytes.TrimRight(b, "\x00"))
	testkit.GoldenFormat(t, path, got)
}

func sampleMark() mark {
	return mark{1 << 20, 100, 1e18, 0xabcd,
		&logContext{epochs: []*replicapb.Epoch{{Id: 9, Term: 2, From: page, Primary: "a"}}}}
}

func sampleBatch() *batch {
	after := sampleMark()
	b := &batch{from: after.offset, data: bytes.Repeat([]byte("holdfast"), 2*page/8), entries: []entry{
		{volume: 1, offset: 8192, length: 512, at: page}, {volume: 2, offset: 1 << 32, length: 1 << 20, flags: 3},
	}}
	b.end = mark{offset: after.offset + 2*page, writes: 102, time: 1e18 + 1, logContext: after.logContext}
	encodeBatch(b, after.sum)
	batchHeader(b.data).stamp(0x5a17, page)
	return b
}

func sampleHeader(t testing.TB) (*replicapb.Header, []byte) {
	h := &replicapb.Header{
		Replica: bytes.Repeat([]byte{7}, 16), Serial: 3, Applied: sampleMark().proto(), Bound: 2 << 20, Role: primary,
		Circle: &replicapb.Circle{Size: 8 << 20, Former: 8 << 20, Salt: 0x5a17}, Term: 2, Primary: "a",
		Links: []*replicapb.LinkRecord{{Member: "b", Offset: page, Writes: 1, Listed: true}},
	}
	b, err := encodeHeader(ID{1}, h)
	if err != nil {
		t.Fatal(err)
	}
	return h, b
}

func TestFormats(t *testing.T) {
	b := sampleBatch()
	golden(t, "batch", b.data[:page])
	if got, err := decodeBatch(b.data, sampleMark()); err != nil || got.end.sum != b.end.sum || len(got.entries) != 2 {
		t.Errorf("batch: %v, %v", got, err)
	}
	if h := batchHeader(b.data); !h.at(1<<20, 0x5a17) || h.at(1<<20, 0x5a18) || h.at(9<<20, 0x5a17) {
		t.Error("a batch counts in another log or lap")
	}
	h, encoded := sampleHeader(t)
	golden(t, "header", encoded)
	if got, err := decodeHeader(ID{1}, encoded); err != nil || !proto.Equal(got, h) {
		t.Errorf("header: %v, %v", got, err)
	}
	if _, err := decodeHeader(ID{2}, encoded); err == nil {
		t.Error("a header counts in another volume")
	}
	le.PutUint32(encoded[12:], bunkerVersion+1)
	le.PutUint32(encoded[8:], checksum(checksum(0, append([]byte{1}, make([]byte, 15)...)), encoded[12:]))
	if _, err := decodeHeader(ID{1}, encoded); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("a younger format: %v", err)
	}
	h.Pledge = &replicapb.Pledge{Id: 0x91ed, Members: []string{"b"}, Ending: []string{"c"}}
	encoded, err := encodeHeader(ID{1}, h)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "header-pledged", encoded)
	h.Pledge.Bunkers = map[string]string{"b": "k"}
	h.Bunker, h.Replay = true, &replicapb.Replay{Bunker: "k", Forced: true}
	if encoded, err = encodeHeader(ID{1}, h); err != nil {
		t.Fatal(err)
	}
	golden(t, "header-bunker", encoded)
	entries, buffer := make([]int64, entriesPerPage), make([]byte, page)
	entries[0], entries[2] = page, 1<<40
	encodeMapPage(ID{1}, 5, entries, buffer)
	if golden(t, "map", buffer); !decodeMapPage(ID{1}, 5, entries, buffer) || decodeMapPage(ID{1}, 6, entries, buffer) {
		t.Error("a page of the map does not count, or counts elsewhere")
	}
}

func FuzzBatch(f *testing.F) {
	f.Add(sampleBatch().data[batchFixed:batchFixed+2*entrySize], uint32(2*page))
	f.Fuzz(func(t *testing.T, entries []byte, length uint32) {
		h := batchHeader(sampleBatch().data)
		le.PutUint32(h[56:], uint32(copy(h[batchFixed:page], entries)/entrySize))
		le.PutUint32(h[36:], length)
		le.PutUint32(h[60:], h.shared()) // else the checksum would hide everything from the fuzzer
		if b, err := decodeBatch(h, sampleMark()); err == nil {
			var x index
			x.add(b)
			if x.remove(b); x.size != 0 || len(x.buckets) != 0 || b.end.offset-b.from > int64(len(h)) {
				t.Errorf("accepted: %+v", b.entries)
			}
		}
	})
}

func FuzzHeader(f *testing.F) {
	_, b := sampleHeader(f)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= headerFixed {
			le.PutUint32(b[16:], uint32(len(b)))
			le.PutUint32(b[8:], checksum(checksum(0, make([]byte, 16)), b[12:]))
		}
		if h, err := decodeHeader(ID{}, b); err == nil {
			ringLayout{h.Circle}.locate(h.Applied.Offset)
		}
	})
}

// A ring that grows at any time moves nothing, and knows exactly what it has overwritten.
func TestCircleGrows(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		c, has := ringLayout{&replicapb.Circle{Size: 8, Former: 8}}, map[int64]int64{}
		for end := int64(0); end < 100; end++ {
			if random.IntN(12) == 0 {
				c = ringLayout{c.grown(end, c.Size+1+random.Int64N(9))}
			}
			for offset := c.oldest(end); offset < end; offset++ {
				if at, _ := c.locate(offset); has[at] != offset || c.limit(offset) < end {
					t.Fatalf("%v up to %d has %d where %d should be", c, end, has[at], offset)
				}
			}
			at, _ := c.locate(end)
			if old, used := has[at]; used && old >= c.Floor && c.limit(old) != end {
				t.Fatalf("%v: %d overwrites %d", c, end, old)
			}
			has[at] = end
		}
	}
}

func TestChangedBytesOfAVolumeThatOutgrewTheMap(t *testing.T) {
	for _, length := range []int64{512, 100 * page, entriesPerPage * page, 1300*page + 512} {
		m, v := newChangeMap(1), &replicapb.Volume{Length: length, FirstEntry: 500, RegionShift: 12}
		m.note(v, length/3, 1, 1)
		m.note(v, length-1, 1, 1)
		c, changed, want := &replicapb.Config{Volumes: []*replicapb.Volume{v}}, m.since(0), int64(0)
		for s := range m.spans(c, func(*replicapb.Volume, int64) selection { return changed }) {
			want += s.length
		}
		if got := m.bytesSince(c, 0); got != want {
			t.Errorf("of %d bytes %d have changed, want %d", length, got, want)
		}
	}
}
