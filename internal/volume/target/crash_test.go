package target

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block/blocktest"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// TestCrashAfterEveryWrite of a short life: mirrored writes, a plex that fails, its
// detach, its return, the copy. After each single write of any disk the power goes,
// or only the process. Then everything is read twice, and all plexes are alike.
//
// R: 13.04 (a) (b) (c), 3.01 (an interrupted attach), 4.02, 4.06
func TestCrashAfterEveryWrite(t *testing.T) {
	const seed = 29 // its life has about 900 writes; the time grows with their square
	life := func(t *testing.T, writes int, power bool) (reached bool) {
		w := newWorld(t, seed, 2)
		w.boot()
		count := func() (n int) {
			for _, d := range w.disks {
				n += d.Writes
			}
			return n
		}
		returned := func() bool { // and is ACTIVE, and all rests
			if w.seen["target.PlexReady"] == 0 || w.preparing || w.volume.State().Mirrors[0].Dirty > 0 {
				return false
			}
			return !slices.ContainsFunc(w.table.Root.GetMirror().Plexes, func(p *tablepb.Plex) bool {
				return p.State != active
			})
		}
		for count() < writes && !returned() {
			switch {
			case w.seen["ok.write"] < 10:
			case w.seen["target.PlexFailed"] == 0:
				w.trouble[1].writes = 1
			default:
				w.trouble[1].writes = 0
			}
			if w.rand.IntN(4) == 0 && w.seen["target.PlexReady"] == 0 {
				w.load()
			}
			w.loop.Step()
		}
		reached = !returned()
		w.crash(power)
		w.heal()
		w.compare()
		return reached
	}
	for _, power := range []bool{true, false} {
		t.Run(fmt.Sprintf("power=%t", power), func(t *testing.T) {
			t.Parallel()
			n := 1
			for life(t, n, power) {
				if n++; n > 60 && testing.Short() {
					break
				}
			}
			if n < 500 && !testing.Short() {
				t.Errorf("only %d writes: the life is too short to prove anything", n)
			}
			t.Log(n, "crashes")
		})
	}
}

// TestPromises of package block hold for each layout.
func TestPromises(t *testing.T) {
	const size = 1 << 20
	layouts := map[string]func() *tablepb.Target{
		"linear": func() *tablepb.Target { return extentOf(0, 4096, size) },
		"concat": func() *tablepb.Target { return concatOf(extentOf(0, 4096, size/2), extentOf(1, 0, size/2)) },
		"stripe": func() *tablepb.Target { return stripeOf(4096, extentOf(0, 4096, size/2), extentOf(1, 0, size/2)) },
		"mirror": func() *tablepb.Target { return mirrorOf(1, 65536, size, 0, 1) },
		"stripe-mirror": func() *tablepb.Target {
			return stripeOf(65536, mirrorOf(1, 65536, size/2, 0, 1), mirrorOf(2, 65536, size/2, 2, 3))
		},
		"mirror-stripe": func() *tablepb.Target {
			m := mirrorOf(1, 65536, size, 0, 2)
			for i, p := range m.GetMirror().Plexes {
				p.Data = stripeOf(4096, extentOf(2*i, 0, size/2), extentOf(2*i+1, 0, size/2))
			}
			return m
		},
	}
	for name, layout := range layouts {
		t.Run(name, func(t *testing.T) {
			blocktest.All(t, func(t *testing.T) *blocktest.Bench {
				b := newBench(t, 1, 4, 4<<20, 512)
				for _, d := range b.disks {
					d.Thin()
				}
				b.load(tableOf(layout()))
				var bench func() *blocktest.Bench
				bench = func() *blocktest.Bench {
					return &blocktest.Bench{
						Loop:   b.loop,
						Device: b.volume,
						Do: func(f func(done func())) {
							ended := false
							f(func() { ended = true })
							if !b.loop.RunUntil(func() bool { return ended }, time.Hour) {
								t.Fatal("a request is never completed")
							}
						},
						Crash: func() *blocktest.Bench {
							b.crash(true)
							b.load(tableOf(layout()))
							return bench()
						},
					}
				}
				return bench()
			})
		})
	}
}

// mirrorOf two disks from byte 0 on, with maps behind 2 MiB.
func mirrorOf(id byte, region uint32, size int64, disks ...int) *tablepb.Target {
	m := &tablepb.Mirror{Id: make([]byte, 16), Region: region}
	m.Id[15] = id
	for i, d := range disks {
		m.Plexes = append(m.Plexes, &tablepb.Plex{
			Number: uint32(i), State: tablepb.PlexState_PLEX_STATE_ACTIVE,
			Data: extentOf(d, 0, size), Map: extentOf(d, 2<<20, MapLength(size, region)),
		})
	}
	return &tablepb.Target{Length: size, Kind: &tablepb.Target_Mirror{Mirror: m}}
}
