package sim

import (
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// Guests that are handed over, as QEMU and the stream between two clusterd behave: the source pauses the guest for the
// last of its memory, and lets it go on by itself unless the target's answer arrives. So the target can have a whole
// copy that is out of date.

// A guest is what a machine has of one, beyond that it runs.
type guest struct {
	// held: a whole copy, paused when the guest had begun to run so many times.
	held bool
	runs int
	// The calls that are at its two ends.
	sending, awaiting *call
	// arrived: a copy has come, and has not run. The agent's record says so even when the copy has died.
	arrived bool
	// left: somebody has moved it away.
	left bool
}

func (c *cluster) reached(step string) {
	c.count("handover." + step)
	if c.atStep != nil {
		c.atStep(step)
	}
}

// await discards what is there, and waits for the source.
func (c *call) await(s *service, b behaviour) {
	c.h.set(s, false, "discarded")
	if b.onlineFails {
		c.answer(time.Millisecond, agent.Result{Err: "it lacks a disk"})
		return
	}
	s.awaiting = c
	c.answer(c.Timeout, agent.Result{TimedOut: true, Err: "timed out"})
	c.h.n.c.reached("awaiting")
}

// lives: the call has not ended, nor has its engine.
func (c *call) lives() bool { return c != nil && !c.ended && c.h.calls[c.Token] == c }

// send is migrate. Its steps belong to the machine, as QEMU notices a broken stream without any call.
func (c *call) send(s *service, b behaviour, took time.Duration) {
	n, w := c.h.n, c.h.n.c
	to := w.byName[c.Peer]
	there := to.host.service(s.group, s.resource)
	end := there.awaiting
	if !s.alive || !end.lives() || b.offlineFails {
		c.answer(took, agent.Result{Err: "it was refused"})
		return
	}
	s.sending = c
	steps := []struct {
		name string
		do   func()
	}{
		{"copying", func() {}},
		{"paused", func() { s.alive, s.runs = false, w.runs[s.resource] }},
		{"loaded", func() {
			there.held, there.arrived, there.runs = true, true, s.runs
			to.machine.post(w.upTo(took), func() {
				if !end.ended {
					end.end(agent.Result{Held: true})
				}
			})
		}},
		{"completed", func() {
			s.sending, s.held = nil, true
			c.answer(w.upTo(took), agent.Result{Held: true})
		}},
	}
	var next func(i int)
	next = func(i int) {
		n.machine.post(w.upTo(took), func() {
			whole := s.sending == c && c.lives() && to.up && to.paused[""] == 0 && w.connected(n, to) &&
				(there.awaiting == end && end.lives() || steps[i].name == "completed" && !b.offlineDead)
			if !whole {
				c.breakOff(s, end)
				return
			}
			steps[i].do()
			if w.reached(steps[i].name); i+1 < len(steps) && n.up {
				next(i + 1)
			}
		})
	}
	next(0)
}

// breakOff: the stream has ended early, and the guest goes on where it was.
func (c *call) breakOff(s *service, end *call) {
	if s.sending == c {
		c.h.set(s, true, "the stream broke")
	}
	c.answer(time.Millisecond, agent.Result{Err: "the stream broke"})
	if end.h.n.up && !end.h.service(s.group, s.resource).held {
		end.answer(c.h.n.c.upTo(2*time.Second), agent.Result{Err: "the stream broke"})
	}
}

func (c *cluster) connected(a, b *node) bool {
	for l := range c.net.links {
		if c.net.path(a.index, b.index, l).cut == 0 && c.net.path(b.index, a.index, l).cut == 0 {
			return true
		}
	}
	return false
}

// receive lets a copy run. It knows as little as the real one whether that is right.
func (c *call) receive(s *service, b behaviour, acts, took time.Duration) {
	n, w := c.h.n, c.h.n.c
	w.reached("committed")
	r := agent.Result{}
	c.at(acts, func() {
		switch {
		case s.alive:
		case !s.held:
			r = agent.Result{Err: "there is no copy", Declined: s.arrived}
		case b.onlineFails:
			r = agent.Result{Err: "it can't go on", Declined: true}
		default:
			if s.runs != w.runs[s.resource] && n.excused() <= w.now {
				w.fail("N11", "the copy of %s on %s goes on, though the guest has run since", s.resource, n.name)
			}
			c.h.set(s, true, "received")
			if b.onlineHalf {
				r.Err = "its disks were not handed over"
			}
			w.reached("running")
		}
	})
	c.at(took, func() { c.end(r) })
}

// moveByHand brings a guest to this node without the cluster.
func (n *node) moveByHand(args []string) error {
	for _, from := range n.c.nodes {
		if len(args) != 1 || from == n || !n.up {
			continue
		}
		if s := from.host.procs[args[0]]; s != nil && s.alive {
			s.alive, s.left = false, true
			n.host.set(n.host.service(s.group, s.resource), true, "moved by hand")
			return nil
		}
	}
	return fmt.Errorf("move R N: the guest runs on no other node")
}
