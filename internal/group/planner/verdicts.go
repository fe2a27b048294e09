package planner

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/election"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
)

// What scripts say about a fault beyond itself, and how faults end without an administrator.

// verdict of faulted resources there, the worst first: what a fault of the
// group means beyond itself.
func verdict(w *model.Instance, sp *model.Spot, among []int) (worst v1.Verdict, at int) {
	rank := []v1.Verdict{v1.Verdict_VERDICT_RESET, v1.Verdict_VERDICT_NEITHER, v1.Verdict_VERDICT_NOWHERE,
		v1.Verdict_VERDICT_NOT_HERE}
	for _, v := range rank {
		for _, i := range among {
			if w.Status(sp, i).GetVerdict() == v && w.CriticalAbove(sp, i) >= 0 {
				return v, i
			}
		}
	}
	return v1.Verdict_VERDICT_UNSPECIFIED, -1
}

// heed the verdict about a fault of the group on a node, once.
func heed(w *model.Instance, sp *model.Spot) v1.Verdict {
	v, i := verdict(w, sp, slices.Concat(sp.Faulted, sp.Down))
	if i < 0 {
		return v
	}
	why := w.FaultSentence(sp, i, i)
	switch v {
	case v1.Verdict_VERDICT_NEITHER:
		disable(w, sp, why)
		switchOff(w.Group, why+", and took so long that it is not tried elsewhere")
	case v1.Verdict_VERDICT_NOWHERE:
		switchOff(w.Group, why+", and its script forbids a start elsewhere")
	case v1.Verdict_VERDICT_NOT_HERE:
		disable(w, sp, why)
	case v1.Verdict_VERDICT_RESET:
		disable(w, sp, why)
		if w.Reset(sp.Node) == "" {
			if w.Plan.Resets == nil {
				w.Plan.Resets = map[string]string{}
			}
			w.Plan.Resets[sp.Node] = fmt.Sprintf("%s of %s demands it", why, w.Config.GetName())
		}
	}
	return v
}

// judgeElsewhere heeds verdicts about faults on nodes on which the instance is
// not wanted online: a halt that failed.
func judgeElsewhere(w *model.Instance, home *model.Spot) {
	for _, sp := range w.Spots {
		if sp == home || !sp.Member || sp.On == nil || slices.Contains(w.Faulted, sp.Node) || len(sp.Faulted) == 0 {
			continue
		}
		if v, _ := verdict(w, sp, sp.Faulted); v == v1.Verdict_VERDICT_UNSPECIFIED {
			continue
		}
		heed(w, sp)
		w.Faulted = model.AppendNew(w.Faulted, sp.Node)
		slices.Sort(w.Faulted)
	}
}

// faultyAt: the instance counts as faulted there.
func faultyAt(w *model.Instance, sp *model.Spot) bool {
	return len(sp.Faulted) > 0 || slices.Contains(w.Faulted, sp.Node)
}

// clearFaults clears what needs no administrator: faults of packages, of which the verdict is all
// that remains (switching), and with autoClearLimit those of any group after a while.
func clearFaults(w *model.Instance) {
	home, retried := w.Home(), false
	for _, sp := range w.Spots {
		if sp == home || !sp.Member || sp.On == nil || !sp.On.GetProbed() || !faultyAt(w, sp) || len(sp.Stuck) > 0 ||
			sp.Runs() || !sp.Confirmed() {
			continue
		}
		switch {
		case w.Config.GetPackage() != nil:
			w.Clear(sp)
		case w.Retrying(sp):
			w.Clear(sp) // it is tried there once more (onlineRetryLimit)
		case followed(w, sp):
			for _, i := range sp.Faulted { // what is down stays so
				w.Plan.Clears = append(w.Plan.Clears,
					&statepb.Clear{Group: w.Config.GetName(), Resource: w.Resources[i].Name, Node: sp.Node})
			}
			sp.Faulted, w.Faulted = nil, slices.DeleteFunc(w.Faulted, func(n string) bool { return n == sp.Node })
			again(w, sp)
			orders.Decided(w.Group, "clear "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil,
				w.DownSentence(sp, sp.Down[0])+", and what has faulted there requires it: that ends with it")
		case election.LostOnlyTheLead(w, sp):
			w.Clear(sp)
			again(w, sp)
			orders.Decided(w.Group, "clear "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil,
				"another copy leads, and the bid of "+sp.Node+" shows whether it can lead again")
		case passes(w, sp):
			clearPassing(w, sp)
		case retriesItself(w):
			retried = retryLater(w, sp) || retried
		case w.Book.GetClears() >= w.Attr.AutoClearLimit:
		case sp.On.GetFaulted() && w.Due(sp.On.GetFaultedMs()+w.Attr.ClearIntervalMs):
			w.Clear(sp)
			w.Book.Clears++
			w.Book.ClearedMs = w.NowMs
			again(w, sp)
			orders.Decided(w.Group, "clear "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil,
				fmt.Sprintf("autoClearLimit clears the faults of %s, for the %s of %d times", w.Config.GetName(),
					ordinal(int(w.Book.GetClears())), w.Attr.AutoClearLimit))
		}
	}
	if retried {
		w.Book.Clears++
	}
}

// again: the node counts as not tried yet.
func again(w *model.Instance, sp *model.Spot) {
	w.Book.Tried = slices.DeleteFunc(w.Book.Tried, func(n string) bool { return n == sp.Node })
}

// followed: all that has faulted there requires a persistent resource that is down. It may have been seen first, as an
// address is whose link goes down.
func followed(w *model.Instance, sp *model.Spot) bool {
	if len(sp.Down) == 0 || len(sp.Faulted) == 0 {
		return false
	}
	above := w.Dependants(sp.Down, w.Broken(sp))
	return !slices.ContainsFunc(sp.Faulted, func(i int) bool { return !above[i] || slices.Contains(sp.Down, i) })
}

// A group that no node can run because it has failed on all of them is tried again after a while, and then after twice
// as long each time: what was the matter, a disk that came late or a daemon that had just started, may be over.
const (
	firstRetryMs = 30_000
	lastRetryMs  = 3_600_000
)

func retryWaitMs(w *model.Instance) int64 {
	return min(int64(firstRetryMs)<<min(w.Book.GetClears(), 10), lastRetryMs)
}

// retriesItself: nobody has said how often faults of the instance are cleared by themselves (autoClearLimit), and it
// should be online.
func retriesItself(w *model.Instance) bool {
	return w.Config.AutoClearLimit == nil && w.Config.GetPackage() == nil && w.Book.GetIntentOnline() &&
		w.Book.GetOperation() == 0 && w.SwitchedOff() == ""
}

// retryLater clears the fault on a node if it is time for that, and says whether it did.
func retryLater(w *model.Instance, sp *model.Spot) bool {
	if !w.Book.GetNoTarget() {
		return false
	}
	since := max(sp.On.GetFaultedMs(), w.Book.GetPlacedMs())
	for _, o := range w.Spots { // all of them at once: the best one is taken
		since = max(since, o.On.GetFaultedMs())
	}
	if !w.Due(since + retryWaitMs(w)) {
		return false
	}
	w.Clear(sp)
	again(w, sp)
	orders.Decided(w.Group, "clear "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil,
		fmt.Sprintf("no node can run %s, and what has failed is tried again after a while", w.Config.GetName()))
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

// tryAgain says whether the group is tried on the same node once more after a
// fault (onlineRetryLimit), and notes that it is.
func tryAgain(w *model.Instance, h *model.Spot, v v1.Verdict) bool {
	b, a := w.Book, &w.Attr
	window := a.RetryIntervalMs
	if window == 0 {
		window = w.ResidenceMs()
	}
	since := w.NowMs - b.GetRetriedMs()
	limit := max(a.OnlineRetryLimit, election.RestartsLeader(w, h))
	switch {
	case limit == 0, v != v1.Verdict_VERDICT_UNSPECIFIED, w.SwitchedOff() != "":
		return false
	case b.GetRetries() > 0 && since >= window:
		b.Retries = 0 // it has been well for so long that this is a new trouble
	case b.GetRetries() > 0 && a.RetryIntervalMs > 0:
		return false // it came up, and has failed again too soon
	case b.GetRetries() >= limit:
		return false
	}
	b.Retries++
	b.RetriedMs = w.NowMs
	b.BoundFor = h.Node
	return true
}
