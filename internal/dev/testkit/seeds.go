package testkit

import (
	"flag"
	"iter"
)

var (
	seedCount = flag.Int("seeds", 0, "how many seeds each simulation runs (default: a few)")
	firstSeed = flag.Uint64("first", 0, "the first of these seeds")
	onlySeed  = flag.Uint64("seed", 0, "replay this seed only, with its trace where the simulation has one")
)

// Seeds of a simulation: count of them from first on, unless -seeds, -first or -seed say otherwise.
func Seeds(first uint64, count int) iter.Seq[uint64] {
	switch {
	case *onlySeed != 0:
		first = *onlySeed
	case *firstSeed != 0:
		first = *firstSeed
	}
	return func(yield func(uint64) bool) {
		for i := range uint64(SeedCount(count)) {
			if !yield(first + i) {
				return
			}
		}
	}
}

// SeedCount is the number of seeds that Seeds gives for count. Tests ask it before they demand rare events.
func SeedCount(count int) int {
	switch {
	case *onlySeed != 0:
		return 1
	case *seedCount > 0:
		return *seedCount
	}
	return count
}

// Replayed is the seed that -seed names, or 0.
func Replayed() uint64 { return *onlySeed }
