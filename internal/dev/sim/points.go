package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
)

// A point is a coordination point as nodes reach it, or don't.
type point struct {
	c    *cluster
	r    *rand.Rand
	name string
	up   bool
	runs int   // how often it was started
	cut  []int // by node: how many faults cut it off
	slow time.Duration

	// One of the two.
	arbiter *arbiter
	disk    *lockDisk
}

// An arbiter is the core of the server, with what it keeps on disk. Its clock is
// the world's.
type arbiter struct {
	*point
	kept *witnesspb.Kept
	core *witness.Point
	// When the disk is done with what was written before.
	diskFree time.Duration
}

// addPoints makes the coordination points, and gives the cluster of an initial
// state those that it begins with, as quorum add does.
func (c *cluster) addPoints(s *pb.State) {
	w := &pb.Witness{RaftId: s.NextRaftId}
	for i := range c.o.Points + c.o.Spare {
		p := &point{c: c, r: newRand(c.o.Seed, fmt.Sprintf("arbiter %d", i)), name: pointName(i), cut: make([]int, c.o.Nodes)}
		if i < c.o.LockDisks || i >= c.o.Points && i-c.o.Points < c.o.SpareDisks {
			p.disk = newLockDisk(p)
		} else {
			p.arbiter = &arbiter{point: p}
		}
		p.start()
		c.points = append(c.points, p)
		if i < c.o.Points {
			w.Points = append(w.Points, p.as(p.name))
		}
	}
	if c.o.Points == 0 {
		return
	}
	s.NextRaftId++
	w.Votes = state.WitnessVotes(w.Points, len(s.GetView().GetMembers()))
	s.Witness = w
}

// as the cluster's configuration has it, under some name.
func (p *point) as(name string) *v1.CoordinationPoint {
	cp := &v1.CoordinationPoint{Name: name}
	if p.disk != nil {
		cp.Kind = &v1.CoordinationPoint_LockDisk{LockDisk: &v1.LockDiskPoint{Path: "/dev/" + p.name, Disk: p.disk.id.String()}}
	} else {
		cp.Kind = &v1.CoordinationPoint_Arbiter{Arbiter: &v1.ArbiterPoint{Address: p.name, KeyFingerprint: strings.Repeat("0", 64), Instance: p.name}}
	}
	return cp
}

// want other coordination points: "p1,p3,p4", "none", or "p1=p2" for p2 under the name of p1.
func (c *cluster) want(list string) error {
	s := c.check.newest
	cmd := &pb.WantPoints{BaseRaftId: s.GetWitness().GetRaftId()}
	for _, one := range strings.Split(list, ",") {
		if list == "none" {
			break
		}
		name, place, renamed := strings.Cut(one, "=")
		if !renamed {
			place = name
		}
		p := c.point(place)
		if p == nil {
			return fmt.Errorf("no coordination point %q", place)
		}
		if p.arbiter != nil && p.arbiter.kept == nil && !slices.ContainsFunc(s.GetWitness().GetPoints(), p.is) {
			p.arbiter.kept = witness.Admitted(nil, s.GetNextRaftId())
		}
		cmd.Points = append(cmd.Points, p.as(name))
	}
	return c.ask(&pb.Command{Change: &pb.Command_WantPoints{WantPoints: cmd}})
}

// is what a configuration names.
func (p *point) is(cp *v1.CoordinationPoint) bool { return proto.Equal(cp, p.as(cp.GetName())) }

// usePoints as the engine says from now on.
func (n *node) usePoints(given *engine.Points) {
	n.places = map[engine.PointID]*point{}
	hands := map[string]*hand{}
	for id, cp := range given.Points {
		i := slices.IndexFunc(n.c.points, func(p *point) bool { return p.is(cp) })
		p := n.c.points[i]
		if n.places[id] = p; n.pointsBy == given.RaftID && n.hands[p.name] != nil {
			hands[p.name] = n.hands[p.name] // goes on
		}
	}
	n.hands, n.pointsBy = hands, given.RaftID
}

func pointName(i int) string { return fmt.Sprintf("p%d", i+1) }

func (c *cluster) point(name string) *point {
	for _, p := range c.points {
		if p.name == name {
			return p
		}
	}
	return nil
}

func (p *point) start() {
	if p.up {
		return
	}
	p.up = true
	p.runs++
	if p.arbiter != nil {
		p.arbiter.core = witness.NewPoint(p.c.now)
	}
}

func (p *point) stop() { p.up = false }

// latency of one way between a node and a point.
func (a *point) latency() time.Duration {
	if a.c.calm {
		return time.Millisecond
	}
	d := between(a.r, 100*time.Microsecond, 2*time.Millisecond)
	if a.r.IntN(100) == 0 {
		d += upTo(a.r, a.c.o.Peerinact/2)
	}
	return d + a.slow
}

// reach says whether anything between a node and this point arrives.
func (a *point) reach(n *node) bool { return a.cut[n.index] == 0 }

// askPoint carries a request out for the engine that runs on n now.
func (n *node) askPoint(r engine.ToPoint) {
	n.c.count("point.asked")
	p := n.proc
	answered := false
	answer := func(reply *witnesspb.Reply, err string) {
		if !answered {
			answered = true
			p.do(false, func() { n.step(engine.FromPoint{PointID: r.PointID, Call: r.Call, Reply: reply, Err: err}) })
		}
	}
	n.c.after(r.Timeout, func() { answer(nil, "no answer") })
	request := proto.CloneOf(r.Request)
	at := n.places[r.PointID]
	switch {
	case at == nil:
		return
	case at.disk != nil:
		n.hand(at.disk).ask(request, answer)
		return
	case !at.reach(n):
		return
	}
	a := at.arbiter
	n.c.after(a.latency(), func() {
		if !a.up || !a.reach(n) {
			return
		}
		a.do(request, func(reply *witnesspb.Reply) {
			n.c.after(a.latency(), func() {
				if a.reach(n) && n.up {
					answer(reply, "")
				}
			})
		})
	})
}

// do what an arbiter does: one request after the other, durable before it answers.
func (a *arbiter) do(r *witnesspb.Request, reply func(*witnesspb.Reply)) {
	run := a.runs
	begin := max(a.c.now, a.diskFree)
	a.diskFree = begin + a.c.o.DiskSync // the next one waits for this one's sync
	a.c.at(begin, func() {
		if !a.up || a.runs != run {
			return
		}
		next, answer := a.core.Do(a.c.now, a.kept, r)
		if refused := answer.GetRefused(); refused != nil {
			a.c.count("point.refused." + refused.GetReason().String())
		}
		if next == nil {
			reply(answer)
			return
		}
		// A crash from here on may keep it or lose it; the answer leaves only after it is kept.
		kept := a.kept
		a.kept = next
		a.c.after(a.c.o.DiskSync, func() {
			switch {
			case a.up && a.runs == run:
				reply(answer)
			case a.kept == next && !a.c.calm && a.r.IntN(2) == 0:
				a.kept = kept // it had not reached the disk
			}
		})
	})
}

// doPoint carries out faults of coordination points.
func (c *cluster) doPoint(verb string, args []string, undo func(func())) error {
	if len(args) == 0 {
		return fmt.Errorf("%s: which coordination point?", verb)
	}
	a := c.point(args[len(args)-1])
	if a == nil {
		return fmt.Errorf("no coordination point %q", args[len(args)-1])
	}
	switch verb {
	case "point-down":
		a.stop()
		undo(a.start)
	case "point-slow":
		d := c.o.Peerinact / 2
		a.slow += d
		undo(func() { a.slow -= d })
	case "unreach":
		n := c.byName[args[0]]
		if n == nil {
			return fmt.Errorf("no node %q", args[0])
		}
		a.cut[n.index]++
		undo(func() { a.cut[n.index]-- })
	}
	return nil
}

// pointKinds of faults; drawn beside the others, so that a seed's other faults stay what they are.
var pointKinds = []kind{
	{"point-down", 3, func(o *Options, r *rand.Rand) []string {
		return one("point-down %s for %s", aPoint(o, r), aWhile(o, r))
	}},
	{"point-slow", 1, func(o *Options, r *rand.Rand) []string {
		return one("point-slow %s for %s", aPoint(o, r), aWhile(o, r))
	}},
	{"unreach", 3, func(o *Options, r *rand.Rand) []string {
		return one("unreach %s %s for %s", aNode(o, r), aPoint(o, r), aWhile(o, r))
	}},
	{"island", 3, func(o *Options, r *rand.Rand) []string { // a node alone in the world
		n, d := aNode(o, r), aWhile(o, r)
		lines := one("cut %s for %s", n, d)
		for i := range o.Points {
			lines = append(lines, fmt.Sprintf("unreach %s %s for %s", n, pointName(i), d))
		}
		return lines
	}},
}

func aPoint(o *Options, r *rand.Rand) string { return pointName(r.IntN(o.Points + o.Spare)) }

// changes draws when coordination points are changed, and what fails just then,
// without disturbing the other faults.
func (o *Options) changes() (faults []Fault) {
	r := newRand(o.Seed, "changes of points")
	if r.IntN(3) > 0 {
		return nil
	}
	o.Spare = 1 + r.IntN(3)
	o.SpareDisks = r.IntN(o.Spare + 1)
	every := pick(r, time.Second, 3*time.Second, 10*time.Second)
	for at := 2 * time.Second; at < o.Chaos; at += time.Duration(float64(every) * r.ExpFloat64()) {
		var names []string
		for _, i := range r.Perm(o.Points + o.Spare) {
			names = append(names, pointName(i))
		}
		switch n := pick(r, 0, 1, 1, 1, 3, 3, 3); {
		case n == 0:
			names = []string{"none"}
		case n <= len(names):
			names = names[:n]
		default:
			names = names[:1]
		}
		faults = append(faults, Fault{at, "points " + strings.Join(names, ",")})
		soon := at + upTo(r, 30*time.Millisecond)
		switch r.IntN(4) {
		case 0:
			faults = append(faults, Fault{soon, fmt.Sprintf("crash %s for %s", aNode(o, r), aWhile(o, r))})
		case 1:
			faults = append(faults, Fault{soon, fmt.Sprintf("cut %s for %s", aNode(o, r), aWhile(o, r))})
		case 2:
			faults = append(faults, Fault{soon, fmt.Sprintf("point-down %s for %s", aPoint(o, r), aWhile(o, r))})
		}
	}
	return faults
}
