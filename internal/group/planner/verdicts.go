package planner

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// What scripts say about a fault beyond itself, and how faults end without an administrator.

// verdict of faulted resources there, the worst first: what a fault of the
// group means beyond itself.
func (w *work) verdict(sp *spot, among []int) (worst v1.Verdict, at int) {
	rank := []v1.Verdict{v1.Verdict_VERDICT_RESET, v1.Verdict_VERDICT_NEITHER, v1.Verdict_VERDICT_NOWHERE, v1.Verdict_VERDICT_NOT_HERE}
	for _, v := range rank {
		for _, i := range among {
			if w.status(sp, i).GetVerdict() == v && w.criticalAbove(sp, i) >= 0 {
				return v, i
			}
		}
	}
	return v1.Verdict_VERDICT_UNSPECIFIED, -1
}

// heed the verdict about a fault of the group on a node, once.
func (w *work) heed(sp *spot) v1.Verdict {
	v, i := w.verdict(sp, slices.Concat(sp.faulted, sp.down))
	if i < 0 {
		return v
	}
	why := w.faultSentence(sp, i, i)
	switch v {
	case v1.Verdict_VERDICT_NEITHER:
		w.disable(sp, why)
		w.switchOff(why + ", and took so long that it is not tried elsewhere")
	case v1.Verdict_VERDICT_NOWHERE:
		w.switchOff(why + ", and its script forbids a start elsewhere")
	case v1.Verdict_VERDICT_NOT_HERE:
		w.disable(sp, why)
	case v1.Verdict_VERDICT_RESET:
		w.disable(sp, why)
		if w.reset(sp.node) == "" {
			if w.plan.Resets == nil {
				w.plan.Resets = map[string]string{}
			}
			w.plan.Resets[sp.node] = fmt.Sprintf("%s of %s demands it", why, w.g.GetName())
		}
	}
	return v
}

// reset says why a node is to be reset; empty: it is not.
func (p *pass) reset(node string) string {
	return or(p.s.GetNodeStatus()[node].GetReset_(), p.plan.GetResets()[node])
}

// judgeElsewhere heeds verdicts about faults on nodes on which the instance is
// not wanted online: a halt that failed.
func (w *work) judgeElsewhere(home *spot) {
	for _, sp := range w.spots {
		if sp == home || !sp.member || sp.on == nil || slices.Contains(w.faulted, sp.node) || len(sp.faulted) == 0 {
			continue
		}
		if v, _ := w.verdict(sp, sp.faulted); v == v1.Verdict_VERDICT_UNSPECIFIED {
			continue
		}
		w.heed(sp)
		w.faulted = add(w.faulted, sp.node)
		slices.Sort(w.faulted)
	}
}

// clear takes the faults of the instance off a node. They count as gone in this very pass.
func (w *work) clear(sp *spot) {
	w.plan.Clears = append(w.plan.Clears, &statepb.Clear{Group: w.g.GetName(), Node: sp.node})
	if len(sp.faulted)+len(sp.stuck)+len(sp.aborted) > 0 {
		sp.faulted, sp.stuck, sp.aborted = nil, nil, nil
	}
	w.faulted = slices.DeleteFunc(w.faulted, func(n string) bool { return n == sp.node })
}

// faultyAt: the instance counts as faulted there.
func (w *work) faultyAt(sp *spot) bool {
	return len(sp.faulted) > 0 || slices.Contains(w.faulted, sp.node)
}

// clearFaults clears what needs no administrator: faults of packages, of which the verdict is all
// that remains (switching), and with autoClearLimit those of any group after a while.
func (w *work) clearFaults() {
	home, retried := w.home(), false
	for _, sp := range w.spots {
		if sp == home || !sp.member || sp.on == nil || !sp.on.GetProbed() || !w.faultyAt(sp) || len(sp.stuck) > 0 || sp.runs() || !sp.confirmed() {
			continue
		}
		switch {
		case w.g.GetPackage() != nil:
			w.clear(sp)
		case w.retrying(sp):
			w.clear(sp) // it is tried there once more (onlineRetryLimit)
		case w.followed(sp):
			for _, i := range sp.faulted { // what is down stays so
				w.plan.Clears = append(w.plan.Clears,
					&statepb.Clear{Group: w.g.GetName(), Resource: w.res[i].name, Node: sp.node})
			}
			sp.faulted, w.faulted = nil, slices.DeleteFunc(w.faulted, func(n string) bool { return n == sp.node })
			w.again(sp)
			w.decided("clear "+w.g.GetName()+" on "+sp.node, sp.node, nil,
				w.downSentence(sp, sp.down[0])+", and what has faulted there requires it: that ends with it")
		case w.lostOnlyTheLead(sp):
			w.clear(sp)
			w.again(sp)
			w.decided("clear "+w.g.GetName()+" on "+sp.node, sp.node, nil,
				"another copy leads, and the bid of "+sp.node+" shows whether it can lead again")
		case w.passes(sp):
			w.clearPassing(sp)
		case w.retriesItself():
			retried = w.retryLater(sp) || retried
		case w.book.GetClears() >= w.attr.autoClearLimit:
		case sp.on.GetFaulted() && w.due(sp.on.GetFaultedMs()+w.attr.clearIntervalMs):
			w.clear(sp)
			w.book.Clears++
			w.book.ClearedMs = w.nowMs
			w.again(sp)
			w.decided("clear "+w.g.GetName()+" on "+sp.node, sp.node, nil,
				fmt.Sprintf("autoClearLimit clears the faults of %s, for the %s of %d times", w.g.GetName(),
					ordinal(int(w.book.GetClears())), w.attr.autoClearLimit))
		}
	}
	if retried {
		w.book.Clears++
	}
}

// again: the node counts as not tried yet.
func (w *work) again(sp *spot) {
	w.book.Tried = slices.DeleteFunc(w.book.Tried, func(n string) bool { return n == sp.node })
}

// followed: all that has faulted there requires a persistent resource that is down. It may have been seen first, as an
// address is whose link goes down.
func (w *work) followed(sp *spot) bool {
	if len(sp.down) == 0 || len(sp.faulted) == 0 {
		return false
	}
	above := w.dependants(sp.down, w.broken(sp))
	return !slices.ContainsFunc(sp.faulted, func(i int) bool { return !above[i] || slices.Contains(sp.down, i) })
}

// A group that no node can run because it has failed on all of them is tried again after a while, and then after twice
// as long each time: what was the matter, a disk that came late or a daemon that had just started, may be over.
const (
	firstRetryMs = 30_000
	lastRetryMs  = 3_600_000
)

func (w *work) retryWaitMs() int64 {
	return min(int64(firstRetryMs)<<min(w.book.GetClears(), 10), lastRetryMs)
}

// retriesItself: nobody has said how often faults of the instance are cleared by themselves (autoClearLimit), and it
// should be online.
func (w *work) retriesItself() bool {
	return w.g.AutoClearLimit == nil && w.g.GetPackage() == nil && w.book.GetIntentOnline() &&
		w.book.GetOperation() == 0 && w.switchedOff() == ""
}

// retryLater clears the fault on a node if it is time for that, and says whether it did.
func (w *work) retryLater(sp *spot) bool {
	if !w.book.GetNoTarget() {
		return false
	}
	since := max(sp.on.GetFaultedMs(), w.book.GetPlacedMs())
	for _, o := range w.spots { // all of them at once: the best one is taken
		since = max(since, o.on.GetFaultedMs())
	}
	if !w.due(since + w.retryWaitMs()) {
		return false
	}
	w.clear(sp)
	w.again(sp)
	w.decided("clear "+w.g.GetName()+" on "+sp.node, sp.node, nil,
		fmt.Sprintf("no node can run %s, and what has failed is tried again after a while", w.g.GetName()))
	return true
}

func ordinal(n int) string {
	switch {
	case n%10 == 1 && n%100 != 11:
		return fmt.Sprintf("%dst", n)
	case n%10 == 2 && n%100 != 12:
		return fmt.Sprintf("%dnd", n)
	case n%10 == 3 && n%100 != 13:
		return fmt.Sprintf("%drd", n)
	}
	return fmt.Sprintf("%dth", n)
}

// retrying: the group is to be tried on that node once more after a fault there.
func (w *work) retrying(sp *spot) bool {
	b := w.book
	return b.GetBoundFor() == sp.node && b.GetRetries() > 0 && b.GetRetriedMs() >= b.GetPlacedMs()
}

// tryAgain says whether the group is tried on the same node once more after a
// fault (onlineRetryLimit), and notes that it is.
func (w *work) tryAgain(h *spot, v v1.Verdict) bool {
	b, a := w.book, &w.attr
	window := a.retryIntervalMs
	if window == 0 {
		window = w.residenceMs()
	}
	since := w.nowMs - b.GetRetriedMs()
	limit := max(a.onlineRetryLimit, w.restartsLeader(h))
	switch {
	case limit == 0, v != v1.Verdict_VERDICT_UNSPECIFIED, w.switchedOff() != "":
		return false
	case b.GetRetries() > 0 && since >= window:
		b.Retries = 0 // it has been well for so long that this is a new trouble
	case b.GetRetries() > 0 && a.retryIntervalMs > 0:
		return false // it came up, and has failed again too soon
	case b.GetRetries() >= limit:
		return false
	}
	b.Retries++
	b.RetriedMs = w.nowMs
	b.BoundFor = h.node
	return true
}
