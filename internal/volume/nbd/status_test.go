package nbd

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
)

// zebra has bitmaps in which every second run has changed. Their names are the length of a run, in KiB.
type zebra struct{}

func (zebra) Bitmaps() (names []string) {
	for i := range 20 {
		names = append(names, strconv.Itoa(i+1))
	}
	return names
}

func (zebra) Changed(name string, offset, length int64, _ int, done func([]Run)) {
	kib, _ := strconv.ParseInt(name, 10, 64)
	var runs []Run
	for end := offset + length; offset < end; offset += runs[len(runs)-1].Length {
		runs = append(runs, Run{min(end-offset, kib<<10-offset%(kib<<10)), offset/(kib<<10)%2 == 1})
	}
	done(runs)
}

func withBitmaps(names ...string) *bench {
	b := newBench()
	b.config.Exports()[0].Bitmaps = zebra{}
	queries := be.AppendUint32(str("web"), uint32(len(names)))
	for _, name := range names {
		queries = append(queries, str(dirtyBitmap+name)...)
	}
	b.send(slices.Concat(be.AppendUint32(nil, flagFixedNewstyle), option(optExtended, nil),
		option(optSetContext, queries), option(optGo, append(str("web"), 0, 0))), 7)
	return b
}

// chunks of the reply to a request for status from 2 KiB on, for all contexts or some.
func (b *bench) chunks(flags uint16, length uint64, ids ...uint32) (text string) {
	var payload []byte
	if len(ids) > 0 {
		payload = be.AppendUint64(nil, length)
		for _, id := range ids {
			payload = be.AppendUint32(payload, id)
		}
		flags, length = flags|cmdPayload, uint64(len(payload))
	}
	for r := b.send(command(true, flags, cmdBlockStatus, 1, 2048, length, payload), 5); len(r) > 0; {
		if be.Uint16(r[6:]) == chunkError {
			return "refused"
		}
		text += fmt.Sprintf("[%d: %d runs, first %d/%d]",
			be.Uint32(r[32:]), be.Uint32(r[36:]), be.Uint64(r[40:]), be.Uint64(r[48:]))
		if be.Uint16(r[4:]) == chunkDone {
			text += "."
		}
		r = r[32+be.Uint64(r[24:]):]
	}
	return text
}

// TestBitmaps with extended headers and filters, which Debian's clients do not know yet.
func TestBitmaps(t *testing.T) {
	b := withBitmaps("2", "8", "none", "")
	for i, c := range [][2]string{
		{b.chunks(0, 8192), "[2: 4 runs, first 2048/1][3: 2 runs, first 6144/0]."},
		{b.chunks(cmdOne, 4096, 3, 2), "[2: 1 runs, first 2048/1][3: 1 runs, first 4096/0]."},
		{b.chunks(0, 4096, allocationID), "refused"},
		{b.chunks(0, 4096, 2, 2), "refused"},
		{b.chunks(0, 4096, 1<<31), "refused"},
		{b.chunks(0, 1000<<10, 2), "[2: 256 runs, first 2048/1]."},
		{withBitmaps(zebra{}.Bitmaps()...).chunks(0, 4096), "refused"},
	} {
		if c[0] != c[1] {
			t.Errorf("case %d: %s, want %s", i, c[0], c[1])
		}
	}
	if b.session.Part(); b.session.Parted() {
		t.Error("a session moves to another process, and would lose its bitmaps")
	}
}
