package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
)

// aQuietDay is what a guard has measured where nothing was late.
func aQuietDay() *guard.Record {
	r := &guard.Record{}
	for range 25 {
		r.Hours = append(r.Hours, &guardpb.Hour{})
	}
	return r
}

// shorten has the leader take an automatic peerinact one step down, without waiting for the hour that production waits.
func (c *cluster) shorten() error {
	for _, n := range c.nodes {
		if n.engine == nil || !n.proc.alive || !n.engine.IsLeader() {
			continue
		}
		s := n.engine.State()
		x := &pb.Shorten{TimersRevision: s.GetTimersRevision(),
			Peerinact: durationpb.New(timers.Shorter(state.Peerinact(s)))}
		n.proc.do(false, func() {
			n.step(engine.Propose{Command: &pb.Command{Format: state.Format, Change: &pb.Command_Shorten{Shorten: x}}})
		})
		return nil
	}
	return fmt.Errorf("nobody leads")
}

// The timers of a running cluster change while its nodes have other troubles.

// retimed has the timers of one seed in three changed again and again. Half of these seeds have nothing else but disks
// that hang and engines that end: then no lease may end (N9). In the other half a node whose disk hung meanwhile is cut
// off and starts again, from a log that does not know of the change.
func (o *Options) retimed() {
	r := newRand(o.Seed, "timers")
	o.Auto = r.IntN(2) == 0
	switch r.IntN(6) {
	case 0:
		o.Gentle = true
		o.Schedule = gently(o, r)
	case 1:
		o.Schedule = append(o.Schedule, roughly(o, r)...)
	}
}

func aPeerinact(o *Options, r *rand.Rand) string {
	if o.Auto && r.IntN(3) > 0 {
		return pick(r, "shorten leader", "shorten leader", "set peerinact=auto")
	}
	return fmt.Sprintf("set peerinact=%s", pick(r, "200ms", "300ms", "600ms", "1s", "2s", "4s"))
}

func roughly(o *Options, r *rand.Rand) (all []Fault) {
	for at := 3 * time.Second; at < o.Chaos; at += between(r, time.Second, 10*time.Second) {
		n := aNode(o, r)
		all = append(all, Fault{at, aPeerinact(o, r)})
		at += upTo(r, 4*time.Second)
		all = append(all, Fault{at,
			fmt.Sprintf("disk %s hang for %s", n, between(r, time.Second, 15*time.Second).Round(time.Millisecond))})
		at += upTo(r, 5*time.Second)
		again := "kill engine " + n
		if r.IntN(3) == 0 {
			again = fmt.Sprintf("crash %s for %s", n,
				between(r, 10*time.Millisecond, time.Second).Round(time.Millisecond))
		}
		cut := at + between(r, -100*time.Millisecond, 500*time.Millisecond)
		all = append(all, Fault{at, again},
			Fault{cut, fmt.Sprintf("cut %s for %s", n, between(r, time.Second, 8*time.Second).Round(time.Millisecond))})
	}
	// The last round can reach into the time after the healing, whose checks count on a cluster without faults.
	return slices.DeleteFunc(all, func(f Fault) bool { return f.At >= o.Chaos })
}

// gentleFrom: a cluster starts until then, and machines that start later than others wait for them are given up.
const gentleFrom = 5 * time.Second

// gently leaves guards, machines and the network alone.
func gently(o *Options, r *rand.Rand) (all []Fault) {
	for at := gentleFrom; at < o.Chaos; at += between(r, 100*time.Millisecond, 5*time.Second) {
		line := aPeerinact(o, r)
		switch r.IntN(4) {
		case 0:
			line = fmt.Sprintf("disk %s hang for %s", aNode(o, r),
				between(r, 100*time.Millisecond, 15*time.Second).Round(time.Millisecond))
		case 1:
			line = fmt.Sprintf("disk %s slow=%s for %s", aNode(o, r), upTo(r, time.Second).Round(time.Millisecond),
				between(r, 100*time.Millisecond, 15*time.Second).Round(time.Millisecond))
		case 2:
			line = "kill engine " + aNode(o, r)
		}
		all = append(all, Fault{at, line})
	}
	return all
}

// gentle is N9.
func (k *checker) gentle(n *node, why string) {
	if k.c.o.Gentle && k.c.now >= gentleFrom {
		k.c.fail("N9", "guard of %s stops everything, though only disks hang and engines end: %s", n.name, why)
	}
}
