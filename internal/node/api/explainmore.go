package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// limits of a resource, with all defaults.
func (x *explanation) limits(r *v1.Resource) *v1.Limits {
	return config.EffectiveLimits(x.GetTypes()[r.GetType()], r)
}

func (s *explainServer) Node(ctx context.Context, req *connect.Request[v1.ExplainNodeRequest]) (*connect.Response[v1.ExplainNodeResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	n, err := l.node(req.Msg.GetNode())
	if err != nil {
		return nil, err
	}
	name := n.GetName()
	info := l.nodeInfo(n)
	resp := &v1.ExplainNodeResponse{Source: l.source(), Node: name, Holds: info.GetHolds(), Load: info.GetLoad()}
	resp.Summary, resp.Reasons = l.whyNode(info)
	resp.Reasons = append(resp.Reasons, l.servedBy(name)...)
	env := s.env(l)
	for _, forecast := range planner.Forecasts(l.State, env) {
		g := l.GetGroups()[forecast.GetGroup()]
		if slices.Contains(info.GetGroups(), g.GetName()) {
			resp.Runs = append(resp.Runs, &v1.GroupReason{Group: g.GetName(), Reason: l.whyHere(g, name)})
			continue
		}
		for _, r := range forecast.GetNodes() {
			switch {
			case r.GetNode() != name:
			case r.GetRejected() != "":
				resp.CouldNotTake = append(resp.CouldNotTake, &v1.GroupReason{Group: g.GetName(), Reason: r.GetRejected()})
			default:
				resp.CouldTake = append(resp.CouldTake, &v1.GroupReason{Group: g.GetName(), Reason: fmt.Sprintf("rank %d: %s", r.GetRank(), r.GetMeasure())})
			}
		}
	}
	if state.MemberOf(l.State, name) != nil {
		resp.WhatIf = l.ifLost(env, name)
	}
	resp.Events = l.latest(func(e *v1.Event) bool { return e.GetNode() == name && e.GetResource() == "" })
	l.dateNode(resp)
	return connect.NewResponse(resp), nil
}

// whyNode says how a node is, and why.
func (l *look) whyNode(n *v1.NodeInfo) (summary string, reasons []string) {
	name := n.GetName()
	phase := map[v1.NodePhase]string{
		v1.NodePhase_NODE_PHASE_DOWN: "is down", v1.NodePhase_NODE_PHASE_JOINING: "is joining the cluster", v1.NodePhase_NODE_PHASE_RUNNING: "is a member of the cluster",
		v1.NodePhase_NODE_PHASE_LEAVING: "is leaving the cluster", v1.NodePhase_NODE_PHASE_FAULTED: "was evicted from the cluster",
	}[n.GetPhase()]
	summary = name + " " + cmp.Or(phase, "is in no known state")
	if n.GetLeader() {
		summary += " and leads it"
	}
	codes := map[v1.NodePhase][]string{
		v1.NodePhase_NODE_PHASE_DOWN: {"node.left", "node.stopped", "node.detached"}, v1.NodePhase_NODE_PHASE_LEAVING: {"node.leaving"},
		v1.NodePhase_NODE_PHASE_FAULTED: {"node.evicted"}, v1.NodePhase_NODE_PHASE_JOINING: {"node.joining"}, v1.NodePhase_NODE_PHASE_RUNNING: {"node.joined", "node.started"},
	}[n.GetPhase()]
	for _, e := range slices.Backward(l.GetEvents()) {
		if e.GetNode() == name && slices.Contains(codes, e.GetCode()) {
			reasons = append(reasons, fmt.Sprintf("%s (event %d)", e.GetMessage(), e.GetNumber()))
			break
		}
	}
	if n.GetWaitingForProof() != "" {
		reasons = append(reasons, n.GetWaitingForProof())
	}
	if n.GetSuspected() && n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING {
		reasons = append(reasons, l.local.Node+" does not hear it and suspects that it is lost")
	}
	if n.GetEngineDown() {
		reasons = append(reasons, "its heartbeats say that its engine is down; its services go on meanwhile")
	}
	if n.GetLinkState() == v1.LinkState_LINK_STATE_JEOPARDY {
		reasons = append(reasons, "it is reachable over its last link only")
	}
	if n.GetReset_() != "" {
		reasons = append(reasons, "it is to be reset: "+n.GetReset_())
	}
	for _, h := range n.GetHolds() {
		switch h.GetKind() {
		case v1.HoldKind_HOLD_KIND_FROZEN:
			reasons = append(reasons, "no group comes to it: it is "+health.HoldText(h)+" ("+h.GetLift()+")")
		default:
			reasons = append(reasons, h.GetLift())
		}
	}
	return summary, reasons
}

// whyHere says why a group runs on a node.
func (l *look) whyHere(g *v1.Group, node string) string {
	on := l.GetGroupStatus()[g.GetName()].GetNodes()[node]
	switch d := l.brought(g.GetName(), node); {
	case on.GetDetached():
		return "it goes on without the cluster since " + node + " left"
	case d != nil && len(d.GetReasons()) > 0:
		return strings.Join(d.GetReasons(), "; ") + fmt.Sprintf(" (decision %d)", d.GetNumber())
	case on.GetWant() == v1.Want_WANT_ONLINE:
		return "it is wanted online there; the decision is not kept any more"
	case on.GetWant() == v1.Want_WANT_OFFLINE:
		return "it is being taken offline there"
	}
	return "it was found running there, and has no order"
}

// ifLost says what the loss of a node would do to the groups that run there.
func (l *look) ifLost(env planner.Env, node string) (out []string) {
	sim := planner.Simulate(l.State, env, &v1.SimulateRequest{Steps: []*v1.SimulateStep{
		{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: []string{node}}}}}})
	for _, st := range sim.GetSteps() {
		if st.GetNote() != "" {
			out = append(out, st.GetNote())
		}
	}
	for _, g := range sim.GetGroups() {
		switch before := g.GetNodesBefore(); {
		case !slices.Contains(before, node) && g.GetBefore() == g.GetAfter(): // a group elsewhere may require one here
		case g.GetAfter() == "":
			out = append(out, fmt.Sprintf("%s would be online nowhere: %s", g.GetGroup(), g.GetReason()))
		case len(before) > 1:
			out = append(out, fmt.Sprintf("%s would stay online on %s", g.GetGroup(), g.GetAfter()))
		default:
			out = append(out, fmt.Sprintf("%s would go to %s", g.GetGroup(), g.GetAfter()))
		}
	}
	l.fsForecast(sim, l.soleCopiesOn(node))
	return append(out, sim.GetVerdict())
}

// How far from an event its causes and consequences are looked for.
const (
	causesMs       = 60_000
	consequencesMs = 60_000
	// To follow an order agents may take minutes; the planner follows what happens to a group at once.
	followsMs = 600_000
	reactsMs  = 10_000
)

func (s *explainServer) Event(ctx context.Context, req *connect.Request[v1.ExplainEventRequest]) (*connect.Response[v1.ExplainEventResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	e, near, err := s.eventsNear(ctx, l, req.Msg.GetNumber())
	if err != nil {
		return nil, err
	}
	resp := &v1.ExplainEventResponse{Source: l.source(), Event: e}
	if resp.Decision, resp.LedTo, err = s.decisionOf(ctx, l, e, near); err != nil {
		return nil, err
	}
	resp.Summary = summaryOf(e, resp.Decision, resp.LedTo)
	until := int64(math.MaxInt64)
	if next, err := s.nextOf(ctx, l, e, resp.Decision); err != nil {
		return nil, err
	} else if next != nil {
		until = next.GetTimeMs()
	}
	resp.Before, resp.After = l.around(e, resp.Decision, near, until)
	resp.WouldChange = l.wouldChange(e, resp.GetDecision())
	return connect.NewResponse(resp), nil
}

// nextOf is the decision with which something else begins for the group of an event, nil: what came after belongs to the event. Nothing
// follows from something that has come online; what goes offline or fails is brought up elsewhere.
func (s *server) nextOf(ctx context.Context, l *look, e *v1.Event, d *v1.Decision) (*v1.Decision, error) {
	if e.GetGroup() == "" || d != nil && !strings.HasSuffix(e.GetCode(), ".online") {
		return nil, nil
	}
	return s.decision(ctx, l, EventQuery{First: d.GetNumber() + 1, Last: math.MaxUint64, SinceMs: e.GetTimeMs(), UntilMs: e.GetTimeMs() + consequencesMs + 1},
		func(next *v1.Decision) bool { return next.GetGroup() == e.GetGroup() })
}

// around an event: what may have led to it, and what may have come of it until then.
func (l *look) around(e *v1.Event, d *v1.Decision, near []*v1.Event, until int64) (before, after []*v1.Event) {
	parallel := l.GetGroups()[e.GetGroup()].GetParallel() // its instances have nothing to do with each other
	asked := func(o *v1.Event) bool {
		_, _, what := audit.Parts(o)
		return slices.ContainsFunc([]string{cmp.Or(e.GetGroup(), e.GetNode()), e.GetResource(), d.GetGroup()},
			func(name string) bool { return name != "" && hasWord(what, name) })
	}
	for _, o := range near {
		since, later := e.GetTimeMs()-o.GetTimeMs(), o.GetNumber() > e.GetNumber()
		related := false
		switch {
		case o.GetNumber() == e.GetNumber() || since > causesMs || -since > consequencesMs || later && o.GetTimeMs() > until:
		case asked(o) && later:
			// Somebody has taken the matter over, and what was committed with that is told before it.
			after = slices.DeleteFunc(after, func(a *v1.Event) bool { return a.GetTimeMs() == o.GetTimeMs() })
			return last(before), after[:min(len(after), explainEvents)]
		case asked(o), d != nil && o.GetDecision() == d.GetNumber(), changesServer(o, e), changesServer(e, o):
			related = true
		case e.GetGroup() == "":
			related = e.GetNode() != "" && o.GetNode() == e.GetNode() && o.GetGroup() == "" || later && d != nil && o.GetGroup() == d.GetGroup()
		case o.GetGroup() == e.GetGroup():
			related = !parallel || o.GetNode() == "" || o.GetNode() == e.GetNode()
		case o.GetGroup() == "" && o.GetNode() != "" && !later && decides(o):
			related = o.GetNode() == e.GetNode() || mentions(d, o.GetNode()) && o.GetCode() != "node.started" && o.GetCode() != "node.joined"
		}
		switch {
		case related && later:
			after = append(after, o)
		case related:
			before = append(before, o)
		}
	}
	return last(before), after[:min(len(after), explainEvents)]
}

func last(events []*v1.Event) []*v1.Event { return events[max(0, len(events)-explainEvents):] }

// nearEvents is how many events before and after one are looked at for what belongs to it.
const nearEvents = 500

// eventsNear finds an event, in the state or on the node's own disk, and those around it.
func (s *server) eventsNear(ctx context.Context, l *look, number uint64) (e *v1.Event, near []*v1.Event, err error) {
	log, err := s.eventLog(ctx, l)
	if err != nil {
		return nil, nil, err
	}
	first := uint64(1)
	if number > nearEvents {
		first = number - nearEvents
	}
	err = log.read(ctx, EventQuery{First: first, Last: number + nearEvents}, func(o *v1.Event) bool {
		if o.GetNumber() == number {
			e = o
		}
		near = append(near, o)
		return true
	})
	switch {
	case err != nil:
		return nil, nil, Answered(err)
	case e == nil && number > log.newest:
		return nil, nil, fail(CodeNotFound, "holdfast events shows them", "there is no event %d yet: the newest is %d", number, log.newest)
	case e == nil:
		return nil, nil, fail(CodeNotFound, "ask another node with --api, which may have it", "%s does not have event %d any more", l.local.Node, number)
	}
	return e, near, nil
}

// decisionOf an event: the one that caused it, else the first one about the same group and node, or for a node the
// first one at all, that followed soon and that nobody asked for.
func (s *server) decisionOf(ctx context.Context, l *look, e *v1.Event, near []*v1.Event) (d *v1.Decision, led bool, err error) {
	if n := e.GetDecision(); n != 0 {
		d, err = s.decision(ctx, l, EventQuery{First: n, Last: n}, func(*v1.Decision) bool { return true })
		return d, false, err
	}
	if !decides(e) {
		return nil, false, nil
	}
	if d, err = s.orderOf(ctx, l, e, near); d != nil || err != nil {
		return d, false, err
	}
	soon := EventQuery{First: 1, Last: math.MaxUint64, SinceMs: e.GetTimeMs(), UntilMs: e.GetTimeMs() + reactsMs + 1}
	if e.GetGroup() == "" {
		soon.UntilMs = e.GetTimeMs() + consequencesMs + 1 // it may have to be proven first that the node has stopped
	}
	d, err = s.decision(ctx, l, soon, func(d *v1.Decision) bool {
		return (e.GetGroup() == "" && e.GetNode() != "" || d.GetGroup() == e.GetGroup()) && (e.GetNode() == "" || mentions(d, e.GetNode())) && !mentions(d, "administrator")
	})
	return d, d != nil, err
}

// orderOf is the decision by which something came online or went offline; nil: it did so by itself, or by hand.
func (s *server) orderOf(ctx context.Context, l *look, e *v1.Event, near []*v1.Event) (order *v1.Decision, err error) {
	_, what, _ := strings.Cut(e.GetCode(), ".")
	if what != "online" && what != "offline" {
		return nil, nil
	}
	_, err = s.decision(ctx, l, EventQuery{First: 1, Last: math.MaxUint64, SinceMs: max(1, e.GetTimeMs()-followsMs), UntilMs: e.GetTimeMs() + 1}, func(d *v1.Decision) bool {
		if d.GetGroup() == e.GetGroup() && d.GetNode() == e.GetNode() {
			order = d
		}
		return false
	})
	if err != nil || !strings.HasPrefix(order.GetAction(), what+" ") {
		return nil, err
	}
	for _, o := range near { // it has followed the order already, and what happened after that did so by itself
		if o.GetNumber() < e.GetNumber() && o.GetTimeMs() >= order.GetTimeMs() && o.GetCode() == e.GetCode() &&
			o.GetGroup() == e.GetGroup() && o.GetResource() == e.GetResource() && o.GetNode() == e.GetNode() {
			return nil, nil
		}
	}
	return order, nil
}

// decision is the first one that fits: of those on the node's own disk that the state does not have any more, then of the state's.
func (s *server) decision(ctx context.Context, l *look, q EventQuery, fits func(*v1.Decision) bool) (found *v1.Decision, err error) {
	look := func(d *v1.Decision) (more bool) {
		if d.GetNumber() >= q.First && d.GetNumber() <= q.Last && (q.SinceMs == 0 || d.GetTimeMs() >= q.SinceMs && d.GetTimeMs() < q.UntilMs) && fits(d) {
			found = d
		}
		return found == nil
	}
	recent := l.GetDecisions()
	if len(recent) > 0 && recent[0].GetNumber() > q.First && (q.SinceMs == 0 || recent[0].GetTimeMs() >= q.SinceMs) {
		ctx, cancel := context.WithTimeout(ctx, readEventsFor)
		defer cancel()
		if err := s.b.ReadDecisions(ctx, q, look); err != nil {
			return nil, Answered(err)
		}
	}
	for _, d := range recent {
		if found != nil || !look(d) {
			break
		}
	}
	return found, nil
}

// decides: an event of this kind is something that the planner reacts to.
func decides(e *v1.Event) bool {
	kind, what, _ := strings.Cut(e.GetCode(), ".")
	switch kind {
	case "resource":
		return slices.Contains([]string{"faulted", "online", "offline", "unknown"}, what)
	case "node":
		return slices.Contains([]string{"evicted", "left", "leaving", "joined", "started", "stopped", "frozen", "unfrozen", "evacuating", "detached"}, what)
	case "fence":
		return what == "done" || what == "confirmed"
	}
	return kind == "group"
}

func mentions(d *v1.Decision, node string) bool {
	return d.GetNode() == node || slices.ContainsFunc(d.GetReasons(), func(text string) bool { return hasWord(text, node) })
}

func hasWord(text, word string) bool {
	return slices.Contains(strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" ,.;:()", r) }), word)
}

func summaryOf(e *v1.Event, d *v1.Decision, led bool) string {
	switch {
	case strings.HasPrefix(e.GetCode(), "audit."):
		return "somebody asked for it: " + e.GetMessage()
	case d != nil && !led:
		return fmt.Sprintf("it was caused by decision %d: %s", d.GetNumber(), d.GetAction())
	case d != nil:
		return fmt.Sprintf("it led to decision %d: %s", d.GetNumber(), d.GetAction())
	case e.GetDecision() != 0:
		return fmt.Sprintf("it was caused by decision %d, which is not kept any more", e.GetDecision())
	case e.GetResource() != "":
		return fmt.Sprintf("the agent of %s on %s reported it; nothing was decided because of it", e.GetResource(), e.GetNode())
	}
	return "no stored decision followed from it"
}

// wouldChange says what would have led to something else.
func (l *look) wouldChange(e *v1.Event, d *v1.Decision) (out []string) {
	out = append(out, d.GetWouldChange()...)
	if e.GetCode() == "resource.faulted" {
		out = append(out, l.otherFault(e)...)
	}
	if len(d.GetWouldChange()) == 0 {
		for _, r := range d.GetRejections() {
			out = append(out, fmt.Sprintf("%s would have been considered, too, but for this: %s", r.GetNode(), r.GetReason()))
		}
	}
	return out
}

// otherFault: what of the configuration would have made less of a fault.
func (l *look) otherFault(e *v1.Event) (out []string) {
	g, r, err := l.resource(e.GetGroup(), e.GetResource())
	if err != nil {
		return nil
	}
	x := &explanation{look: l, g: g}
	limits := x.limits(r)
	out = append(out, fmt.Sprintf("with restartLimit above %d it would have been restarted on %s once more", limits.GetRestartLimit(), e.GetNode()))
	if limits.GetToleranceLimit() == 0 {
		out = append(out, "with toleranceLimit above 0 the first unexpected offline monitors would have been tolerated")
	}
	if r.Critical == nil || r.GetCritical() {
		out = append(out, "with critical: false, and no critical resource that requires it, "+g.GetName()+" would have stayed")
	}
	if state.ManagesFaults(g, r) {
		out = append(out, "with manageFaults: none, Holdfast would have waited for an administrator")
	}
	return out
}
