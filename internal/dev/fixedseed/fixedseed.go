// Package fixedseed gives the property tests of a package the same seed in
// every run, for its side effect:
//
//	import _ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
//
// and simulations theirs by [Seeds]. So a change is judged by what it changes, and not by luck. Fresh seeds are
// tried by make explore; what that finds becomes a test of its own.
package fixedseed

import (
	"flag"
	"iter"
	"math/rand/v2"
	"strconv"

	_ "pgregory.net/rapid" // has the flag

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func init() {
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}

// Seeds for n runs of a simulation: 1 to n, or fresh ones with make explore, which also raises their number. The
// flags of [testkit.Seeds] go before both.
func Seeds(n int) iter.Seq[uint64] {
	first := uint64(1)
	if flag.Lookup("rapid.seed").Value.String() == "0" {
		first = rand.Uint64() >> 16
		if checks, err := strconv.Atoi(flag.Lookup("rapid.checks").Value.String()); err == nil {
			n *= max(checks/100, 1)
		}
	}
	return testkit.Seeds(first, n)
}
