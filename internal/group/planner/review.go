package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/election"
	"github.com/holdfast-ha/holdfast/internal/group/planner/migration"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// The first phase of a pass: what runs where, what is broken, and what has to go
// offline because of that. Nothing is brought to a node here, so that the second
// phase finds everything that is on its way down (place.go, operations.go).

// reviewGroup looks after what the group has.
func reviewGroup(gr *model.Group) {
	if gr.Frozen() != "" { // P5
		noteFrozen(gr)
		for _, w := range gr.Instances {
			stopForShutdown(w)
		}
		return
	}
	for _, w := range gr.Instances {
		review(w)
	}
}

// noteFrozen remembers for groups that are brought online when they are unfrozen that they are frozen.
func noteFrozen(gr *model.Group) {
	for _, w := range gr.Instances {
		w.Book.WasFrozen = gr.Config.GetOnlineAtUnfreeze()
	}
}

func review(w *model.Instance) {
	forget(w)
	for _, sp := range w.Spots {
		tellUnknown(w, sp)
	}
	h := w.Home()
	orders.WentOff(w)
	if w.Held = hold(w); w.Held != "" {
		if h != nil && !h.Member {
			gone(w, h)
		}
		stopForShutdown(w)
		return
	}
	yieldToSite(w)
	h = w.Home()
	judgeElsewhere(w, h)
	clearFaults(w)
	migration.Recall(w, h)
	migration.HandOver(w)
	seeking := migration.Seek(w)
	if !seeking {
		strays(w)
	}
	if h = w.Home(); h != nil && !seeking {
		watch(w, h) // a fault does not wait for an operation
		judgeElsewhere(w, w.Home())
		if w.Home() == nil {
			migration.Seek(w) // ends the search now: its orders are part of what the instance waits for (P4)
		}
	}
	unfrozen(w)
	if w.Home() == nil {
		flushed(w)
	}
}

// forget takes nodes that are gone out of the notebook: they come back as new ones.
func forget(w *model.Instance) {
	b := w.Book
	gone := func(n string) bool { return !w.Members[n] }
	b.Tried = slices.DeleteFunc(b.Tried, gone)
	b.MadeWay = slices.DeleteFunc(b.MadeWay, func(m *statepb.MadeWay) bool { return gone(m.GetNode()) })
	if w.Home() == nil {
		b.Parting, b.PartingMs = "", 0
	}
	b.PersistentDown = slices.DeleteFunc(b.PersistentDown, gone)
	if b.BoundFor != "" && gone(b.BoundFor) {
		b.BoundFor = ""
	}
	if b.Trigger != 0 && w.Run == nil {
		b.Trigger = 0 // it was dropped
	}
	orders.HeedVeto(w)
	orders.ForgetVetoes(w)
}

// unfrozen brings a group online that was frozen and is down (onlineAtUnfreeze).
func unfrozen(w *model.Instance) {
	b, g := w.Book, w.Config.GetName()
	if !b.WasFrozen {
		return
	}
	b.WasFrozen = false
	if !w.Config.GetOnlineAtUnfreeze() || w.Home() != nil {
		return
	}
	b.IntentOnline, b.HeldOffline, b.WaitsForNode, b.Tried, b.NoTarget = true, false, "", nil, false
	b.Cause = g + " was unfrozen, and onlineAtUnfreeze brings it online"
}

// strays takes offline what must not run: anything beside the node on which
// the group is ordered online, and anything on a node that leaves, that is not
// on the system list, or where the group is faulted.
func strays(w *model.Instance) {
	h := w.Home()
	for _, sp := range w.Spots {
		if sp == h || !sp.Member || !sp.On.GetProbed() || sp.Order != nil || sp.Takes(model.Await) ||
			migration.KeepsCopy(w, sp) {
			continue
		}
		if sp.Want() == model.WantOffline {
			single(w, sp)
			continue // whatever else is online there is on its way down
		}
		l, leaving := w.Leaving[sp.Node]
		switch {
		case sp.Want() == model.WantOnline:
			orders.TakeOff(w, sp, fmt.Sprintf("%s is wanted online on %s, which is of the same zone by now",
				w.Config.GetName(), h.Node))
		case len(sp.Online)+len(sp.Moving) == 0:
		case h != nil:
			why := fmt.Sprintf("%s running on %s although %s is wanted online on %s only",
				w.AreNames(sp.Running()), sp.Node, w.Config.GetName(), h.Node)
			orders.TakeOff(w, sp, why)
			orders.Violated(w, sp, why)
		case leaving && !l.Stays && !l.Detach && !w.Attr.LeftRunning:
			orders.TakeOff(w, sp, sp.Node+" is being stopped")
		case !sp.Listed:
			orders.TakeOff(w, sp, placement.NotListed(w.Group, sp.Node))
		case w.GivesWay(sp) != "":
			orders.TakeOff(w, sp, w.GivesWay(sp))
		case !sp.On.GetFlushed() && byPeople(w) == "":
			if f := w.Faults(sp); f.Group {
				orders.TakeOff(w, sp, f.Why, fmt.Sprintf("%s running there nevertheless", w.AreNames(sp.Running())))
			}
		}
	}
}

// single lets go of resources that were brought online one by one and have
// faulted or lost what they require.
func single(w *model.Instance, sp *model.Spot) {
	if sp.Alone() == "" {
		return
	}
	l, leaving := w.Leaving[sp.Node]
	leaving = leaving && !l.Stays && !l.Detach
	keep := map[string]v1.Want{}
	way := w.GivesWay(sp)
	if !leaving && way == "" {
		keep = tenable(w, sp, sp.ResourceWants())
	}
	if maps.Equal(keep, sp.ResourceWants()) {
		return
	}
	why := sp.Node + " is being stopped"
	if roots := append(slices.Clone(sp.Faulted), sp.Down...); way != "" {
		why = way
	} else if !leaving && len(roots) > 0 {
		why = w.FaultSentence(sp, roots[0], roots[0])
	} else if !leaving {
		why = "the configuration has changed"
	}
	orders.Order(w, sp, model.WantOffline, keep, nil)
	orders.Decided(w.Group, "offline single resources of "+w.Config.GetName()+" on "+sp.Node, sp.Node, nil, why)
}

// tenable are the resources of wants that may be online one by one: they are
// not faulted, nor is what they require.
func tenable(w *model.Instance, sp *model.Spot, wants map[string]v1.Want) map[string]v1.Want {
	off := w.Dependants(append(slices.Clone(sp.Faulted), sp.Down...), w.Broken(sp))
	keep := map[string]v1.Want{}
	for i := range w.Resources {
		if wants[w.Resources[i].Name] == model.WantOnline && !off[i] {
			keep[w.Resources[i].Name] = model.WantOnline
		}
	}
	return keep
}

// watch looks after the instance where it is ordered online.
func watch(w *model.Instance, h *model.Spot) {
	b := w.Book
	if h.Order != nil {
		return
	}
	if !h.Member || h.Fence != nil || h.On.GetDetached() {
		gone(w, h)
		return
	}
	if migration.Migrating(w, h) || parts(w, h) {
		return
	}
	if l, leaving := w.Leaving[h.Node]; leaving && !l.Stays {
		leave(w, h, l)
		return
	}
	if w.Reset(h.Node) != "" {
		return // nothing is halted on a node that is reset
	}
	if !h.Listed {
		b.Cause = placement.NotListed(w.Group, h.Node) + " any more"
		orders.TakeOff(w, h, b.Cause)
		return
	}
	if f := w.Faults(h); f.Group {
		if orders.MayGoOff(w, h, "fault") {
			fault(w, h, f)
		}
		return
	}
	if takenDown(w, h) || forced(w, h, deserted(w, h)) || drag(w, h) {
		return
	}
	b.Waiting = w.Hindrance(h)
	i := w.Stopped(h)
	if i < 0 || w.Rival(h) == "" { // any fresh order would start what guard has stopped
		if adjust(w, h); h.Order != nil {
			return
		}
	}
	if i >= 0 {
		restart(w, h, i)
		return
	}
	if w.Complete(h) {
		arrived(w, h)
		migration.TidyUp(w, h)
	}
}

// forced takes the instance off its node where the groups that it depends on, or
// that depend on it, demand that (depends.go says why). It says whether it did.
func forced(w *model.Instance, h *model.Spot, why string) bool {
	if why == "" {
		return false
	}
	if orders.MayGoOff(w, h, "dependency") {
		w.Book.Cause = why
		joinEvacuation(w)
		orders.TakeOff(w, h, why)
	}
	return true
}

// drag takes the instance off its node if a parent drags it to another one. It says whether one does.
func drag(w *model.Instance, h *model.Spot) bool {
	parent, why := dragged(w, h)
	if !forced(w, h, why) {
		return false
	}
	if !w.Stays(w.Home()) { // else preoffline still runs
		parent.HasDragged(w, h.Node)
	}
	return true
}

// yield takes the instance off where children have come, or are about to, or from
// where they have gone since its review.
func yield(w *model.Instance) {
	if len(w.Children) == 0 || w.Held != "" {
		return
	}
	h := w.Home()
	if w.Stays(h) && h.Order == nil && !h.Takes(model.Send) {
		if forced(w, h, deserted(w, h)) && !w.Stays(w.Home()) {
			w.NoteEviction(h)
		}
	}
	for _, sp := range w.Spots {
		if sp.Member && sp.On.GetProbed() && sp.Order == nil && sp.Want() == model.WantOffline {
			single(w, sp)
		}
		if sp != h && sp.Member && sp.On.GetProbed() && sp.Order == nil && sp.Want() == model.WantNothing &&
			len(sp.Running()) > 0 {
			if why := cmp.Or(w.GivesWay(sp), driven(w, sp)); why != "" {
				orders.TakeOff(w, sp, why)
			}
		}
	}
}

// arrived: the instance is online, and the episode that brought it there is over.
func arrived(w *model.Instance, h *model.Spot) {
	b := w.Book
	if !b.Online {
		// A source that takes its guest back receives it too, but only where types are handed over.
		m := h.Migration()
		if why := migration.MissedArrival(w, h); why != "" {
			migration.MigrationFailed(w, why)
		} else if m.GetHandOver() && b.GetStayed() == "" || !m.GetHandOver() && h.Takes(model.Receive) {
			w.Event(v1.Severity_SEVERITY_INFORMATION, "group.migrated", h.Node,
				fmt.Sprintf("%s has moved from %s to %s while it ran", w.Config.GetName(), m.GetPeer(), h.Node))
		}
		w.Event(v1.Severity_SEVERITY_INFORMATION, "group.online", h.Node, w.Config.GetName()+" is online on "+h.Node)
		orders.Tell(w.Group, model.PostOnline, h.Node, nil)
		clearParents(w)
	}
	b.Online, b.LastOnline, b.Tried, b.Cause = true, h.Node, nil, ""
	b.Site = w.State.GetNodes()[h.Node].GetSite()
	b.PersistentDown = nil
	w.ForgetDrags()
}

// gone: the instance's node was evicted or detached, and what ran there may still run.
func gone(w *model.Instance, h *model.Spot) {
	b := w.Book
	if h.On.GetDetached() {
		b.Waiting = w.Detached(h)
		return
	}
	b.Parting, b.PartingMs = "", 0
	if b.IntentOnline {
		if b.Cause == "" {
			b.Cause = w.Loss(h.Node)
		}
		b.Waiting = w.NotClear(h)
	}
	b.Online = false
}

// takenDown: somebody outside took something of the group offline on purpose.
// Either that is all of it, or externalStateChange has the rest follow.
func takenDown(w *model.Instance, h *model.Spot) bool {
	missed := w.Missed(h)
	if len(missed) == 0 || !h.Confirmed() {
		return false
	}
	wants, _ := w.Lasting(h, h.Held())
	why := fmt.Sprintf("%s taken offline on %s on purpose", wereNames(w, missed), h.Node)
	switch {
	case w.Attr.PulledDown:
		if !orders.MayGoOff(w, h, "external") {
			return true
		}
		unwant(w, why)
		orders.TakeOff(w, h, why, "externalStateChange makes the rest of "+w.Config.GetName()+" follow")
	case nothingLeft(w, wants):
		unwant(w, why)
		orders.TakeOff(w, h, why, "nothing of "+w.Config.GetName()+" is left to be online")
	default:
		return false
	}
	w.Book.Waiting = why
	w.Event(v1.Severity_SEVERITY_INFORMATION, "group.offline", h.Node, w.Config.GetName()+" goes offline: "+why)
	return true
}

// adjust takes offline what hangs on a fault that the group survives, and
// brings back what a persistent resource had taken down.
func adjust(w *model.Instance, h *model.Spot) {
	unasked := w.Unasked(h)
	wants, held := w.Lasting(h, slices.Concat(h.Held(), unasked))
	if maps.Equal(wants, h.On.GetResourceWants()) && slices.Equal(held, h.On.GetHeldResources()) {
		return
	}
	var why string
	f := w.Faults(h)
	if broken := append(slices.Clone(f.Tolerated), f.Tolerable...); len(broken) > 0 {
		why = w.FaultSentence(h, broken[0], broken[0]) + ", which does not fault the group"
	} else if missed := w.Missed(h); len(missed) > 0 {
		why = fmt.Sprintf("%s taken offline on %s on purpose", wereNames(w, missed), h.Node)
	} else if len(unasked) > 0 {
		why = "autoStart is off for " + model.List(unasked)
	} else {
		why = "what had faulted or gone down on " + h.Node + " is back"
	}
	orders.Order(w, h, model.WantOnline, wants, held)
	orders.Decided(w.Group, "keep "+w.Config.GetName()+" online on "+h.Node+" with some resources changed",
		h.Node, nil, why)
}

// restart gives a fresh order after guard has stopped the group: agents start
// nothing by the order that was current then. Nobody else was ordered to start
// it meanwhile, so that others need not be clear (P2); but what is known to run
// there, brought online by hand, goes offline first.
func restart(w *model.Instance, h *model.Spot, i int) {
	b, g := w.Book, w.Config.GetName()
	b.Online = false
	if !w.Env.Seeded {
		b.Waiting = notSeeded
		return
	}
	if why := w.Rival(h); why != "" {
		b.Waiting = why
		return
	}
	why := fmt.Sprintf("%s is offline on %s though it is wanted online there, and nothing is starting it",
		w.Resources[i].Name, h.Node)
	if m := w.Status(h, i).GetMessage(); m != "" {
		why += " (" + m + ")"
	}
	if b.GetLead().GetGeneration() != 0 && !w.Leads(h) { // each promotion needs a generation of its own
		b.Cause, b.BoundFor = why, h.Node
		orders.TakeOff(w, h, why, election.Leaderless(w, h))
		return
	}
	if no := placement.Reject(w, h, true); no != nil && !no.Room { // it has its room there
		b.Cause = why
		orders.TakeOff(w, h, why, no.Why)
		return
	}
	wants, held := w.Lasting(h, h.Held())
	orders.Order(w, h, model.WantOnline, wants, held)
	orders.Decided(w.Group, "online "+g+" on "+h.Node, h.Node, nil, why, h.Node+" may run it, so it starts again there")
}

// fault takes the group off a node on which it has faulted.
func fault(w *model.Instance, h *model.Spot, f model.Fault) {
	b, g := w.Book, w.Config.GetName()
	if b.GetOnline() && w.Config.AutoClearLimit == nil && w.NowMs-b.GetPlacedMs() >= w.ResidenceMs() {
		b.Clears = 0 // it has been well: this is a new trouble
	}
	b.Cause = f.Why
	if v := heed(w, h); v == v1.Verdict_VERDICT_RESET {
		b.Tried = model.AppendNew(b.Tried, h.Node)
		b.Waiting = fmt.Sprintf("%s is to be reset: %s", h.Node, f.Why)
		w.Event(v1.Severity_SEVERITY_ERROR, "group.faulted",
			h.Node, fmt.Sprintf("%s is faulted on %s: %s", g, h.Node, f.Why))
		return
	}
	again := false
	if !f.Persistent {
		v, _ := verdict(w, h, h.Faulted)
		if again = tryAgain(w, h, v); !again {
			b.Retries = 0 // they count anew where it goes
			w.Faulted = model.AppendNew(w.Faulted, h.Node)
			b.Tried = model.AppendNew(b.Tried, h.Node)
			slices.Sort(w.Faulted)
		}
	}
	orders.TakeOff(w, h, f.Why)
	w.Event(v1.Severity_SEVERITY_ERROR, "group.faulted",
		h.Node, fmt.Sprintf("%s is faulted on %s: %s", g, h.Node, f.Why))
	if again || w.FailsOver() {
		return
	}
	b.IntentOnline, b.Active = false, ""
	b.Waiting = fmt.Sprintf("%s, and autoFailOver of %s is off: bring it online with holdfast group online %s",
		f.Why, g, g)
	noFailover(w, "", b.Waiting)
}

// noFailover tells that the group stays down.
func noFailover(w *model.Instance, node, why string) {
	w.Event(v1.Severity_SEVERITY_CRITICAL, "group.nofailover", node, why)
	orders.Tell(w.Group, model.NoFailover, orders.Lowest(w.Pass),
		map[string]string{state.FactWhy: why, state.FactLeft: left(w)})
}

// leave takes the instance off a node that is being stopped.
func leave(w *model.Instance, h *model.Spot, l model.Leave) {
	b, g := w.Book, w.Config.GetName()
	why := h.Node + " is being stopped"
	switch {
	case l.Detach:
		b.Waiting = fmt.Sprintf("%s is being detached: %s goes on there without the cluster", h.Node, g)
		return
	case w.LeftRunning(h):
		b.Waiting = leftRunningSentence(w, h)
		return
	case l.Evacuate && w.Attr.Evacuate && migration.LeavesLive(w, h):
		return
	case h.Takes(model.Receive) && !h.Confirmed():
		return // a guest that has just come is still paused, and could not shut down
	case migration.ServesGuest(w.Group, h.Node) != "":
		b.Waiting = migration.ServesGuest(w.Group, h.Node)
		return
	case !orders.MayGoOff(w, h, "stop"):
		return
	case l.Evacuate && w.Attr.Evacuate && !w.Config.GetParallel():
		b.Cause = why + ", and its groups move away first"
		orders.TakeOff(w, h, b.Cause)
		return
	}
	b.Cause = ""
	if l.Evacuate && !w.Attr.Evacuate {
		orders.TakeOff(w, h, why+", and evacuate of "+g+" is off")
	} else {
		orders.TakeOff(w, h, why+" without moving its groups away")
	}
	waitFor(w, h.Node, fmt.Sprintf("%s was stopped, and %s with it", h.Node, g))
}

func leftRunningSentence(w *model.Instance, sp *model.Spot) string {
	return fmt.Sprintf("%s is being stopped, and sysDownPolicy leaves %s running there until it is back",
		sp.Node, w.Config.GetName())
}

// waitFor keeps the instance offline until the node is back; then its
// AutoStartList applies.
func waitFor(w *model.Instance, node, why string) {
	b, g := w.Book, w.Config.GetName()
	b.IntentOnline, b.AutoStarted, b.Active, b.Online, b.Cause = false, false, "", false, ""
	b.WaitsForNode = node
	b.Waiting = fmt.Sprintf("%s: it starts by its autoStartList when %s is back, or with holdfast group online %s",
		why, node, g)
	if !w.StartsItself() {
		b.Waiting = fmt.Sprintf("%s: bring it online with holdfast group online %s", why, g)
	}
}

// unwant: an administrator, or somebody outside, has taken the matter over.
func unwant(w *model.Instance, why string) {
	b := w.Book
	b.IntentOnline, b.HeldOffline, b.Active, b.Online, b.Cause, b.NoTarget = false, true, "", false, "", false
	b.BoundFor, b.LeftInPart, b.MadeWay = "", false, nil
	if w.Config.GetPackage() != nil {
		switchOff(w.Group, why) // halting a package turns off that it starts and moves by itself
	}
}

// stopForShutdown takes an instance that is held offline on such machines. Its hold still keeps it from starting
// elsewhere.
func stopForShutdown(w *model.Instance) {
	for _, sp := range w.Spots {
		if !sp.Member || !w.ShutsDown(sp.Node) || w.LeftRunning(sp) {
			continue
		}
		up := sp.Want() == model.WantOnline || sp.Alone() != "" || sp.Want() != model.WantOffline && sp.Runs()
		if !up || orders.Relied(w, sp) != "" {
			continue
		}
		orders.GoOff(w, sp, sp.Node+" shuts down")
		if sp.Node == w.Book.Active {
			w.Book.Active = ""
			w.Book.Online = false
		}
	}
}
