package target

import (
	"encoding/binary"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// accessLog of each block of a volume, for a judge that knows nothing of mirrors.
type accessLog struct {
	clock  int64
	blocks map[int][]porcupine.Operation
}

// access of one block.
type access struct {
	write bool
	value uint64
}

func (h *accessLog) tick() int64 {
	if h == nil {
		return 0
	}
	h.clock++
	return h.clock
}

// add what a user has done. Whether a write that did not succeed has happened, or when, is unknown.
func (h *accessLog) add(u *user, ok bool) {
	if h == nil || u.Op == block.Flush || u.Op == block.Read && !ok {
		return
	}
	end := h.tick()
	if !ok {
		end = math.MaxInt64
	}
	for i := range u.n {
		a := access{write: u.Op != block.Read}
		if u.Data != nil {
			a.value = binary.LittleEndian.Uint64(u.Data[i*simBlock:])
		}
		h.blocks[u.first+i] = append(h.blocks[u.first+i], porcupine.Operation{Input: a, Call: u.call, Return: end})
	}
}

// register is a block: it has what was written last, and before that one value that nobody knows.
var register = porcupine.Model{
	Init: func() any { return (*uint64)(nil) },
	Step: func(state, input, _ any) (bool, any) {
		a, now := input.(access), state.(*uint64)
		return a.write || now == nil || *now == a.value, &a.value
	},
	Equal: func(a, b any) bool {
		x, y := a.(*uint64), b.(*uint64)
		return x == y || x != nil && y != nil && *x == *y
	},
	DescribeOperation: func(input, _ any) string { return fmt.Sprintf("%+v", input) },
}

// TestLinearizable: for its users a block of a mirror is one register, whatever becomes of disks and processes. (What a
// power cut may take away, the model of the other runs knows.)
func TestLinearizable(t *testing.T) {
	accesses := 0
	for seed := range fixedseed.Seeds(3) {
		w := newWorld(t, seed, 2+int(seed%2))
		w.history = &accessLog{blocks: map[int][]porcupine.Operation{}}
		w.boot()
		w.run(time.Second, true)
		w.heal()
		w.compare()
		for i, all := range w.history.blocks {
			accesses += len(all)
			if result := porcupine.CheckOperationsTimeout(register, all, time.Minute); result != porcupine.Ok {
				t.Errorf("seed %d: block %d with %d accesses is no register: %s", seed, i, len(all), result)
			}
		}
	}
	t.Logf("%d accesses", accesses)
}
