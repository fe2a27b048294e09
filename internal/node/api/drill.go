package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A drill asks whether a group would come online on a node, without starting
// anything: it asks the planner, then has the agents there look whether each
// resource would find what it needs.

// DrillAction is the check that agents of Holdfast know. Scripts for Veritas
// name theirs NAME.vfd, those for packages and OCF agents validate.
const (
	DrillAction = terms.DrillAction
	drillSuffix = ".vfd"
)

var drillActions = []string{DrillAction, "validate", "validate-all"}

const (
	defaultDrill = time.Minute
	maxDrill     = 10 * time.Minute
	// drillAtOnce checks run at a time: the log of operations is short.
	drillAtOnce = 16
)

func (s *groupServer) Drill(ctx context.Context, req *connect.Request[v1.DrillGroupRequest]) (*connect.Response[v1.DrillGroupResponse], error) {
	m := req.Msg
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	g, err := l.group(m.GetGroup())
	if err != nil {
		return nil, err
	}
	if m.GetNode() == "" {
		return nil, fail(CodeBadRequest, "name one with --node", "a drill of group %s needs a node", g.GetName())
	}
	if _, err := l.node(m.GetNode()); err != nil {
		return nil, err
	}
	if err := l.inSystemList(g, m.GetNode()); err != nil {
		return nil, err
	}
	limit := cmp.Or(m.GetTimeout().AsDuration(), defaultDrill)
	if limit < time.Second || limit > maxDrill {
		return nil, fail(CodeBadRequest, "", "a drill takes 1s to %s, not %s", protoyaml.Duration(maxDrill), protoyaml.Duration(limit))
	}
	d := &drill{server: s.server, look: l, g: g, node: m.GetNode()}
	if hasCarrier(g) { // that would come along
		d.placement(l.State, s.env(l), recipe.CarrierOf(g.GetName()))
		d.placement(withoutCarrier(l.State, g.GetName()), s.env(l), g.GetName())
	} else {
		d.placement(l.State, s.env(l), g.GetName())
	}
	if why := l.facts().ShortOfSpace(d.node); why != "" {
		d.found("space", "", "", v1.DrillResult_DRILL_RESULT_FAILED, why)
	}
	if err := d.probed(); err == nil {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		active := d.askActive(ctx, limit/2)
		if err := d.resources(ctx, limit); err != nil {
			return nil, err
		}
		d.compare(ctx, active)
	}
	return connect.NewResponse(d.report()), nil
}

// compare the users and disks of the node, as its checks have just found them, with those where the group runs.
func (d *drill) compare(ctx context.Context, active string) {
	l, err := d.server.look(ctx)
	if err != nil {
		l = d.look
	}
	for _, r := range d.g.GetResources() {
		if why := l.facts().Standby(d.g, d.node).OtherAccount(r); why != "" {
			d.found("account", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_FAILED, why)
		}
		if why := l.facts().Standby(d.g, d.node).OtherFormat(r); why != "" {
			d.found("format", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_FAILED, why)
		}
		if why := l.facts().Standby(d.g, d.node).OtherDisk(r); why != "" {
			d.found("disks", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_FAILED, why)
		}
		if why := l.facts().Standby(d.g, d.node).LeftBehind(r); why != "" {
			d.found(terms.LeftBehindCheck, r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_FAILED, why)
		}
		if active != "" && d.isGuest(r) {
			d.sender(l, r, active)
			d.arrival(l, r, active)
		}
	}
}

func (d *drill) isGuest(r *v1.Resource) bool {
	t := d.GetTypes()[r.GetType()]
	return t.GetBundled() && t.GetMigrate() && slices.Contains(d.actions(r), agent.DrillAction)
}

// askActive drills the group's guests and data where they run, and returns that node; empty: there is no other. The
// checks of the standby build on what that finds.
func (d *drill) askActive(ctx context.Context, limit time.Duration) (active string) {
	ctx, cancel := context.WithTimeout(ctx, limit) // a guest that is busy must leave time for those
	defer cancel()
	group := d.g.GetName()
	if active = d.orderedOn(group); active == "" || active == d.node || !d.anyMember([]string{active}) {
		return ""
	}
	for _, r := range d.g.GetResources() {
		if !d.isGuest(r) && !d.facts().Standby(d.g, d.node).FormatUnknown(r) {
			continue
		}
		op, err := d.operate(ctx, &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION, Group: group,
			Resource: r.GetName(), Node: active, Action: agent.DrillAction})
		if err == nil { // else it is busy, and its last result counts
			_, _ = d.await(ctx, []uint64{op.GetId()})
		}
	}
	return active
}

// sender reports what the guest's node lacks to send it, such as the trust of the other end.
func (d *drill) sender(l *look, r *v1.Resource, active string) {
	st := l.GetGroupStatus()[d.g.GetName()].GetNodes()[active].GetResources()[r.GetName()]
	why := st.GetUnready()
	if compared := l.facts().CannotSend(d.g, active); why == "" && slices.Contains(compared.GetTargets(), d.node) {
		why = compared.Why
	}
	if why != "" && !state.MigrationObstacleOf(st).GetInherent() {
		check := d.found("sender", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_FAILED, "on "+active+", "+why)
		check.HindersMigration = true
	}
}

// arrival says whether the guest could come while it runs. If not, a failover still boots it, so the check passes.
func (d *drill) arrival(l *look, r *v1.Resource, active string) {
	statusOn := func(node string) *v1.ResourceStatus {
		return l.GetGroupStatus()[d.g.GetName()].GetNodes()[node].GetResources()[r.GetName()]
	}
	message, hinders := "", true
	switch verdict := statusOn(d.node).GetDisks()[state.ArrivalKey]; {
	case state.MigrationObstacleOf(statusOn(active)).GetInherent():
		message = statusOn(active).GetUnready()
	case verdict == "":
		return
	case verdict == state.CanArrive:
		message, hinders = "this node has the hardware that it runs with", false
	default:
		message = state.CannotMigrateTo(d.node) + ": " + verdict
	}
	check := d.found(terms.MigrationCheck, r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_PASSED, message)
	check.HindersMigration = hinders
}

type drill struct {
	*server
	*look
	g      *v1.Group
	node   string
	checks []*v1.DrillCheck
}

func (d *drill) found(check, resource, kind string, result v1.DrillResult, message string) *v1.DrillCheck {
	c := &v1.DrillCheck{Resource: resource, Type: kind, Check: check, Result: result, Message: message}
	d.checks = append(d.checks, c)
	return c
}

// placement asks the planner.
func (d *drill) placement(s *statepb.State, env planner.Env, group string) {
	for _, n := range planner.Forecast(s, env, group).GetNodes() {
		switch {
		case n.GetNode() != d.node:
		case n.GetRejected() != "":
			d.found("placement", "", "", v1.DrillResult_DRILL_RESULT_FAILED, n.GetRejected())
		default:
			d.found("placement", "", "", v1.DrillResult_DRILL_RESULT_PASSED, fmt.Sprintf("%s can take %s: %s", d.node, d.g.GetName(), n.GetMeasure()))
		}
	}
}

var errNotThere = errors.New("no check can run there")

// probed: the agents of the node know the group.
func (d *drill) probed() error {
	on := d.GetGroupStatus()[d.g.GetName()].GetNodes()[d.node]
	if !d.anyMember([]string{d.node}) || on == nil {
		d.found("probed", "", "", v1.DrillResult_DRILL_RESULT_FAILED,
			d.node+" is not in the cluster: no check can run there")
		return errNotThere
	}
	if !on.GetProbed() {
		d.found("probed", "", "", v1.DrillResult_DRILL_RESULT_FAILED, fmt.Sprintf("%s has not yet found out what of %s runs there", d.node, d.g.GetName()))
		return nil
	}
	d.found("probed", "", "", v1.DrillResult_DRILL_RESULT_PASSED, "all resources have been monitored there")
	return nil
}

// actions of a type that look and change nothing.
func (d *drill) actions(r *v1.Resource) (out []string) {
	for _, a := range d.GetTypes()[r.GetType()].GetSupportedActions() {
		if slices.Contains(drillActions, a) || strings.HasSuffix(a, drillSuffix) {
			out = append(out, a)
		}
	}
	return out
}

// resources runs the checks of all resources that are not online there. The mount of a cluster file system is checked
// anyway, since its node may have to become the server.
func (d *drill) resources(ctx context.Context, limit time.Duration) error {
	type run struct {
		r      *v1.Resource
		action string
	}
	var runs []run
	for _, r := range d.g.GetResources() {
		st := d.GetGroupStatus()[d.g.GetName()].GetNodes()[d.node].GetResources()[r.GetName()]
		actions, runsThere := d.actions(r), online(st) && r.GetType() != clusterfs.MountType
		switch {
		case r.Enabled != nil && !r.GetEnabled():
			d.found("", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_NONE, "it is disabled")
		case online(st) && d.operations(r) == v1.Operations_OPERATIONS_NONE:
			d.found("monitor", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_PASSED, "it is there")
		case d.operations(r) == v1.Operations_OPERATIONS_NONE:
			d.found("monitor", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_FAILED, cmp.Or(st.GetMessage(), "it is "+stateWord(st.GetState())+" there"))
		case runsThere:
			d.found("monitor", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_PASSED, "it is online there already")
		case len(actions) == 0:
			d.found("", r.GetName(), r.GetType(), v1.DrillResult_DRILL_RESULT_NONE,
				"its type has no check (an action called "+strings.Join(drillActions,
					" or ")+", or ending in "+drillSuffix+")")
		}
		if d.operations(r) == v1.Operations_OPERATIONS_NONE || runsThere || r.Enabled != nil && !r.GetEnabled() {
			continue
		}
		for _, a := range actions {
			runs = append(runs, run{r, a})
		}
	}
	for batch := range slices.Chunk(runs, drillAtOnce) {
		begun := map[uint64]run{}
		var ids []uint64
		for _, one := range batch {
			op, err := d.operate(ctx, &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION, Group: d.g.GetName(), Resource: one.r.GetName(),
				Node: d.node, Action: one.action})
			if err != nil {
				if ctx.Err() == nil {
					return err
				}
				d.found(one.action, one.r.GetName(), one.r.GetType(), v1.DrillResult_DRILL_RESULT_UNKNOWN,
					"the drill timed out before this check")
				continue
			}
			begun[op.GetId()] = one
			ids = append(ids, op.GetId())
		}
		ended, err := d.await(ctx, ids)
		if err != nil {
			return err
		}
		for _, id := range ids {
			one, op := begun[id], ended[id]
			switch op.GetState() {
			case v1.OperationState_OPERATION_STATE_DONE:
				d.found(one.action, one.r.GetName(), one.r.GetType(), v1.DrillResult_DRILL_RESULT_PASSED, op.GetMessage())
			case v1.OperationState_OPERATION_STATE_FAILED:
				d.found(one.action, one.r.GetName(), one.r.GetType(), v1.DrillResult_DRILL_RESULT_FAILED, op.GetMessage())
			default:
				d.found(one.action, one.r.GetName(), one.r.GetType(), v1.DrillResult_DRILL_RESULT_UNKNOWN, "it did not end within "+protoyaml.Duration(limit))
			}
		}
	}
	return nil
}

// await the end of operations, or that of ctx; those that have ended.
func (d *drill) await(ctx context.Context, ids []uint64) (map[uint64]*v1.Operation, error) {
	ended := map[uint64]*v1.Operation{}
	err := d.follow(ctx, func(l *look) (bool, error) {
		for _, op := range l.GetOperations() {
			if slices.Contains(ids, op.GetId()) && op.GetState() != v1.OperationState_OPERATION_STATE_RUNNING {
				ended[op.GetId()] = op
			}
		}
		return len(ended) == len(ids), nil
	})
	if err != nil && ctx.Err() == nil {
		return nil, err
	}
	return ended, nil
}

func stateWord(s v1.ResourceState) string {
	if s <= v1.ResourceState_RESOURCE_STATE_UNKNOWN {
		return "in no known state"
	}
	return strings.ToLower(strings.TrimPrefix(s.String(), "RESOURCE_STATE_"))
}

func (d *drill) report() *v1.DrillGroupResponse {
	by := map[v1.DrillResult]int{}
	var first string
	for _, c := range d.checks {
		by[c.GetResult()]++
		if c.GetResult() == v1.DrillResult_DRILL_RESULT_FAILED && first == "" {
			reason, _, _ := strings.Cut(c.GetMessage(), "\n") // what has passed follows
			first = strings.TrimPrefix(c.GetResource()+": "+reason, ": ")
		}
	}
	failed, passed := by[v1.DrillResult_DRILL_RESULT_FAILED], by[v1.DrillResult_DRILL_RESULT_PASSED]
	unknown, none := by[v1.DrillResult_DRILL_RESULT_UNKNOWN], by[v1.DrillResult_DRILL_RESULT_NONE]
	resp := &v1.DrillGroupResponse{Source: d.source(), Group: d.g.GetName(), Node: d.node, Checks: d.checks, Would: failed == 0 && unknown == 0}
	rest := ""
	if none > 0 {
		rest = fmt.Sprintf("; %s could not be checked", human.Count(none, "resource"))
	}
	switch {
	case failed > 0:
		resp.Verdict = fmt.Sprintf("%s would not come online on %s: %s%s", d.g.GetName(), d.node, first, rest)
		if failed > 1 {
			resp.Verdict += fmt.Sprintf("; and %s more", human.Count(failed-1, "check"))
		}
	case unknown > 0:
		resp.Verdict = fmt.Sprintf("it is not known whether %s would come online on %s: %s did not end%s",
			d.g.GetName(), d.node, human.Count(unknown, "check"), rest)
	default:
		resp.Verdict = fmt.Sprintf("%s would come online on %s, as far as %s can tell%s", d.g.GetName(), d.node,
			human.Count(passed, "check"), rest)
	}
	return resp
}
