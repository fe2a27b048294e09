//go:build linux

package clusterd

import (
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
	"github.com/holdfast-ha/holdfast/internal/node/points"
)

// Two votes can make a copy its node without any peer's guard: that of the coordination points, and a sole member's
// own. A newcomer looks for its original before it uses either (docs/design/copies.md).

// objectionTime lets peers refuse a sole member's boot.
const objectionTime = 500 * time.Millisecond

// watchPause comes before each look of a newcomer at a coordination point.
const watchPause = 2 * time.Second

// mayBeCopy says why this machine must use neither vote; empty: it may.
func (n *node) mayBeCopy() string {
	switch c := &n.copies; {
	case !c.newcomer.Load():
	case n.now() < c.nameInUseUntil:
		return "other nodes still hear this node from before its reboot, or from another machine"
	case c.otherMachine.Load():
		return fmt.Sprintf("this node has run on another machine, so this one may be a copy and waits; "+
			"if the other one is off for good, delete %s", n.machineFile())
	}
	return ""
}

// copyWatch is what a newcomer knows of one coordination point.
type copyWatch struct {
	begun bool
	// obstacle is nil once no other machine uses this node's name there.
	obstacle error
}

// whyNotAsk says why a request must not go to a point; empty: it may. A newcomer's first request begins its watch.
func (n *node) whyNotAsk(p *openPoint, register uint64) string {
	switch {
	case p == nil:
		return "it is not connected"
	case n.copies.own.Load() == 0:
		return "it is not asked: guard is not connected yet"
	case !n.copies.newcomer.Load():
		return ""
	case n.mayBeCopy() != "":
		return "it is not asked: " + n.mayBeCopy()
	case !p.watch.begun:
		n.watchForCopy(p, register)
	}
	if p.watch.obstacle != nil {
		return p.watch.obstacle.Error()
	}
	return ""
}

func (n *node) watchForCopy(p *openPoint, register uint64) {
	p.watch = copyWatch{begun: true, obstacle: points.ErrWatching}
	watch := points.NameWatch{Point: p.made, Identity: n.id, Register: register, Boot: n.copies.own.Load()}
	n.background(func() {
		// Most newcomers get their lease from peers meanwhile, and need no watch.
		for obstacle := points.ErrWatching; obstacle != nil; {
			select {
			case <-time.After(watchPause):
			case <-p.ctx.Done():
				return
			}
			if !n.copies.newcomer.Load() {
				return
			}
			found := watch.Look(p.ctx)
			// A point still shows a machine that was just switched off, when its administrator deletes the file.
			isNews := errors.Is(found, points.ErrNameInUse) && !errors.Is(obstacle, points.ErrNameInUse)
			if isNews && n.copies.newcomer.Load() {
				n.rememberOtherMachine()
			}
			n.post(func() {
				p.watch.obstacle = found
				n.step(engine.PointsAllowed{})
			})
			obstacle = found
		}
	})
}

func (n *node) copyConditions() []api.Condition {
	if why := n.mayBeCopy(); why != "" {
		return []api.Condition{{Code: "may-be-copy", Warning: true, Message: why}}
	}
	return nil
}

// holdOwnVote until nothing suggests that this machine is a copy.
func (n *node) holdOwnVote(objectionsUntil time.Duration) {
	doubt := n.copies.newcomer.Load() && n.hasDoubt(objectionsUntil)
	n.step(engine.MayBeCopy{On: doubt, OtherMachine: doubt && n.copies.otherMachine.Load()})
	if doubt {
		again := func() { n.holdOwnVote(objectionsUntil) }
		time.AfterFunc(objectionTime/5, func() { n.post(again) })
	}
}

// hasDoubt ignores a point that does not answer, since a sole member must be able to start without it.
func (n *node) hasDoubt(objectionsUntil time.Duration) bool {
	if n.engine.Leader() == "" {
		return true // the log may name further nodes and points
	}
	if len(n.engine.State().GetNodes()) > 1 && n.now() < objectionsUntil {
		return true
	}
	for _, p := range n.points.open {
		w := p.watch
		if !w.begun || errors.Is(w.obstacle, points.ErrWatching) || errors.Is(w.obstacle, points.ErrNameInUse) {
			return true
		}
	}
	return n.mayBeCopy() != ""
}
