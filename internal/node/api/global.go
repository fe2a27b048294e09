package api

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// Global groups: their moves between sites, and what status says of them.

func (s *globalServer) List(
	ctx context.Context, req *connect.Request[v1.ListGlobalRequest],
) (*connect.Response[v1.ListGlobalResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if !l.quorum() {
		return nil, noQuorum(l.local) // what it has heard of other sites may be days old
	}
	resp := &v1.ListGlobalResponse{Sites: sites.Sites(l.State, l.local.Version),
		Groups: sites.Groups(l.State, l.facts().CannotCommit())}
	if arrivals := req.Msg.GetArrivals(); len(arrivals) > 0 {
		resp.Crowded = planner.Crowded(l.State, planner.Env{Seeded: true}, arrivals)
	}
	return connect.NewResponse(resp), nil
}

func (s *globalServer) Switch(
	ctx context.Context, req *connect.Request[v1.SwitchSiteRequest],
) (*connect.Response[v1.SwitchSiteResponse], error) {
	group, site, node := req.Msg.GetGroup(), req.Msg.GetSite(), req.Msg.GetNode()
	l, err := s.lookAtGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	refuse := sites.RefuseMove
	if req.Msg.GetElected() {
		refuse = sites.RefuseElected
	}
	if why := cmp.Or(refuse(l.State, group, site), sites.RefuseNode(l.State, group, site, node)); why != "" {
		return nil, fail(CodeConflict, "", "%s does not move: %s", group, why)
	}
	resp := &v1.SwitchSiteResponse{}
	if !req.Msg.GetDryRun() {
		move := &v1.Operation{
			Kind: v1.OperationKind_OPERATION_KIND_SITE_SWITCH, Group: group, Site: site, SiteNode: node,
		}
		if resp.Operation, err = s.operate(ctx, move); err != nil {
			return nil, err
		}
	}
	return connect.NewResponse(resp), nil
}

// lookAtGroup wants a lease even for a dry run, so that it answers as the action would.
func (s *server) lookAtGroup(ctx context.Context, group string) (*look, error) {
	if err := s.requireLease(ctx); err != nil {
		return nil, err
	}
	l, err := s.look(ctx)
	if err == nil {
		_, err = l.group(group)
	}
	return l, err
}

func (s *globalServer) Takeover(
	ctx context.Context, req *connect.Request[v1.TakeoverGroupRequest],
) (*connect.Response[v1.TakeoverGroupResponse], error) {
	group := req.Msg.GetGroup()
	l, err := s.lookAtGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	may := state.MayForce
	if req.Msg.GetProvisional() {
		may = state.MayServeProvisionally
	}
	if refused := may(l.State, group); refused != nil {
		return nil, fail(refused.Code, "", "%v", refused)
	}
	// The old site would stop it for nothing. But the faults of a missing role are what a takeover repairs.
	clears, cleared := sites.ClearRoleFaults(l.State, group)
	if why := sites.RefuseStart(cleared, group, req.Msg.GetNode()); why != "" {
		return nil, fail(CodeConflict, "", "%s could not start here: %s", group, why)
	}
	resp := &v1.TakeoverGroupResponse{Risk: sites.RiskOfForce(l.State, group)}
	change := &statepb.ChangeSites{What: &statepb.ChangeSites_Force{Force: group}}
	if req.Msg.GetProvisional() {
		change.What = &statepb.ChangeSites_BeginProvisional{BeginProvisional: group}
		resp.Risk = fmt.Sprintf("If site %s is only cut off, both sites then serve %s. An election later keeps the "+
			"writes of one, and only snapshots keep those of the other.",
			state.HolderOf(state.TicketValue(l.State, group)), group)
	}
	if why := sites.WhyOldData(l.State, group); why != "" && resp.Risk != "" {
		resp.OldData = true
		resp.Risk += " It would start with OLD DATA, because " + why + "."
	}
	if req.Msg.GetDryRun() {
		return connect.NewResponse(resp), nil
	}
	for _, command := range clears {
		if err := s.submit(ctx, command); err != nil {
			return nil, err
		}
	}
	if resp.Risk == "" {
		return connect.NewResponse(resp), nil
	}
	if l.GetSites() == nil { // a cluster that was restored has no key
		if _, err := s.becomeSite(ctx, nil); err != nil {
			return nil, err
		}
	}
	if err := s.submit(ctx, sitesCommand(change)); err != nil {
		return nil, err
	}
	return connect.NewResponse(resp), nil
}

func (s *globalServer) Yield(
	ctx context.Context, req *connect.Request[v1.YieldGroupRequest],
) (*connect.Response[v1.YieldGroupResponse], error) {
	if _, err := s.lookAtGroup(ctx, req.Msg.GetGroup()); err != nil {
		return nil, err
	}
	end := &statepb.ChangeSites_EndProvisional{EndProvisional: req.Msg.GetGroup()}
	if err := s.submit(ctx, sitesCommand(&statepb.ChangeSites{What: end})); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.YieldGroupResponse{}), nil
}

// checkGlobalGroups refuses those that a member would start without their tickets, or that could run twice.
func (l *look) checkGlobalGroups(cfg *v1.Configuration) (faults []config.Fault) {
	for _, g := range cfg.GetGroups() {
		if state.IsGlobal(g) && l.GetProtocol() < state.SitesProtocol {
			faults = append(faults, config.Fault{Path: "group " + g.GetName() + ", clusterList",
				Problem: "a member runs an older release without global groups",
				Fix:     "upgrade all nodes; holdfast cluster security shows their versions"})
		}
		if why := state.WhyNeverAutomatic(l.GetTypes(), g); why != "" && state.IsAutomatic(g) {
			faults = append(faults, config.Fault{Path: "group " + g.GetName() + ", clusterFailOverPolicy",
				Problem: "can't be auto: " + why, Fix: "keep its data on a replica, or write connected"})
		}
	}
	return faults
}
