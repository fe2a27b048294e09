package files

import (
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// Unended is the end of an operation whose node has died in it.
const Unended = math.MaxInt64

// Access is a read or write of one number in a file. No two writes have the same value, and the first value is 0.
type Access struct {
	// Session is one node's mount.
	Session      uint64
	Began, Ended int64
	Writes       bool
	Value        uint64
	// MayBeLost: the write has no promise, since its node has died before any sync.
	MayBeLost bool
}

// Linearizable says whether all accesses fit one order. The tests of real mounts judge by it too.
//
// A write without a promise counts only if another node has read it, and then like any other. A read that overlaps a
// write of its own node does not count: Linux copies a write into the page before it tells the file system, so that
// read may return the new value early, or the old one late.
func Linearizable(history []Access) bool {
	doubtful, writes := map[uint64]Access{}, map[uint64][]Access{}
	for _, a := range history {
		if a.Writes {
			writes[a.Session] = append(writes[a.Session], a)
		}
		if a.Writes && a.MayBeLost {
			doubtful[a.Value] = a
		}
	}
	var counted []porcupine.Operation
	revived := map[uint64]bool{}
	for _, a := range history {
		write, inDoubt := doubtful[a.Value]
		overlaps := func(w Access) bool { return w.Began < a.Ended && a.Began < w.Ended }
		if inDoubt && write.Session == a.Session ||
			!a.Writes && (a.Ended == Unended || slices.ContainsFunc(writes[a.Session], overlaps)) {
			continue
		}
		counted = append(counted, porcupine.Operation{Input: a, Call: a.Began, Return: a.Ended})
		if inDoubt && !revived[a.Value] {
			revived[a.Value] = true
			counted = append(counted, porcupine.Operation{Input: write, Call: write.Began, Return: Unended})
		}
	}
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return uint64(0) },
		Step: func(state, input, _ any) (bool, any) {
			a := input.(Access)
			return a.Writes || a.Value == state, a.Value
		},
	}, counted)
}
