package planner

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/election"
	"github.com/holdfast-ha/holdfast/internal/group/planner/migration"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// The second phase of a pass: places for what shall be online and is not. Groups
// come in the order of the pass ([model.Pass.inOrder]), and each sees in the ledger what
// those before it have been given.

// automatic does what happens to an instance by itself when no operation is carried out on it.
func automatic(w *model.Instance) {
	h := w.Home()
	switch {
	case w.Held != "":
		if h == nil && w.Book.IntentOnline {
			w.Book.Waiting = w.Held
		}
	case h != nil:
		moveAway(w, h)
		if w.Home() == nil {
			findPlace(w)
		}
	case !migration.Inherit(w) && !found(w):
		findPlace(w)
	}
}

// found takes over what runs already: a group that is found online, whole or
// in part, is kept there rather than moved.
func found(w *model.Instance) bool {
	best := w.BestFound()
	b, g := w.Book, w.Config.GetName()
	if b.LeftInPart {
		b.LeftInPart, b.Waiting = false, ""
	}
	if best == nil {
		return false
	}
	why := fmt.Sprintf("%s found online on %s", wereNames(w, best.Online), best.Node)
	for _, sp := range w.Spots { // P1: what runs elsewhere too goes down first
		if sp != best && sp.Member && sp.On.GetProbed() && sp.Want() == model.WantNothing && len(sp.Online) > 0 {
			also := fmt.Sprintf("%s online on %s although %s also runs on %s",
				w.AreNames(sp.Online), sp.Node, g, best.Node)
			orders.TakeOff(w, sp, also)
			orders.Violated(w, sp, also)
		}
	}
	if no := w.Blocked(best); no != "" {
		b.Waiting = why + ", but " + no
		return true
	}
	if flushedInPart(w, best) {
		b.Waiting = fmt.Sprintf("%s runs on %s in part, or faulted, since it was flushed: holdfast group online %s, "+
			"or holdfast group offline %s", g, best.Node, g, g)
		return true
	}
	if byPeople(w) != "" && w.Election != nil && placement.Usurps(w, best) {
		b.Waiting = fmt.Sprintf("%s; no copy follows it, and holdfast group online %s demotes it",
			election.Leaderless(w, best), g)
		b.LeftInPart = true
		return true
	}
	if by := byPeople(w); by != "" && !wholly(w, best) {
		b.Waiting = fmt.Sprintf("%s, and nothing else is started (%s): holdfast group online %s brings up the rest, "+
			"holdfast group offline %s takes it down", why, by, g, g)
		b.LeftInPart = true
		return true
	}
	if !w.Attr.IfPartial && !b.IntentOnline && !wholly(w, best) {
		b.Waiting = fmt.Sprintf("%s, and autoStartIfPartial is off: holdfast group online %s brings up the rest, "+
			"holdfast group offline %s takes it down", why, g, g)
		return true
	}
	second := "a group that runs already is kept where it is"
	if w.Attr.PulledUp && !b.IntentOnline {
		second = "externalStateChange makes the rest of " + g + " follow"
	}
	switch {
	case election.Leaderless(w, best) != "":
		if placement.Usurps(w, best) {
			orders.Violated(w, best, election.Leaderless(w, best))
		}
		orders.TakeOff(w, best, why, election.Leaderless(w, best))
		return false
	case !state.MayVeto(w.Config) || wholly(w, best):
		orders.Bring(w, best, nil, why, second)
	case w.Vetoed(best) != "":
		orders.TakeOff(w, best, why, w.Vetoed(best))
		return false
	default: // a leftover mount must not get the service past preonline
		arrive(w, &placement.Choice{To: best}, true, why, second)
	}
	return true
}

// byPeople says why it is left to people what runs of the instance while it is offline: one of them has taken it
// offline, or has switched off that it starts by itself. They mount a file system to repair it, say, and want neither
// the service on top nor the file system gone. Empty: it is not.
func byPeople(w *model.Instance) string {
	switch {
	case w.Attr.PulledUp:
		return "" // externalStateChange
	case w.Book.GetHeldOffline():
		return "an administrator took " + w.Config.GetName() + " offline"
	case w.Off != "":
		return "switching of " + w.Config.GetName() + " is off"
	}
	return ""
}

// flushed: an administrator made the agents forget what they were to do, and
// has taken the matter over.
func flushed(w *model.Instance) {
	b, g := w.Book, w.Config.GetName()
	if best := w.BestFound(); best != nil {
		if flushedInPart(w, best) {
			unwant(w, "it was flushed")
		}
		return
	}
	if sp := w.Spot(b.Active); b.Active != "" && sp != nil && sp.On.GetFlushed() {
		unwant(w, "it was flushed")
		b.Waiting = fmt.Sprintf("%s was flushed on %s: bring it online with holdfast group online %s", g, sp.Node, g)
	}
}

func flushedInPart(w *model.Instance, sp *model.Spot) bool {
	return sp.On.GetFlushed() && (!wholly(w, sp) || w.Faults(sp).Group)
}

func wholly(w *model.Instance, sp *model.Spot) bool {
	for i := range w.Resources {
		if w.Resources[i].Starts && !w.Resources[i].Persistent() &&
			w.Status(sp, i).GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE {
			return false
		}
	}
	return true
}

func wereNames(w *model.Instance, at []int) string {
	if len(at) == 1 {
		return w.Names(at) + " was"
	}
	return w.Names(at) + " were"
}

// relax has the agents of an instance leave alone what they see, once it is offline: it follows what is started outside
// (externalStateChange), or is left to people. It returns one of the nodes on which it did; nil: on none.
func relax(w *model.Instance) (relaxed *model.Spot) {
	b := w.Book
	starts := w.StartsItself() && !b.AutoStarted && !b.HeldOffline && b.WaitsForNode == ""
	why := byPeople(w)
	if w.Attr.PulledUp && !b.IntentOnline && !starts {
		why = "externalStateChange makes " + w.Config.GetName() + " follow when something of it is started there"
	}
	if why == "" || w.Held != "" || w.Home() != nil || w.BestFound() != nil {
		return nil
	}
	var nodes []string
	for _, sp := range w.Spots {
		if sp.Want() == model.WantOffline && sp.Order == nil && sp.Member && sp.Confirmed() && !sp.Runs() &&
			sp.Alone() == "" && (w.Op == nil || concerns(w, sp)) {
			orders.Order(w, sp, model.WantNothing, nil, nil)
			if nodes = append(nodes, sp.Node); relaxed == nil {
				relaxed = sp
			}
		}
	}
	if relaxed != nil {
		orders.Decided(w.Group, "watch "+w.Config.GetName()+" on "+model.List(nodes), relaxed.Node, nil, why)
	}
	return relaxed
}

const notSeeded = "the cluster has not finished its cold start: holdfast status says what that waits for"

// findPlace finds a node for an instance that shall be online and is not.
func findPlace(w *model.Instance) {
	b, g := w.Book, w.Config.GetName()
	if b.Active != "" {
		lost(w)
	}
	returned(w)
	if w.Config.GetPackage() != nil && b.HeldOffline && w.Off == "" {
		// Switching on starts a package that was halted.
		b.HeldOffline, b.IntentOnline, b.Cause = false, true, "switching of "+g+" was switched on"
	}
	search := model.Stranding{Wanted: b.IntentOnline, Rank: func() model.Ranking { return placement.Search(w) }}
	switch {
	case b.IntentOnline:
	case !b.AutoStarted && !b.HeldOffline && b.WaitsForNode == "" && !w.StartsItself():
		b.Waiting = ""
		return
	case b.AutoStarted, b.HeldOffline, b.WaitsForNode != "":
		return
	}
	if !w.Env.Seeded {
		b.Waiting = notSeeded
		return
	}
	if why := w.SwitchedOff(); why != "" {
		b.Waiting = why
		return
	}
	if why := w.Blocked(nil); why != "" {
		b.Waiting = why
		return
	}
	if !search.Wanted && !allUp(w) {
		return
	}
	recovered(w)
	r := search.Rank()
	if why := cmp.Or(w.AwaitsChildren(r), awaitsEarlier(w)); why != "" {
		b.Waiting = w.AndMovedInVain(why)
		return
	}
	if why := election.Poll(w, r, false); why != "" {
		b.Waiting = why
		return
	}
	c := placement.Choose(w, r, false)
	if c.To == nil && len(w.Evacuations) > 0 {
		w.MayReturn = true
		c = placement.Choose(w, r, false)
	}
	if c.To == nil {
		if !makeRoom(w, &c) {
			w.Stranded = &search
		}
		return
	}
	if why := w.Evicting(c.To); why != "" {
		claim(w, c.To)
		b.Waiting = why
		return
	}
	cause := b.Cause
	if b.GivesWayTo != "" {
		cause = fmt.Sprintf("%s had made room for %s", g, b.GivesWayTo)
	}
	if cause == "" {
		cause = g + " should be online, and is online nowhere"
		if !search.Wanted {
			cause = g + " starts by itself when the cluster has started"
		}
	}
	arrive(w, &c, true, cause, "")
}

// claim has the groups leave a node that may not stay when the instance comes.
//
// The preferred group may be among them, or depend on one of them. Another node would then rank first, and lose its
// groups in turn. So an instance with a preference keeps its choice. Load and round robin only favour a node that
// groups leave.
func claim(w *model.Instance, to *model.Spot) {
	w.Claims = to.Node
	if w.Preferred != nil {
		w.Book.BoundFor = to.Node
	}
}

// arrive brings the instance to the node that was chosen, after preonline has
// been run there; it says whether it did.
func arrive(w *model.Instance, c *placement.Choice, byItself bool, why, second string) bool {
	facts := map[string]string{state.FactWhy: "manual", state.FactFrom: w.Book.GetLastOnline()}
	if byItself {
		facts[state.FactWhy] = "auto"
	}
	if left := left(w); left != "" && (byItself && w.Book.GetIntentOnline() || w.Op.GetKind() == model.OpSwitch) {
		facts[state.FactLeft] = left
	}
	if g := orders.Before(w, model.PreOnline, c.To.Node, facts); g.Waits != "" {
		w.Ledger.Enter(c.To.Node, model.Holder{W: w, Sp: c.To})
		w.Claims = c.To.Node // what has given way there stays away
		w.Book.Waiting = g.Waits
		return false
	}
	if second == "" {
		second = c.Why
	}
	orders.Bring(w, c.To, c.Rejections(), why, second)
	d := w.Plan.Decisions[len(w.Plan.Decisions)-1]
	d.Inputs, d.WouldChange = c.Inputs, c.WouldChange()
	// Each failback to a node that vetoes would interrupt the service for nothing.
	w.Book.FailedOver = byItself && (len(w.Book.Vetoes) == 0 || w.Book.Vetoes[w.SystemList()[0]] == "")
	return true
}

// left is the node on which the instance ran, or was tried, last.
func left(w *model.Instance) string {
	if b := w.Book; b.Active == "" && len(b.Tried) > 0 {
		return b.Tried[len(b.Tried)-1]
	}
	return cmp.Or(w.Book.Active, w.Book.LastOnline)
}

// allUp: all nodes of the AutoStartList are there, or have had their time. Only
// a group that is to start where most capacity is left waits for that.
func allUp(w *model.Instance) bool {
	b := w.Book
	if w.Attr.StartPolicy != v1.AutoStartPolicy_AUTO_START_POLICY_LOAD {
		return true
	}
	var missing []string
	for _, n := range w.AutoStartList() {
		if sp := w.Spot(n); sp == nil || !sp.Member {
			missing = append(missing, n)
		}
	}
	switch {
	case len(missing) == 0:
		b.WaitsSinceMs = 0
		return true
	case b.WaitsSinceMs == 0:
		b.WaitsSinceMs = max(w.NowMs, 1)
	}
	if !w.Due(b.WaitsSinceMs + autoStartWaitMs) {
		b.Waiting = fmt.Sprintf("it starts where most capacity is left, and waits a while for %s", model.List(missing))
		return false
	}
	return true
}

// autoStartWaitMs is how long a group that starts by load waits for the nodes
// of its list (VCS's AutoStartTimeout).
const autoStartWaitMs = 150_000

// strand writes down, at the end of the pass, why no node could be found.
func strand(w *model.Instance) {
	if w.Stranded == nil {
		return
	}
	c := placement.Choose(w, w.Stranded.Rank(), false) // as all have been placed by now
	if w.Stranded.Wanted {
		noTarget(w, &c)
		return
	}
	w.Book.Waiting = w.AndMovedInVain("no node of its autoStartList can run it: " + c.Sentence())
}

// noTarget: the instance stays down until a node can take it.
func noTarget(w *model.Instance, c *placement.Choice) {
	b, g := w.Book, w.Config.GetName()
	none := "no node can run " + g
	switch {
	case w.Config.GetParallel():
		none = fmt.Sprintf("%s cannot run on %s", g, w.Key)
	case w.Config.GetHybrid():
		none = fmt.Sprintf("no node of %s can run %s", w.Title(), g)
	}
	b.Waiting = w.AndMovedInVain(none + ": " + c.Sentence())
	if retriesItself(w) && slices.ContainsFunc(w.Spots, func(sp *model.Spot) bool { return faultyAt(w, sp) }) {
		b.Waiting += "; what has failed is tried again after " +
			protoyaml.Duration(time.Duration(retryWaitMs(w))*time.Millisecond)
	}
	if w.Config.GetParallel() && !orders.HasMember(w) { // a parallel instance comes and goes with its node
		b.NoTarget = false
		return
	}
	noteDown(w)
	if b.NoTarget {
		return
	}
	b.NoTarget = true
	orders.Decided(w.Group, "keep "+g+" offline", "", c.Rejections(), none, b.Cause)
	if b.GetClears() == 0 || !retriesItself(w) { // that it has failed once more is no news
		noFailover(w, "", b.Waiting)
	}
}

// noteDown remembers where persistent resources are down, and gives up where
// their return shall not bring the group back (autoRestart).
func noteDown(w *model.Instance) {
	b, g := w.Book, w.Config.GetName()
	var down []string
	for _, sp := range w.Spots {
		if sp.Member && len(sp.Down) > 0 {
			down = append(down, sp.Node)
		}
	}
	if len(down) == 0 {
		return
	}
	switch w.Attr.AutoRestart {
	case 0:
		b.IntentOnline, b.AutoStarted, b.Active = false, true, ""
		b.Waiting += fmt.Sprintf("; autoRestart of %s is off: bring it online with holdfast group online %s", g, g)
	case 2:
		for _, n := range down {
			b.PersistentDown = model.AppendNew(b.PersistentDown, n)
		}
	}
}

// recovered makes nodes eligible again where a persistent resource is back,
// whatever else has faulted there (autoRestart 2).
func recovered(w *model.Instance) {
	b := w.Book
	b.PersistentDown = slices.DeleteFunc(b.PersistentDown, func(n string) bool {
		sp := w.Spot(n)
		if sp == nil || len(sp.Down) > 0 {
			return sp == nil
		}
		if faultyAt(w, sp) {
			w.Clear(sp)
			orders.Decided(w.Group, "clear "+w.Config.GetName()+" on "+n, n, nil,
				"what was down on "+n+" is back, and autoRestart has "+w.Config.GetName()+" try it again there")
		}
		b.Tried = slices.DeleteFunc(b.Tried, func(t string) bool { return t == n })
		return true
	})
}

// returned ends the wait for a node that is back, or that cannot come back.
func returned(w *model.Instance) {
	b := w.Book
	sp := w.Spot(b.WaitsForNode)
	_, leaving := w.Leaving[b.WaitsForNode]
	removed := sp == nil || !sp.Listed
	if b.WaitsForNode == "" || !removed && (!sp.Member || leaving || !sp.On.GetProbed()) {
		return
	}
	b.WaitsForNode = ""
	if w.StartsItself() {
		b.Waiting = ""
	}
}

// lost: the node that the instance was ordered to be online on knows nothing of
// that any more; it left, or was started anew.
func lost(w *model.Instance) {
	b := w.Book
	if b.Cause == "" {
		b.Cause = w.Loss(b.Active)
	}
	b.Online = false
	if !b.IntentOnline {
		b.Active = ""
		return
	}
	if !w.FailsOver() && !w.Config.GetParallel() {
		waitFor(w, b.Active, b.Cause+", and autoFailOver of "+w.Config.GetName()+" is off")
	}
}
