package engine

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
)

const (
	// evictionWrites is how many writes in a row an eviction takes. Meanwhile no survivor renews its lease.
	evictionWrites = 3
	// slowWritesCount is how long slow writes keep an automatic peerinact up.
	slowWritesCount = 24 * time.Hour
)

// logSpeed finds the peerinact that this node's disk needs. Guard measures all else, and never waits for a disk.
type logSpeed struct {
	began  time.Duration // the outstanding write
	recent [evictionWrites]time.Duration
	// needs is what the slowest run of writes asks for, and until how long it counts; nil: nothing was written yet.
	needs *statepb.Pace
	until time.Duration
}

// written notes the end of the outstanding write.
func (l *logSpeed) written(now time.Duration) {
	copy(l.recent[:], l.recent[1:])
	l.recent[evictionWrites-1] = now - l.began
	each := slices.Min(l.recent[:])
	step := timers.ForWrites(each)
	switch held := l.needs.GetPeerinact().AsDuration(); {
	case step < held && now < l.until:
		return
	case step != held:
		why := fmt.Sprintf("%d writes of its log in a row took %v or more", evictionWrites, each.Round(time.Millisecond))
		l.needs = &statepb.Pace{Peerinact: durationpb.New(step), Why: why}
	}
	l.until = now + slowWritesCount
}

// pacedBy is what tellPace has looked at last.
type pacedBy struct {
	peers   *guardpb.Peers
	disk    *statepb.Pace
	applied uint64
}

// tellPace has the cluster know which peerinact suits this node, where it chooses that itself.
func (e *Engine) tellPace() {
	g := &e.guard
	by := pacedBy{g.peers, e.logSpeed.needs, e.applied}
	if by == g.paced {
		return
	}
	g.paced = by
	pace, m := g.peers.GetPace(), e.self()
	if pace == nil || m == nil || !state.Auto(e.s) || e.s.GetProtocol() < state.AutoProtocol {
		return
	}
	if by.disk.GetPeerinact().AsDuration() > pace.GetPeerinact().AsDuration() {
		pace = by.disk
	}
	if proto.Equal(pace, e.s.GetNodeStatus()[e.node].GetPace()) {
		return
	}
	e.submitOnce("pace "+pace.String(), &statepb.Command{Change: &statepb.Command_SetPace{SetPace: &statepb.SetPace{
		Node: e.node, RaftId: m.GetRaftId(), Pace: pace,
	}}})
}
