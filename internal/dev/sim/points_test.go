package sim

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"
)

var everyStep = flag.Bool("sim.everystep", false, "TestNoWindowWhilePointsChange tries every step of every change, not some of them")

// TestNoWindowWhilePointsChange: a node or a coordination point dies at some step
// of a change of points, or half of four nodes; the others go on, as quickly as
// without a change.
func TestNoWindowWhilePointsChange(t *testing.T) {
	defer useSeed(1)()
	stride, number := 71, 0
	if *everyStep {
		stride = 1
	}
	for _, change := range []struct {
		points, disks int
		to            string
	}{
		{1, 0, "p4"}, {1, 0, "p1=p4"}, {1, 0, "p1,p4,p5"}, {1, 1, "p1,p4,p5"}, {1, 1, "p5"},
		{3, 1, "p2,p3,p4"}, {3, 1, "p1=p4,p2,p3"}, {3, 2, "p1"}, {3, 0, "p4,p5,p6"},
	} {
		for _, who := range []string{"2 n1", "2 n2", "2 p1", "2 p4", "4 n1", "4 n1,n2", "4 n3,n4", "4 p1"} {
			nodes, victims, _ := strings.Cut(who, " ")
			o := Options{
				Seed: 1, Links: 2, Groups: 1, Peerinact: time.Second, DiskSync: time.Millisecond, Calm: true,
				Points: change.points, LockDisks: change.disks, Spare: 6 - change.points, SpareDisks: min(4, 6-change.points) - 2,
			}
			o.Nodes = int(nodes[0] - '0')
			number++
			t.Run(fmt.Sprintf("%d points, %d of them disks, to %s: %s", change.points, change.disks, change.to, who), func(t *testing.T) {
				steps := number * 7 % stride
				for !dieAt(t, o, change.to, victims, steps) {
					steps += stride
				}
			})
		}
	}
}

// dieAt a step after the wish for other points. over: nothing was left of the change by then.
func dieAt(t *testing.T, o Options, points, victims string, step int) (over bool) {
	c := newClusterOf(o, scriptConfiguration(o))
	c.runUntil(3 * time.Second)
	if err := c.do("points " + points); err != nil {
		t.Fatal(err)
	}
	for range step {
		c.step(c.now + time.Second)
	}
	over = true
	for _, n := range c.nodes {
		over = over && n.engine.State().GetWitness().GetWanted() == nil && n.engine.State().GetView().GetEpoch() > 1 && !n.engine.Joint()
	}
	for _, v := range strings.Split(victims, ",") {
		line := "crash " + v
		if c.byName[v] == nil {
			line = "point-down " + v
		}
		if err := c.do(line); err != nil {
			t.Fatal(err)
		}
	}
	c.runUntil(c.now + 1300*time.Millisecond)
	led, on := false, 0
	for _, n := range c.nodes {
		led = led || n.up && n.engine.IsLeader()
	}
	c.runUntil(c.now + 1200*time.Millisecond)
	for _, n := range c.nodes {
		if n.up && n.host.alive("g1") {
			on++
		}
	}
	if !led || on != 1 || c.failed != nil {
		t.Errorf("step %d: somebody leads: %v; the group runs on %d nodes; broken: %v\n%s", step, led, on, c.failed, c.tail(20))
	}
	return over
}
