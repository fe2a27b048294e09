package remote

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestNewest: whatever part of the journal is repeated, in any order, each block has what was written there
// last, or what it had.
func TestNewest(t *testing.T) {
	const blocks = 64
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		var j journal
		last := [blocks]byte{}
		for n := range 40 {
			from := rnd.IntN(blocks)
			length := 1 + rnd.IntN(min(20, blocks-from))
			r := &block.Request{Op: block.Zero, Offset: int64(from), Length: int64(length)}
			value := byte(0)
			if n%5 > 0 {
				value = byte(n + 1)
				r.Op, r.Data = block.Write, bytes.Repeat([]byte{value}, length)
			}
			j.add(r)
			for i := range length {
				last[from+i] = value
			}
		}
		written := [blocks]int{}
		j.newest()
		for _, e := range j.entries {
			for i := range e.length {
				value := byte(0)
				if e.data != nil {
					value = e.data[i]
				}
				if at := e.offset + i; value != last[at] {
					t.Fatalf("seed %d: block %d gets %d, %d was written last", seed, at, value, last[at])
				}
				written[e.offset+i]++
			}
		}
		for at, n := range written {
			if n > 1 || n == 0 && last[at] != 0 {
				t.Fatalf("seed %d: block %d is written %d times", seed, at, n)
			}
		}
		if j.forget(j.end); len(j.entries) != 0 || j.size != 0 {
			t.Fatalf("seed %d: %d entries of %d bytes are left", seed, len(j.entries), j.size)
		}
	}
}

// TestJournalsShareRooms: an entry keeps its data until a flush covers it, while other journals reuse what is free.
func TestJournalsShareRooms(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	var journals [2]journal
	for n := range int64(2000) {
		j := &journals[rnd.IntN(2)]
		data := bytes.Repeat([]byte{byte(n)}, 1+rnd.IntN(2*largestPiece))
		j.add(&block.Request{Op: block.Write, Offset: n << 20, Data: data})
		if rnd.IntN(10) == 0 {
			j.newest()
		}
		if rnd.IntN(4) == 0 {
			j.forget(j.end - rnd.Uint64N(min(j.end, 8)))
		}
		for _, e := range j.entries {
			if bytes.Count(e.data, []byte{byte(e.offset >> 20)}) != int(e.length) {
				t.Fatalf("after write %d, entry %d has the data of another", n, e.number)
			}
		}
	}
	for _, j := range journals {
		if j.forget(j.end); len(j.rooms) != 0 {
			t.Errorf("an empty journal holds %d rooms", len(j.rooms))
		}
	}
}

func BenchmarkJournal(b *testing.B) {
	var j journal
	r := &block.Request{Op: block.Write, Data: make([]byte, 64<<10)}
	b.SetBytes(int64(len(r.Data)))
	b.ReportAllocs()
	for b.Loop() {
		if j.add(r); j.size > mostKept {
			j.forget(j.end)
		}
	}
}
