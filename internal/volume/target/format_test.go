package target

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func goldenImage() *image {
	im := &image{
		mirror:    ID{1, 2, 3, 15: 16},
		seq:       7,
		region:    65536,
		regions:   130,
		inService: 0b001,
		known:     0b110,
		summed:    0b001,
	}
	im.copying[2] = 0xabcdef
	im.had[1] = 6
	im.written, im.checked, im.begun[2] = 0b101, 0b001, 9
	im.damage = damage{7: 0b101, 8: 0b101, 1 << 33: 0b001}
	for i, plane := range []int{1, planeActive, planeRecovery, planeUnwritten} {
		im.planes[plane] = newBitmap(130)
		im.planes[plane].set(int64(i))
		im.planes[plane].set(129 - int64(i))
	}
	return im
}

// TestGolden: what stands on disks does not change by accident.
func TestGolden(t *testing.T) {
	im := goldenImage()
	b := make([]byte, im.length())
	im.encode(b)
	l := logged{mirror: im.mirror, seq: 7, number: 3, place: 5, regions: []uint32{4, 100}}
	log, sums, journal := make([]byte, page), make([]byte, page), make([]byte, page)
	l.encode(log)
	p := sumPage{number: 3, sums: new([sumsPerPage]uint32)}
	p.sums[0], p.sums[1015] = 0x11223344, 5
	p.encode(sums, im.mirror)
	encodeJournal(journal, im.mirror, 9, 2, []sumEntry{{block: 1 << 33, sum: 6}, {block: 7, sum: 8}})
	for name, have := range map[string][]byte{"image": b, "log": log, "sums": sums, "journal": journal} {
		file := filepath.Join("testdata", name+".txt")
		text := hex.Dump(have)
		testkit.GoldenFormat(t, file, squeeze(text))
	}

	// Maps of older programs are read as they are: they prove less.
	old := *im
	old.written, old.checked, old.begun, old.damage = 0, 0, [maxPlexes]uint64{}, nil
	stream := make([]byte, old.length())
	old.encode(stream)
	if want, err := os.ReadFile(filepath.Join("testdata", "image-before.txt")); err != nil ||
		squeeze(hex.Dump(stream)) != string(want) {
		t.Errorf("an image of an older program reads otherwise: %v", err)
	}

	var back image
	n, err := back.head(b[:page], im.mirror, 1)
	if err != nil || n != int64(len(b)) || back.body(b) != nil || !reflect.DeepEqual(&back, im) {
		t.Errorf("an image does not come back: %v\n%+v\n%+v", err, back, im)
	}
	b[8] = 2
	if _, err := back.head(b[:page], im.mirror, 1); err != errDamaged {
		t.Errorf("a changed byte: %v", err)
	}
}

// squeeze leaves out lines of zeroes.
func squeeze(dump string) string {
	var out []byte
	for line := range bytes.Lines([]byte(dump)) {
		if !bytes.Contains(line, []byte("00 00 00 00 00 00 00 00  00 00 00 00 00 00 00 00")) {
			out = append(out, line...)
		}
	}
	return string(out)
}

// TestLengths grow with the mirror, and never shrink.
func TestLengths(t *testing.T) {
	last, lastSums := int64(0), int64(0)
	for length := int64(4096); length < 1<<36; length += length/3&^4095 + 4096 {
		maps, sums := MapLength(length, 1<<20), SumsLength(length)
		if maps < last || sums < lastSums || maps%page != 0 || sums%page != 0 {
			t.Fatalf("%d bytes: map %d after %d, sums %d after %d", length, maps, last, sums, lastSums)
		}
		last, lastSums = maps, sums
		im := image{regions: regionsOf(length, 1<<20), seq: 1}
		for i := range im.planes {
			im.planes[i] = newBitmap(im.regions)
		}
		if end := im.place(im.length()-1) + 1; end > maps {
			t.Fatalf("%d bytes: the image ends at %d, the map at %d", length, end, maps)
		}
	}
}

// FuzzMap: no map makes the reader panic or believe regions that there are not.
func FuzzMap(f *testing.F) {
	im := goldenImage()
	b := make([]byte, im.length())
	im.encode(b)
	f.Add(b, []byte{}, uint16(0))
	f.Add(b[:page], b, uint16(8))
	f.Fuzz(func(t *testing.T, head, log []byte, at uint16) {
		all := make([]byte, MapLength(130*65536, 65536))
		copy(all, log)
		copy(all[logLength:], head)
		copy(all[logLength+imageChunk:], b)
		all[int(at)%len(all)] ^= 1
		found, err := parseMap(all, im.mirror)
		if err == nil && int64(len(found.planes[planeActive])) != (found.regions+63)/64 {
			t.Errorf("%d words for %d regions", len(found.planes[planeActive]), found.regions)
		}
		if len(log) >= page {
			var epoch uint64
			_, _ = decodeJournal(log[:page], im.mirror, &epoch, 0, nil)
			new(sumPage).decode(log[:page], im.mirror)
		}
	})
}
