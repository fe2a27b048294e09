package snapshot

import (
	"bytes"
	"encoding/hex"
	"errors"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func golden() map[string][]byte {
	id := ID{1, 2, 3, 15: 16}
	b := &batch{at: 1 << 33, run: 2, previous: 0x11223344}
	b.add(record{block: 1 << 34, sectors: 0x0e, sum: 5})
	b.add(record{block: 7, sectors: allSectors, kind: kindZero | kindUnmap | kindFilled})
	first, mapped, leaf := make([]byte, page), make([]byte, page), make([]byte, page)
	b.encode(first, sum(id[:]))
	(&regions{salt: sum(id[:]), at: 4, values: []uint32{1, 0, 3 | volatile}}).encode(mapped, 0)
	node(nil).with(keyOf(1, 2, 3), ref{20, 5}).with(keyOf(1, 1<<34, 0), ref{Slot: slotUnreadable}).encode(leaf)
	return map[string][]byte{
		"log": envelope{Magic: logMagic, Volume: id, Sequence: 7}.seal(pack(
			logHeader{
				Pages: 1024, Start: 2, Previous: 3, Run: 4, RunFrom: 5, Family: 6, Current: 7, Regions: 8,
				Fill: 9, FillLength: 10, FillTotal: 11, Shift: 16, FillShift: 17, Moments: 1,
			},
			momentRecord{ID: 1, Length: 2, Serial: 3, Number: 4, Saved: true, Broken: cacheDropped, Spared: true})),
		"doubted": envelope{Magic: logMagic, Volume: id, Sequence: 7}.seal(pack(
			logHeader{Moments: 1}, momentRecord{ID: 1, Length: 2, Serial: 3, Number: 4, Saved: true, Doubted: true})),
		"cache": envelope{Magic: cacheMagic, Volume: id, Sequence: 8}.seal(pack(
			cacheHeader{Root: ref{20, 2}, Bitmaps: 3, Groups: 2, Rows: 1, Height: 4, Sweeping: true},
			row{ID: 1, Family: 2, Serial: 3, Number: 4, Saved: 5, Written: 6, Touched: true}, []byte{0, 1})),
		"batch": first, "map": mapped[:sector], "node": leaf,
	}
}

// TestGolden: what stands on disks does not change by accident.
func TestGolden(t *testing.T) {
	for name, b := range golden() {
		file, text := filepath.Join("testdata", name+".txt"), hex.Dump(bytes.TrimRight(b, "\x00"))
		testkit.GoldenFormat(t, file, text)
	}
}

func TestLargestHeadersFit(t *testing.T) {
	log := envelope{}.seal(pack(logHeader{}, make([]momentRecord, maxMomentRecords)))
	cache := envelope{}.seal(pack(cacheHeader{}, make([]row, maxRows), make([]byte, maxCache/page/groupSlots)))
	if len(log) > headerPages*page || len(cache) > cacheHeaderPages*page {
		t.Errorf("headers of %d and %d bytes", len(log), len(cache))
	}
}

func TestNewerVersionIsLeftAlone(t *testing.T) {
	w := newWorld(t, 1, 64<<10, minCache)
	b := pack(envelope{Magic: logMagic, Volume: ID(idOf("v.log")), Version: version + 1})
	w.disks["v.log"].Put(order.AppendUint32(b, sum(b)), 0)
	if _, err := w.read("v", 0, page); !errors.Is(err, errVersion) || w.disks["v.log"].Written > 0 {
		t.Errorf("%v, and %d bytes written", err, w.disks["v.log"].Written)
	}
}

func FuzzDecode(f *testing.F) {
	for _, b := range golden() {
		f.Add(b)
		f.Add(b[len(pack(envelope{})):])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		e := envelope{Magic: logMagic, Volume: ID{1, 2, 3, 15: 16}}
		if body, sequence, err := e.open(b); err == nil {
			if e.Sequence = sequence; !bytes.HasPrefix(b, e.seal(body)) {
				t.Error("a header is read otherwise than it is written")
			}
		}
		_, _, _ = decodeLog(b)
		_, _, _, _ = decodeCache(b)
		decodeBatch(append(bytes.Clone(b), zeroPage[:]...), sum(e.Volume[:]))
	})
}
