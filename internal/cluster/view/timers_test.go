package view

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// regular is a desk whose cluster chooses its peerinact, and whose nodes need the shortest one.
func regular(t *testing.T) *desk {
	d := newDesk(t)
	d.s.Cluster.Timers = &v1.Timers{PeerinactAuto: true, Peerinact: durationpb.New(time.Second)}
	for _, m := range d.s.View.Members {
		d.needs(m.Node, 300*time.Millisecond)
	}
	d.confirm()
	return d
}

func (d *desk) needs(node string, peerinact time.Duration) {
	d.t.Helper()
	d.apply(&pb.Command{Change: &pb.Command_SetPace{SetPace: &pb.SetPace{
		Node: node, RaftId: state.MemberOf(d.s, node).GetRaftId(),
		Pace: &pb.Pace{Peerinact: durationpb.New(peerinact), Why: "it is so"},
	}}})
}

func (d *desk) confirm() {
	for _, m := range d.s.View.Members {
		d.Confirmed(d.now, m.RaftId,
			Runs{Epoch: d.s.View.Epoch, Config: d.s.ConfigRevision, Timers: d.s.TimersRevision})
	}
}

// step down, or why there is none.
func (d *desk) shorter() time.Duration {
	c, _ := d.next()
	return c.GetShorten().GetPeerinact().AsDuration()
}

func TestShorterByTheHour(t *testing.T) {
	d := regular(t)
	if c, _ := d.next(); c.GetShorten() == nil {
		t.Fatalf("after an hour: %v", c)
	}
	for _, want := range []time.Duration{600, 400, 300} {
		c, _ := d.next()
		if got := c.GetShorten().GetPeerinact().AsDuration(); got != want*time.Millisecond {
			t.Fatalf("a step to %v, want %v ms", got, want)
		}
		d.apply(c)
		if c, _ := d.next(); c != nil {
			t.Fatalf("before the members run by it: %v", c)
		}
		d.confirm()
		c, _ = d.next()
		if c.GetTimersSettled() == nil {
			t.Fatalf("once they do: %v", c)
		}
		d.apply(c)
		c, wake := d.next()
		if c != nil || wake != d.now+shortenEvery {
			t.Fatalf("within the hour: %v, wake %v", c, wake-d.now)
		}
		d.now += shortenEvery
	}
	if c, _ := d.next(); c != nil {
		t.Fatalf("below the shortest: %v", c)
	}
}

func TestNotShorter(t *testing.T) {
	for name, change := range map[string]func(*desk){
		"a member is silent":        func(d *desk) { d.down["n3"] = true },
		"a member is near it":       func(d *desk) { d.near["n3"] = true },
		"a member is suspected":     func(d *desk) { d.silent("n3", "n4"); d.down["n3"] = false },
		"a member needs more":       func(d *desk) { d.needs("n5", time.Second) },
		"a member has not said yet": func(d *desk) { d.s.NodeStatus["n2"].Pace = nil },
		"it is configured":          func(d *desk) { d.s.Cluster.Timers.PeerinactAuto = false },
	} {
		d := regular(t)
		if got := d.shorter(); got != 600*time.Millisecond {
			t.Fatalf("a step to %v", got)
		}
		if change(d); d.shorter() != 0 {
			t.Errorf("although %s, peerinact becomes shorter", name)
		}
	}
}

// A member that needs a longer peerinact gets it with its word, and longer waits are kept as long as somebody may still
// run by them.
func TestLongerAtOnce(t *testing.T) {
	d := regular(t)
	c, _ := d.next()
	d.apply(c)
	if state.Peerinact(d.s) != 600*time.Millisecond || d.s.LongestPeerinact.AsDuration() != time.Second {
		t.Fatalf("peerinact %v, longest %v", state.Peerinact(d.s), d.s.LongestPeerinact.AsDuration())
	}
	d.needs("n4", 2*time.Second)
	if state.Peerinact(d.s) != 2*time.Second || d.s.LongestPeerinact.AsDuration() != 2*time.Second {
		t.Errorf("peerinact %v, longest %v", state.Peerinact(d.s), d.s.LongestPeerinact.AsDuration())
	}
	if o := state.Apply(d.s, c); o.Refused == nil {
		t.Error("a step down that was decided before was taken")
	}
}
