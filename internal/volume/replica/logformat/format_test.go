package logformat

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

func sampleMark() Mark {
	return Mark{1 << 20, 100, 1e18, 0xabcd,
		&Context{Epochs: []*replicapb.Epoch{{Id: 9, Term: 2, From: Page, Primary: "a"}}}}
}

func sampleBatch() *Batch {
	after := sampleMark()
	b := &Batch{From: after.Offset, Data: bytes.Repeat([]byte("holdfast"), 2*Page/8), Entries: []Entry{
		{Volume: 1, Offset: 8192, Length: 512, At: Page}, {Volume: 2, Offset: 1 << 32, Length: 1 << 20, Flags: 3},
	}}
	b.End = Mark{Offset: after.Offset + 2*Page, Writes: 102, Time: 1e18 + 1, Context: after.Context}
	EncodeBatch(b, after.Sum)
	BatchHeader(b.Data).Stamp(0x5a17, Page)
	return b
}

func sampleHeader(t testing.TB) (*replicapb.Header, []byte) {
	h := &replicapb.Header{
		Replica: bytes.Repeat([]byte{7}, 16), Serial: 3, Applied: sampleMark().Proto(), Bound: 2 << 20,
		Role:   replicapb.Role_ROLE_PRIMARY,
		Circle: &replicapb.Circle{Size: 8 << 20, Former: 8 << 20, Salt: 0x5a17}, Term: 2, Primary: "a",
		Links: []*replicapb.LinkRecord{{Member: "b", Offset: Page, Writes: 1, Listed: true}},
	}
	b, err := EncodeHeader(ID{1}, h)
	if err != nil {
		t.Fatal(err)
	}
	return h, b
}

func TestFormats(t *testing.T) {
	b := sampleBatch()
	golden(t, "batch", b.Data[:Page])
	if got, err := DecodeBatch(b.Data, sampleMark()); err != nil || got.End.Sum != b.End.Sum || len(got.Entries) != 2 {
		t.Errorf("batch: %v, %v", got, err)
	}
	if h := BatchHeader(b.Data); !h.At(1<<20, 0x5a17) || h.At(1<<20, 0x5a18) || h.At(9<<20, 0x5a17) {
		t.Error("a batch counts in another log or lap")
	}
	h, encoded := sampleHeader(t)
	golden(t, "header", encoded)
	if got, err := DecodeHeader(ID{1}, encoded); err != nil || !proto.Equal(got, h) {
		t.Errorf("header: %v, %v", got, err)
	}
	if _, err := DecodeHeader(ID{2}, encoded); err == nil {
		t.Error("a header counts in another volume")
	}
	le.PutUint32(encoded[12:], bunkerVersion+1)
	le.PutUint32(encoded[8:], Checksum(Checksum(0, append([]byte{1}, make([]byte, 15)...)), encoded[12:]))
	if _, err := DecodeHeader(ID{1}, encoded); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("a younger format: %v", err)
	}
	h.Pledge = &replicapb.Pledge{Id: 0x91ed, Members: []string{"b"}, Ending: []string{"c"}}
	encoded, err := EncodeHeader(ID{1}, h)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "header-pledged", encoded)
	h.Pledge.Bunkers = map[string]string{"b": "k"}
	h.Bunker, h.Replay = true, &replicapb.Replay{Bunker: "k", Forced: true}
	if encoded, err = EncodeHeader(ID{1}, h); err != nil {
		t.Fatal(err)
	}
	golden(t, "header-bunker", encoded)
	entries, buffer := make([]int64, EntriesPerPage), make([]byte, Page)
	entries[0], entries[2] = Page, 1<<40
	EncodeMapPage(ID{1}, 5, entries, buffer)
	if golden(t, "map", buffer); !DecodeMapPage(ID{1}, 5, entries, buffer) || DecodeMapPage(ID{1}, 6, entries, buffer) {
		t.Error("a page of the map does not count, or counts elsewhere")
	}
}

func FuzzBatch(f *testing.F) {
	f.Add(sampleBatch().Data[batchFixed:batchFixed+2*entrySize], uint32(2*Page))
	f.Fuzz(func(t *testing.T, entries []byte, length uint32) {
		h := BatchHeader(sampleBatch().Data)
		le.PutUint32(h[56:], uint32(copy(h[batchFixed:Page], entries)/entrySize))
		le.PutUint32(h[36:], length)
		le.PutUint32(h[60:], h.shared()) // else the checksum would hide everything from the fuzzer
		if b, err := DecodeBatch(h, sampleMark()); err == nil {
			var x Index
			x.Add(b)
			if x.Remove(b); x.Size != 0 || len(x.buckets) != 0 || b.End.Offset-b.From > int64(len(h)) {
				t.Errorf("accepted: %+v", b.Entries)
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
			le.PutUint32(b[8:], Checksum(Checksum(0, make([]byte, 16)), b[12:]))
		}
		if h, err := DecodeHeader(ID{}, b); err == nil {
			Ring{h.Circle}.Locate(h.Applied.Offset)
		}
	})
}

// A ring that grows at any time moves nothing, and knows exactly what it has overwritten.
func TestCircleGrows(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		c, has := Ring{&replicapb.Circle{Size: 8, Former: 8}}, map[int64]int64{}
		for end := int64(0); end < 100; end++ {
			if random.IntN(12) == 0 {
				c = Ring{c.Grown(end, c.Size+1+random.Int64N(9))}
			}
			for offset := c.Oldest(end); offset < end; offset++ {
				if at, _ := c.Locate(offset); has[at] != offset || c.Limit(offset) < end {
					t.Fatalf("%v up to %d has %d where %d should be", c, end, has[at], offset)
				}
			}
			at, _ := c.Locate(end)
			if old, used := has[at]; used && old >= c.Floor && c.Limit(old) != end {
				t.Fatalf("%v: %d overwrites %d", c, end, old)
			}
			has[at] = end
		}
	}
}

func TestChangedBytesOfAVolumeThatOutgrewTheMap(t *testing.T) {
	for _, length := range []int64{512, 100 * Page, EntriesPerPage * Page, 1300*Page + 512} {
		m, v := NewChangeMap(1), &replicapb.Volume{Length: length, FirstEntry: 500, RegionShift: 12}
		m.Note(v, length/3, 1, 1)
		m.Note(v, length-1, 1, 1)
		c, changed, want := &replicapb.Config{Volumes: []*replicapb.Volume{v}}, m.Since(0), int64(0)
		for s := range m.Spans(c, func(*replicapb.Volume, int64) Selection { return changed }) {
			want += s.Length
		}
		if got := m.BytesSince(c, 0); got != want {
			t.Errorf("of %d bytes %d have changed, want %d", length, got, want)
		}
	}
}

func TestFormatOfLostBlocks(t *testing.T) {
	h, _ := sampleHeader(t)
	h.Lost = []*replicapb.Cursor{{Volume: 1, Offset: 2 * Page}}
	encoded, err := EncodeHeader(ID{1}, h)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "header-lost", encoded)
	if got, err := DecodeHeader(ID{1}, encoded); err != nil || len(got.Lost) != 1 {
		t.Errorf("%v, %v", got, err)
	}
}
