package engine

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Package sites renews the tickets of global groups, and gives guard their deadlines. The engine goes by guard's word
// alone (E10). For one group, an expired ticket is what the end of the lease is for all.

const ticketExpired = "its ticket has expired on this node"

type ticketsInfo struct {
	// deadlines is guard's table, by group.
	deadlines map[string]*guardpb.Deadline
	// expiries has the groups that the agents leave alone until guard has stopped them and the planner knows.
	expiries map[string]*expiry
	// reported is the plan revision at which the state had all of the table; 0: it may lack something.
	reported uint64
}

type expiry struct{ cancelled, toldQuiet bool }

func (e *Engine) setDeadlines(table []*guardpb.Deadline) {
	t := &e.groups.tickets
	before := t.deadlines
	if len(before)+len(table) == 0 {
		return
	}
	t.deadlines, t.reported = map[string]*guardpb.Deadline{}, 0
	for _, d := range table {
		group := d.GetGroup()
		t.deadlines[group] = d
		if d.GetExpired() && !before[group].GetExpired() || d.GetStopping() && !before[group].GetStopping() {
			t.expiries[group] = &expiry{}
		}
	}
	e.groups.desired.valid = false
}

// barred says whether the agents must only watch a group.
func (e *Engine) barred(group string) bool {
	t := &e.groups.tickets
	grant := e.s.GetSites().GetTickets()[group].GetRecord().GetGrant()
	lacksDeadline := state.NeedsDeadline(grant) && t.deadlines[group].GetTerm() != grant.GetTerm()
	lacksPin := grant.GetBasis() == statepb.TicketGrant_BASIS_PIN && t.deadlines[group].GetExpired()
	return t.expiries[group] != nil || lacksDeadline || lacksPin
}

// ticketsOn comes after desire, so that the agents know which groups are barred, and by which orders.
func (e *Engine) ticketsOn() {
	if !e.groups.desired.valid {
		return
	}
	for _, group := range state.SortedKeys(e.groups.tickets.expiries) {
		e.expiryOn(group)
	}
	e.desire()
	e.reportTickets()
}

func (e *Engine) expiryOn(group string) {
	g := &e.groups
	x, deadline := g.tickets.expiries[group], g.tickets.deadlines[group]
	if !x.cancelled {
		x.cancelled = true
		e.cancelStartsOf(group)
	}
	if deadline.GetStopping() {
		if !x.toldQuiet && !slices.Contains(slices.Collect(maps.Values(g.starting)), group) {
			x.toldQuiet = true
			e.toGuard(&guardpb.ToGuard{Body: &guardpb.ToGuard_QuietGroup{QuietGroup: group}})
		}
		return
	}
	if deadline.GetExpired() && !state.ExpiredOn(e.s, group, e.node) {
		return // the planner would order it online here again
	}
	delete(g.tickets.expiries, group)
	if g.protected[group] {
		delete(g.protected, group) // the next start asks guard
	}
	g.runtime.GroupStopped(e.now, group, ticketExpired)
	g.desired.valid = false
}

func (e *Engine) cancelStartsOf(group string) {
	g := &e.groups
	for _, token := range slices.Sorted(maps.Keys(g.starting)) {
		if g.starting[token] == group {
			e.out.Cancel = append(e.out.Cancel, token)
		}
	}
	if len(g.held[group]) > 0 {
		e.protected(group, ticketExpired)
	}
}

// reportTickets brings guard's table into the state.
func (e *Engine) reportTickets() {
	t := &e.groups.tickets
	if e.s.GetSites() == nil || t.reported == e.s.GetPlanRevision() || !e.MayAct() || e.waiting.has("tickets") {
		return
	}
	report := &statepb.NodeTickets{Node: e.node, RaftId: e.RaftID(), Confirmed: map[string]uint64{}}
	for _, group := range state.SortedKeys(t.deadlines) {
		report.Confirmed[group] = t.deadlines[group].GetConfirms()
		if t.deadlines[group].GetExpired() {
			report.Expired = append(report.Expired, group)
		}
	}
	if proto.Equal(report, e.s.GetSites().GetNodes()[e.node]) {
		t.reported = e.s.GetPlanRevision()
		return
	}
	change := &statepb.ChangeSites{What: &statepb.ChangeSites_Node{Node: report}}
	e.submitOnce("tickets", &statepb.Command{Change: &statepb.Command_ChangeSites{ChangeSites: change}})
}
