//go:build linux

package clusterd

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
	"github.com/holdfast-ha/holdfast/internal/node/points"
)

// pointsInUse are connected to as the engine says. Nothing waits for them but the
// goroutine that asks.
type pointsInUse struct {
	open map[engine.PointID]*openPoint
	// By whom the lock disks are written to.
	number uint32
	raftID uint64
	// Members that live and are not seen at a lock disk: since when, by the disk's name.
	unseen map[string]map[string]time.Duration
}

type openPoint struct {
	points.Point
	made *v1.CoordinationPoint
	// How long the last answer took.
	took time.Duration
	// Ends what is under way when the point is not wanted any more.
	cancel context.CancelFunc
	ctx    context.Context
	watch  copyWatch
}

// maxAsking bounds the requests under way at one time, so that a point which
// hangs does not gather goroutines for ever.
const maxAsking = 64

// usePoints connects to these coordination points. One that is in use already
// goes on, so that a change of points interrupts nothing at those that stay.
func (n *node) usePoints(p *engine.Points) {
	before := n.points
	n.points = pointsInUse{open: map[engine.PointID]*openPoint{}, number: p.Number, raftID: p.RaftID}
	find := func(open map[engine.PointID]*openPoint, cp *v1.CoordinationPoint) *openPoint {
		for _, o := range open {
			if proto.Equal(o.made, n.here(cp)) {
				return o
			}
		}
		return nil
	}
	for id, cp := range p.Points {
		one := find(n.points.open, cp)
		if one == nil && before.number == p.Number && before.raftID == p.RaftID {
			one = find(before.open, cp)
		}
		if one == nil {
			one = n.openPoint(cp)
		}
		n.points.open[id] = one
	}
	for _, o := range before.open {
		if find(n.points.open, o.made) != o {
			n.closePoint(o)
		}
	}
}

// here is a point as this node has it: where others find a lock disk is nothing to it.
func (n *node) here(cp *v1.CoordinationPoint) *v1.CoordinationPoint {
	if cp.GetLockDisk() == nil {
		return cp
	}
	cp = proto.CloneOf(cp)
	d := cp.GetLockDisk()
	d.Path, d.Paths = points.DiskPath(d, n.id.Node), nil
	return cp
}

func (n *node) openPoint(cp *v1.CoordinationPoint) *openPoint {
	o := &openPoint{made: n.here(cp)}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	one, err := points.Open(cp, n.id, n.points.number, n.points.raftID)
	if err != nil {
		n.log.Error("a coordination point can't be used", "point", cp.GetName(), "error", err)
		one = brokenPoint{err}
	}
	o.Point = one
	return o
}

// closePoint is harmless a second time.
func (n *node) closePoint(o *openPoint) {
	if o.ctx.Err() != nil {
		return
	}
	o.cancel()
	n.background(func() { // a disk that hangs must not hold the loop
		if err := o.Close(); err != nil {
			n.log.Warn("a coordination point was not closed cleanly", "point", o.made.GetName(), "error", err)
		}
	})
}

func (n *node) closePoints() { n.usePoints(&engine.Points{}) }

// askPoint carries a request out and feeds the engine with what comes of it.
func (n *node) askPoint(r engine.ToPoint) {
	p := n.points.open[r.PointID]
	answer := engine.FromPoint{PointID: r.PointID, Call: r.Call}
	switch why := n.whyNotAsk(p, r.Register); {
	case why != "":
		answer.Err = why
	case n.asking >= maxAsking:
		answer.Err = fmt.Sprintf("%d requests to coordination points are unanswered", n.asking)
	default:
		n.asking++
		n.background(func() {
			ctx, cancel := context.WithTimeout(p.ctx, r.Timeout)
			defer cancel()
			began := time.Now()
			reply, err := p.Do(ctx, r.Request)
			took := time.Since(began)
			answer.Reply = reply
			if err != nil {
				answer.Reply, answer.Err = nil, err.Error()
			}
			n.post(func() {
				n.asking--
				if answer.Reply != nil {
					p.took = took
				}
				n.step(answer)
				n.pointsStand()
			})
		})
		return
	}
	n.local = append(n.local, answer)
}

// brokenPoint could not be opened.
type brokenPoint struct{ err error }

func (b brokenPoint) Do(context.Context, *witnesspb.Request) (*witnesspb.Reply, error) {
	return nil, b.err
}
func (brokenPoint) Close() error { return nil }

// newProposer is a number that no run of an engine has had.
func newProposer() uint64 {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		panic(err) // crypto/rand never fails on Linux
	}
	return binary.BigEndian.Uint64(b[:]) | 1
}
