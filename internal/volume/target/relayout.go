package target

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// A relayout serves one range from two trees: the new one before the border, the old one from there on. The window
// lies between the border and the goal. It outlives tables, and keeps nothing on disks. docs/design/relayout.md has the
// argument.
//
//	L1  Each byte is read from one tree, which the table alone names. So a crash leaves nothing to compare.
//	L2  A write in the window goes to both trees, and fails if either fails: the next table may be decided already.
//	L3  A table may move the border to the goal once all of the window is copied and flushed, and nowhere else.
//	L4  Copies and writes that overlap take turns. What can't be read is never copied.
//	L5  A table may drop a tree once no request can reach it any more.
type relayout struct {
	volume *Volume
	conf   *tablepb.Relayout
	trees  [2]block.Device
	info   block.Info
	lock   lock
	copy   windowCopier

	// inside counts the requests and copy jobs that have not ended.
	inside int
	// twoSided counts those of them that began while there was a window.
	twoSided  int
	flushes   int64 // so far
	suspended bool
	deferred  queue
	spare     *relayoutRequest
}

// Places in relayout.trees.
const (
	oldTree = iota
	newTree
)

// RelayoutReady is the event by which [RelayoutState.Ready] becomes true. Shifts send it, too, when they
// are ready or have failed.
type RelayoutReady struct{}

func (RelayoutReady) event() {}

// RelayoutState is how far the window is copied.
type RelayoutState struct {
	// Copied bytes, and bytes per second lately.
	Copied, Rate int64
	// Ready is true if the next table may move the border to the goal, or end the relayout if it is there.
	Ready bool
	// Err is why the copy does not get on.
	Err error
}

// relayoutPlan is a relayout's place in one table.
type relayoutPlan struct {
	r     *relayout
	conf  *tablepb.Relayout
	trees [2]block.Device
	info  block.Info
}

func (p *relayoutPlan) Info() block.Info        { return p.info }
func (p *relayoutPlan) Submit(q *block.Request) { p.r.submit(q) }

func (b *builder) relayout(conf *tablepb.Relayout, info block.Info, depth int) (block.Device, error) {
	border, goal := conf.GetBorder(), conf.GetGoal()
	r := b.volume.relayout
	switch {
	case b.plan.relayout != nil:
		return nil, errors.New("a table can have only one relayout")
	case conf.GetFrom().GetLength() != info.Size || conf.GetTo().GetLength() != info.Size:
		return nil, fmt.Errorf("both layouts must have %d bytes", info.Size)
	case min(border, goal) < 0 || max(border, goal) > info.Size || (border|goal|info.Size)%page != 0,
		border == goal && border != 0 && border != info.Size:
		return nil, fmt.Errorf("a relayout of %d bytes can't step from byte %d to %d", info.Size, border, goal)
	case r == nil && b.volume.table != nil && border != 0:
		return nil, errors.New("a relayout must begin at byte 0")
	case r == nil:
		r = &relayout{volume: b.volume}
		r.copy.init(r)
	case r.finished() && border != goal:
		return nil, errors.New("the relayout has finished")
	case border != r.conf.Border && (border != r.conf.Goal || !r.copy.proven): // L3
		return nil, fmt.Errorf("the relayout has not copied from byte %d to %d", r.conf.Border, border)
	}
	plan := &relayoutPlan{r: r, conf: conf, info: info}
	b.plan.relayout = plan
	for i, t := range []*tablepb.Target{oldTree: conf.From, newTree: conf.To} {
		first := len(b.plan.mirrors)
		built, err := b.parts([]*tablepb.Target{t}, &plan.info, depth)
		if err != nil {
			return nil, err
		}
		plan.trees[i] = built[0]
		if i == newTree {
			for _, m := range b.plan.mirrors[first:] {
				m.filled = filled(t)
			}
		}
	}
	return plan, nil
}

// filled is how many bytes of each mirror in a tree are written when all of the tree is.
func filled(t *tablepb.Target) int64 {
	if s := t.GetStripe(); s != nil {
		return t.Length / int64(len(s.Columns)) &^ int64(s.Unit-1)
	}
	return t.Length
}

// mayEnd the relayout, if a plan lacks it: L5.
func (r *relayout) mayEnd(next *plan) error {
	if r == nil || next.relayout != nil {
		return nil
	}
	dropsBusy := func(m *mirror) bool {
		return m.inFlight > 0 && !slices.ContainsFunc(next.mirrors, func(p *mirrorPlan) bool { return p.mirror == m })
	}
	if !r.ready() || !r.finished() || slices.ContainsFunc(r.volume.mirrors, dropsBusy) {
		return errors.New("the relayout still uses both layouts")
	}
	return nil
}

// adopt puts the plan in force. It returns nil if the table has no relayout.
func (p *relayoutPlan) adopt() *relayout {
	if p == nil {
		return nil
	}
	r, old := p.r, p.r.conf
	r.info = p.info
	r.conf = p.conf
	r.trees = p.trees
	if old.GetCopyRate() != p.conf.CopyRate {
		r.copy.notBefore = 0
	}
	if old == nil || old.Border != p.conf.Border || old.Goal != p.conf.Goal {
		r.copy.begin()
		r.tellEnd()
	}
	return r
}

// suspend for a change of tables: V2.
func (r *relayout) suspend() {
	if r != nil {
		r.suspended = true
	}
}

// resume after a change of tables.
func (r *relayout) resume() {
	if r != nil {
		r.suspended = false
		r.deferred.resume()
		r.copy.kick()
	}
}

func (r *relayout) refuse(err error) {
	if r != nil {
		r.deferred.abandon(err)
	}
}

// admits a step to the disks now. Otherwise the step is resumed later, or abandoned.
func (r *relayout) admits(s step) bool {
	switch {
	case r.volume.refusal != nil:
		s.abandon(r.volume.refusal)
	case r.suspended:
		r.deferred.add(s)
	default:
		return true
	}
	return false
}

// send a request of the relayout's own to a tree. Its owner releases the token.
func (r *relayout) send(tree int, q *block.Request) {
	r.volume.busy++
	r.trees[tree].Submit(q)
}

func (r *relayout) finished() bool { return r.conf.Border == r.conf.Goal }

func (r *relayout) window() (from, to int64) {
	return min(r.conf.Border, r.conf.Goal), max(r.conf.Border, r.conf.Goal)
}

// treeAt is the one that an offset is read from: L1.
func (r *relayout) treeAt(offset int64) int {
	if offset < r.conf.Border {
		return newTree
	}
	return oldTree
}

func (r *relayout) ready() bool {
	if r.finished() {
		return r.inside == 0
	}
	return r.copy.complete
}

// enter counts a request or a copy. leave takes what it has returned.
func (r *relayout) enter() (twoSided bool) {
	r.inside++
	if !r.finished() {
		r.twoSided++
	}
	return !r.finished()
}

func (r *relayout) leave(twoSided bool) {
	r.inside--
	if twoSided {
		r.twoSided--
	}
	r.tellEnd()
}

func (r *relayout) tellEnd() {
	if r.finished() && r.ready() {
		r.volume.Event(RelayoutReady{})
	}
}

func (r *relayout) state() *RelayoutState {
	if r == nil {
		return nil
	}
	from, _ := r.window()
	return &RelayoutState{Copied: r.copy.next - from, Rate: r.copy.rate(), Ready: r.ready(), Err: r.copy.err}
}
