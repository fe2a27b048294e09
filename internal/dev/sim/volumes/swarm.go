package volumes

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/sim"
)

// Options of a run.
type Options struct {
	sim.Options
	// Shared: several nodes write at once; else one alone.
	Shared bool
	// Copies of the volume, each on one of the first nodes.
	Copies int
	// Moves: each node has a disk, with room for the volume to move.
	Moves bool
	// Tiers, with Moves: the disks without a copy are fast, and the volume goes up and down.
	Tiers bool
	// Checksums of the volume.
	Checksums bool
	// Snapshots are taken and used meanwhile.
	Snapshots bool
}

// Run volumes on a simulated cluster.
func Run(o Options, verbose io.Writer) sim.Result {
	replay := fmt.Sprintf("make sim-volumes SEED=%d", o.Seed)
	return sim.RunWith(o.Options, verbose, replay, func(m *sim.Machines) sim.Tenant { return newWorld(m, o) })
}

// mustSee lists what a hundred seeds have to bring about, or they test less than they say.
var mustSee = []string{
	"master", "handed", "online", "healthy", "lapsed", "old disk", "judged", "ok.read", "ok.write", "ok.flush",
	"target.PlexFailed", "target.PlexReady", "target.MapFailed",
	"snapshot.judged", "snapshot.full", "snapshot.refreshed", "snapshot.restored", "snapshot.deleted",
}

// Unseen returns what did not happen though it should have.
func Unseen(cover map[string]int) []string {
	return slices.DeleteFunc(slices.Clone(mustSee), func(k string) bool { return cover[k] > 0 })
}

// faults by kind: a seed has some of them. N and M are nodes, and a duration is the longest. Lines of one kind happen
// at the same moment.
var faults = []string{
	"crash N for 6s", "pause N for 10s", "cut N for 6s", "cut N->M for 6s", "cut N M for 3s", "kill engine N",
	"volume-iod N for 1s", "volume-vold N for 4s", "volume-iod N for 1s; volume-vold N for 2s",
	"volume-iod N for 1s; volume-vold N for 1s; kill engine N", "pause M for 4s; volume-vold N for 2s",
	"volume-disk N for 4s", "volume-refuse N for 12s", "volume-hang N for 20s", "volume-slow N for 4s",
	"volume-blink N for 3s", "volume-late N for 10s; crash N for 2s", "volume-old N for 5s",
	"volume-reset N", "volume-views N for 3s", "volume-master N", "volume-agent N", "volume-scrub N",
}

func while(r *rand.Rand, most time.Duration) string {
	return fmt.Sprintf(" for %v", (time.Millisecond + time.Duration(r.Int64N(int64(most)))).Round(time.Microsecond))
}

// Swarm draws the options of a seed.
func Swarm(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 11))
	o := Options{Shared: r.IntN(2) == 0, Checksums: r.IntN(2) == 0, Snapshots: seed%5 == 3 || seed%40 == 39}
	o.Options = sim.Options{
		Seed: seed, Nodes: 2 + r.IntN(3), Links: 1, Peerinact: time.Second, DiskSync: time.Millisecond,
		Chaos: 30 * time.Second,
	}
	o.Copies = 1 + r.IntN(o.Nodes)
	if o.Nodes%2 == 0 {
		o.Points = 1
	}
	kinds := r.Perm(len(faults))[:2+r.IntN(4)]
	every := []time.Duration{500 * time.Millisecond, time.Second, 4 * time.Second}[r.IntN(3)]
	for at := 4 * time.Second; at < o.Chaos; at += time.Duration(float64(every) * r.ExpFloat64()) {
		node := func() string { return fmt.Sprintf("n%d", 1+r.IntN(o.Nodes)) }
		lines := strings.NewReplacer("N", node(), "M", node()).Replace(faults[kinds[r.IntN(len(kinds))]])
		for line := range strings.SplitSeq(lines, "; ") {
			if fault, most, lasts := strings.Cut(line, " for "); lasts {
				line = fault + while(r, must(time.ParseDuration(most)))
			}
			o.Schedule = append(o.Schedule, sim.Fault{At: at, Line: line})
		}
	}
	if seed > firstTierSeed && (seed%20 == 17 || seed%20 == 18) { // lower seeds keep what they once found
		return withTiers(o)
	}
	if seed%10 == 9 {
		return withMoves(o)
	}
	return o
}
