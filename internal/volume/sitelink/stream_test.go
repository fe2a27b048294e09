package sitelink

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// heap counts what is not freed. Its memory is dirty, as the loop's is.
type heap struct{ held int }

func (h *heap) Alloc(n int) []byte { h.held += n; return bytes.Repeat([]byte{0xee}, n) }
func (h *heap) Free(b []byte)      { h.held -= len(b) }

func encoded(t testing.TB, f *replicapb.Frame, data []byte) (stream []byte) {
	if err := new(encoder).encode(f, data, func(b []byte) { stream = append(stream, b...) }); err != nil {
		t.Fatal(err)
	}
	return stream
}

// TestGoldenBytes has the examples of docs/formats/replica-link.md. Other releases depend on them.
func TestGoldenBytes(t *testing.T) {
	stream := encoded(t, batch(7), append(make([]byte, 512), "abc"...))
	piece := make([]byte, headerSize)
	header{kindPlain, 2, uint32(len(stream)), uint32(len(stream))}.put(piece)
	const want = "01000000020000001f0000001f000000" + "0400000003020000" + "08072a00" +
		"0000000000020000" + "0300000000000000" + "616263"
	if got := hex.EncodeToString(append(piece, stream...)); got != want {
		t.Errorf("a piece is %s", got)
	}
	if kinds := []kind{kindLZ4, kindZstd, kindChosen, kindPing, kindPong, kindBye}; !slices.Equal(kinds,
		[]kind{2, 3, 4, 5, 6, 7}) {
		t.Errorf("the kinds are %v", kinds)
	}
	var b bytes.Buffer
	_ = (&greeting{1, 1, []byte{1, 2, 3}, "a", "b", 5, 6, true, "no"}).write(&b)
	if b.String() != "\x6f\x00"+`{"lowest":1,"highest":1,"replica":"AQID","from":"a","to":"b","round":"5","link":"6",`+
		`"join":true,"refused":"no"}` {
		t.Errorf("a greeting is %q", b.String())
	}
	if name := ServerName([]byte("abc")); name != "ba7816bf8f01cfea414140de5dae2223.site.invalid" {
		t.Error(name)
	}
}

// FuzzStream: any bytes are frames or an error within bounded memory. As data they arrive, however they are cut.
func FuzzStream(f *testing.F) {
	f.Add(encoded(f, batch(7), append(make([]byte, 512), "abc"...)), uint8(3))
	f.Add(slices.Concat(random(1, 300), make([]byte, 1000), random(2, 10), make([]byte, 700)), uint8(200))
	f.Add(pair(pair(nil, 0, 10), 1<<31, 1<<31), uint8(0))
	f.Fuzz(func(t *testing.T, input []byte, cut uint8) {
		decode := func(stream []byte) (got []arrival, err error) {
			memory := &heap{}
			d := decoder{memory: memory}
			for part := range slices.Chunk(stream, int(cut)+1) {
				if err = d.decode(part, func(f *replicapb.Frame, data []byte) bool {
					got = append(got, arrival{f, slices.Clone(data)})
					return true
				}); err != nil || len(got) > 8 {
					break
				}
				if memory.held > maxFrame+replica.MaxData {
					t.Fatalf("it holds %d bytes", memory.held)
				}
			}
			if d.release(); memory.held != 0 {
				t.Fatalf("%d bytes are not freed", memory.held)
			}
			return got, err
		}
		_, _ = decode(input)
		_, _ = readGreeting(bytes.NewReader(input))
		got, err := decode(slices.Repeat(encoded(t, batch(1), input), 2))
		if err != nil || len(got) != 2 || !proto.Equal(got[1].frame, batch(1)) || !bytes.Equal(got[1].data, input) {
			t.Fatalf("%v: %v", err, got)
		}
	})
}

// FuzzUnpack: a piece fills what its header says, or is refused, and touches nothing beyond.
func FuzzUnpack(f *testing.F) {
	for _, method := range []kind{kindLZ4, kindZstd} {
		for _, plain := range [][]byte{prose(3000), make([]byte, 8<<20)} {
			out := make([]byte, len(plain))
			f.Add(out[:new(packer).pack(method, plain, out)], method == kindLZ4, uint16(3000))
		}
	}
	var u unpacker
	f.Fuzz(func(t *testing.T, packed []byte, lz4 bool, size uint16) {
		method, all := map[bool]kind{true: kindLZ4, false: kindZstd}[lz4], make([]byte, int(size)+grain)
		_ = u.unpack(method, packed, all[:size])
		if !bytes.Equal(all[size:], zeroes[:]) {
			t.Fatal("it has written beyond the piece")
		}
	})
}

func TestUnpackRefusesOtherLengths(t *testing.T) {
	for _, method := range []kind{kindLZ4, kindZstd} {
		plain, out := prose(3000), make([]byte, 3000)
		packed := out[:new(packer).pack(method, plain, out)]
		for _, size := range []int{0, 2999, 3000, 3001} {
			got := make([]byte, size)
			if err := new(unpacker).unpack(method, packed, got); (err == nil) != bytes.Equal(got, plain) {
				t.Errorf("kind %d into %d bytes: %v", method, size, err)
			}
		}
	}
}
