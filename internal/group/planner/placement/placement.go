package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// A rejection says why an instance may not be brought online on a node.
type rejection struct {
	Node string
	// A full sentence. It changes only when something has changed that matters,
	// so that it can be kept in the notebook.
	Why string
	// What was counted or measured, for decisions and explanations; may be empty.
	measure string
	// It is for want of room only: others could be pushed off ([planner.makeRoom]).
	Room bool
}

// Sentence of a rejection, empty of none.
func (r *rejection) Sentence() string {
	if r == nil {
		return ""
	}
	return r.Why
}

func (r *rejection) Text() string {
	if r.measure == "" {
		return r.Why
	}
	return r.Why + ": " + r.measure
}

// Choice is the outcome of looking for a node.
type Choice struct {
	// Nil: none is eligible.
	To *model.Spot
	// Why to, in words.
	Why string
	// Why not the others that were considered, in order of rank.
	Rejected []*rejection
	// Those of them that came before to.
	better []*rejection
	// What was compared.
	Inputs []string
}

// Rejections as they go into a decision.
func (c *Choice) Rejections() (out []*v1.Rejection) {
	for _, r := range c.Rejected {
		out = append(out, &v1.Rejection{Node: r.Node, Reason: r.Text()})
	}
	return out
}

// WouldChange says what would have led to another node; it cannot be told later, when the ranking is another one.
func (c *Choice) WouldChange() (out []string) {
	for _, r := range c.better {
		out = append(out, fmt.Sprintf("%s comes before %s, and would have been taken but for this: %s",
			r.Node, c.To.Node, r.Text()))
	}
	return out
}

// Sentence joins rejections for people, without what changes all the time.
func (c *Choice) Sentence() string {
	var s []string
	for _, r := range c.Rejected {
		s = append(s, r.Why)
	}
	return strings.Join(s, "; ")
}

// Choose takes the first eligible node of a ranking. A node that the instance
// is bound for comes before all others.
func Choose(w *model.Instance, r model.Ranking, manual bool) Choice {
	r = byBids(w, r)
	c := Choice{Inputs: []string{r.Policy}}
	for _, n := range r.Nodes {
		sp := w.Spot(n.Node)
		if sp == nil {
			c.Rejected = append(c.Rejected, &rejection{Node: n.Node, Why: NotListed(w.Group, n.Node)})
			continue
		}
		if no := Reject(w, sp, manual); no != nil {
			c.Rejected = append(c.Rejected, no)
			if c.To == nil {
				c.better = append(c.better, no)
			}
			continue
		}
		if n.Measure != "" {
			c.Inputs = append(c.Inputs, n.Node+": "+n.Measure)
		}
		switch {
		case w.Bound(sp): // preonline runs there already
			c.To, c.Why = sp, r.Reason(n)
		case c.To != nil && w.Bound(c.To):
		case w.Book.GetBoundFor() == sp.Node:
			c.To, c.Why = sp, boundWhy(w, sp)
		case c.To == nil:
			c.To, c.Why = sp, r.Reason(n)
			if w.Config.GetParallel() {
				c.Why = w.Config.GetName() + " runs on all nodes of its system list at once"
			}
		}
	}
	return c
}

// boundWhy says why the instance goes to the node that it is bound for.
func boundWhy(w *model.Instance, sp *model.Spot) string {
	b := w.Book
	failsBack := w.Attr.FailsBack && sp.Node == w.SystemList()[0]
	switch {
	case w.Retrying(sp) && w.Election != nil && b.GetRetries() > w.Attr.OnlineRetryLimit:
		return fmt.Sprintf("%s has restarted on %s with its data, and leads again", w.Election.Promotes, sp.Node)
	case w.Retrying(sp):
		return fmt.Sprintf("onlineRetryLimit allows another try on %s (%d of %d)", sp.Node, b.GetRetries(),
			w.Attr.OnlineRetryLimit)
	case w.Op.GetKind() == model.OpSwitch:
		return sp.Node + " was chosen when the switch began"
	case w.Election != nil && sp.Node == b.GetLead().GetNode():
		return sp.Node + " has led last"
	case w.Preferred != nil && !failsBack:
		return sp.Node + " was chosen, and other groups have made way there"
	}
	return "failback is automatic"
}

// Reject says why the instance may not be brought online on that node; nil: the
// node is eligible. This is the only place where that is judged. Whether other nodes
// are clear is another question ([model.Instance.Blocked]). An administrator who asks for it (manual)
// may try again where it has failed (P6), and may leave the zone or site.
func Reject(w *model.Instance, sp *model.Spot, manual bool) *rejection {
	if no := Unfit(w, sp, manual); no != nil {
		return no
	}
	return AtOdds(w, sp, manual)
}

// AtOdds says which other group keeps the instance from that node; nil: none.
func AtOdds(w *model.Instance, sp *model.Spot, manual bool) *rejection {
	why := hindered(w, sp, manual)
	if why == "" && (!manual || w.Op != nil) { // an operation that took the room back would be pushed off again
		why = owed(w, sp)
	}
	if why != "" {
		return &rejection{Node: sp.Node, Why: why}
	}
	return nil
}

// hindered is AtOdds without the room that the instance owes to another one.
func hindered(w *model.Instance, sp *model.Spot, manual bool) string {
	why := w.GivesWay(sp)
	if why == "" && !w.BringsChildren {
		why = w.Childless(sp)
	}
	if why == "" {
		why = outbid(w, sp)
	}
	if why == "" && !manual {
		why = w.EvictedInVain(sp)
	}
	if why == "" && manual && w.Config.GetPackage() != nil && sp != w.Home() && w.Evicting(sp) != "" {
		why = fmt.Sprintf("%s would have to make room there (%s), and a package that is run by hand displaces "+
			"nobody: halt the other one first", w.Config.GetName(), w.Evicting(sp))
	}
	if why == "" && manual && sp != w.Home() { // after a fault the group comes nevertheless
		why = w.FrozenInTheWay(sp)
	}
	return why
}

// Unfit is Reject without AtOdds.
func Unfit(w *model.Instance, sp *model.Spot, manual bool) *rejection {
	if why := RejectNode(w, sp); why != "" {
		return &rejection{Node: sp.Node, Why: why}
	}
	if why := cmp.Or(rejectState(w, sp), rejectExpired(w, sp)); why != "" {
		return &rejection{Node: sp.Node, Why: why}
	}
	if why := w.Vetoed(sp); why != "" && (!manual || w.Op != nil) { // a new operation asks again
		return &rejection{Node: sp.Node, Why: why}
	}
	if !manual {
		if why := rejectAgain(w, sp); why != "" {
			return &rejection{Node: sp.Node, Why: why}
		}
	}
	if l := w.Ledger.Lacks(w, sp.Node, false); l != nil {
		return &rejection{Node: sp.Node, Why: l.Why, measure: l.Measure, Room: true}
	}
	return nil
}

// RejectNode: what speaks against the node, whatever the group.
func RejectNode(w *model.Instance, sp *model.Spot) string {
	l, leaving := w.Leaving[sp.Node]
	switch {
	case !sp.Listed:
		return NotListed(w.Group, sp.Node)
	case sp.Fence != nil, sp.On.GetDetached():
		return w.NotProven(sp)
	case !sp.Member:
		return w.Absent(sp.Node)
	case leaving && l.Stays && !w.MayReturn && !w.Bound(sp):
		return sp.Node + " is being evacuated"
	case leaving && !l.Stays:
		return sp.Node + " is being stopped"
	case w.Reset(sp.Node) != "":
		return sp.Node + " is to be reset: " + w.Reset(sp.Node)
	case frozenNode(w.Pass, sp.Node):
		return fmt.Sprintf("%s is frozen: holdfast node unfreeze %s", sp.Node, sp.Node)
	}
	return ""
}

// rejectState: what speaks against the node by the state of the group there.
func rejectState(w *model.Instance, sp *model.Spot) string {
	g := w.Config.GetName()
	switch why := w.DisabledOn(sp); {
	case why != "":
		return fmt.Sprintf("%s is disabled on %s (%s): holdfast group enable %s --node %s", g, sp.Node, why, g, sp.Node)
	case sp.On == nil || !sp.On.GetProbed():
		return w.NotProbed(sp)
	case w.MustWait(sp) != "":
		return w.MustWait(sp)
	case len(sp.Stuck) > 0:
		return w.StuckSentence(sp)
	}
	if f := w.Faults(sp); f.Group {
		if f.Persistent {
			return w.DownSentence(sp, f.Root)
		}
		return fmt.Sprintf("%s, and is not cleared yet: holdfast group clear %s --node %s", f.Why, g, sp.Node)
	}
	if slices.Contains(w.Faulted, sp.Node) {
		return fmt.Sprintf("%s is faulted on %s: clear it first: holdfast group clear %s --node %s",
			g, sp.Node, g, sp.Node)
	}
	return ""
}

// rejectAgain: what keeps the planner, and no administrator, from taking the node.
func rejectAgain(w *model.Instance, sp *model.Spot) string {
	g := w.Config.GetName()
	if slices.Contains(w.Book.Tried, sp.Node) && w.Book.GetBoundFor() != sp.Node {
		return fmt.Sprintf("%s has failed on %s since it was last online: to try again, holdfast group online %s "+
			"--node %s", g, sp.Node, g, sp.Node)
	}
	if why := unreadyForEvacuation(w, sp); why != "" {
		return fmt.Sprintf("%s is not ready (%s): repair that, or move %s with holdfast group switch", sp.Node, why, g)
	}
	near, where := near(w)
	if near != nil && staysNear(w) && !near(sp.Node) {
		return fmt.Sprintf("%s leaves %s only by hand: holdfast group online %s --node %s", g, where, g, sp.Node)
	}
	return ""
}

// staysNear: it leaves its zone or site by itself at no time.
func staysNear(w *model.Instance) bool {
	return w.Attr.AutoFailOver == 2 || w.Config.GetPackage().GetFailoverPolicy() == "site_preferred_manual"
}

func NotListed(gr *model.Group, node string) string {
	return fmt.Sprintf("%s is not on the system list of %s", node, gr.Config.GetName())
}

// rejectExpired says that a node can't renew the group's ticket, although others can; empty: it is not so.
func rejectExpired(w *model.Instance, sp *model.Spot) string {
	// Under a pin, the node's report is of an earlier time.
	grant := w.State.GetSites().GetTickets()[w.Config.GetName()].GetRecord().GetGrant()
	if w.TicketAside || !state.NeedsDeadline(grant) || !state.ExpiredOn(w.State, w.Config.GetName(), sp.Node) {
		return ""
	}
	return sp.Node + " can't renew the ticket of " + w.Config.GetName() + ": it reaches too few sites and arbiters"
}

func frozenNode(p *model.Pass, node string) bool {
	return p.State.GetNodes()[node].GetFrozen() || p.Holds(p.State.GetNodeStatus()[node].GetFreeze())
}

// unreadyForEvacuation says what a node's drills have found lacking, if an evacuation looks for a place. That can leave
// the group where it is. After a failure, or when a node stops, even such a node is worth a try.
func unreadyForEvacuation(w *model.Instance, sp *model.Spot) string {
	for node, e := range w.Evacuations { // at most one matches
		h := w.Home()
		stillThere := h != nil && h.Node == node
		onItsWay := h == nil && w.Book.GetEvacuation() == e.Op.GetId()
		if node != sp.Node && (stillThere || onItsWay) {
			return state.Standby{Group: w.Config, Status: w.GroupStatus, Node: sp.Node, Active: node}.Unready()
		}
	}
	return ""
}
