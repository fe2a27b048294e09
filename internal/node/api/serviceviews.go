package api

import (
	"cmp"
	"context"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/serviceops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// daemonsFor a caller who may see services. They have the node's rights, and vold is not waited for long.
func (s *server) daemonsFor(ctx context.Context) (cluster, vold operation.Daemon) {
	as := &v1.RunCaller{Who: callerOf(ctx).Who, From: callerOf(ctx).From, Trusted: true}
	vold = func(ctx context.Context, request, answer proto.Message) error {
		ctx, cancel := context.WithTimeout(ctx, listPatience)
		defer cancel()
		return s.host().Daemon(as, operation.Target{Volumes: true})(ctx, request, answer)
	}
	return s.host().Daemon(as, operation.Target{}), vold
}

// A mirror is the volume that a recipe has made, in its disk group. The zero value is one that is not known.
type mirror struct {
	*v1.SharedVolume
	group *v1.SharedGroup
}

// newestSnapshot that has not failed, as its time in Unix milliseconds; 0: there is none.
func (m mirror) newestSnapshot(conditions []*v1.Condition) (takenMs int64) {
	for _, v := range m.group.GetVolumes() {
		name := m.group.GetName() + "/" + v.GetName()
		if v.GetSource() == recipe.VolumeName && !health.SnapshotHasFailed(name, conditions) {
			takenMs = max(takenMs, v.GetTakenMs())
		}
	}
	return takenMs
}

// sharedGroups is nil if vold does not answer.
func (s *server) sharedGroups(ctx context.Context) *v1.ShowVolumeClusterResponse {
	_, vold := s.daemonsFor(ctx)
	shared, _ := operation.Ask[v1.ShowVolumeClusterResponse](ctx, vold, &v1.ShowVolumeClusterRequest{})
	return shared
}

// mirrorsOf the disk groups, by service.
func mirrorsOf(shared *v1.ShowVolumeClusterResponse) map[string]mirror {
	all := map[string]mirror{}
	for _, g := range shared.GetGroups() {
		if v := named.Find(g.GetVolumes(), recipe.VolumeName); v.GetTags()[recipe.TagService] == g.GetName() {
			all[g.GetName()] = mirror{v, g}
		}
	}
	return all
}

func (s *recipeServer) ListServices(ctx context.Context, req *connect.Request[v1.ListServicesRequest]) (
	*connect.Response[v1.ListServicesResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	resp := &v1.ListServicesResponse{Source: l.source()}
	shared := s.sharedGroups(ctx)
	services, mirrors, status := l.services(), mirrorsOf(shared), l.status()
	for _, name := range state.SortedKeys(services) {
		resp.Services = append(resp.Services, l.serviceInfo(services[name], mirrors[name], status.GetConditions()))
	}
	if req.Msg.GetPromises() {
		promises := s.promisesOf(l, status, shared, resp.Services...)
		for _, one := range resp.Services {
			one.Promises = promises[one.GetName()]
		}
	}
	for _, name := range state.SortedKeys(mirrors) {
		if v := mirrors[name]; services[name] == nil {
			resp.Kept = append(resp.Kept, &v1.KeptData{Name: name, Recipe: v.GetTags()[recipe.TagRecipe], Size: v.Size})
		}
	}
	return connect.NewResponse(resp), nil
}

// serviceOf a group; empty: it is a part of none. A carrier is known by its name.
func (l *look) serviceOf(g *v1.Group) string {
	if main := l.GetGroups()[g.GetService().GetName()]; recipe.IsService(main) {
		return main.GetName()
	}
	if main := l.GetGroups()[recipe.CarriedBy(g.GetName())]; hasCarrier(main) {
		return main.GetName()
	}
	return ""
}

func (l *look) serviceInfo(groups []*v1.Group, mirror mirror, conditions []*v1.Condition) *v1.ServiceInfo {
	main := groups[len(groups)-1]
	info := l.groupInfo(main)
	running := l.GetGroupStatus()[main.GetName()].GetNodes()[info.GetNode()].GetResources()
	one := &v1.ServiceInfo{Name: main.GetName(), Recipe: main.GetService().GetRecipe(), State: info.GetState(),
		Node: info.GetNode(), Nodes: main.GetSystemList(), Groups: named.Names(groups), Size: mirror.GetSize(),
		Space: running[main.GetName()+"-files"].GetSpace()}
	one.Storage = recipe.StorageOf(main.GetService())
	one.Encryption = mirror.GetEncryption()
	one.WantedCopies, one.SnapshotMs = uint32(len(mirror.GetCopies())), mirror.newestSnapshot(conditions)
	isHere := func(site string) bool { return site == l.GetCluster().GetName() }
	one.OtherSites = slices.DeleteFunc(slices.Clone(main.GetClusterList()), isHere)
	one.Troubles = health.TroublesOf(one.Groups, conditions)
	for _, r := range main.GetResources() {
		if r.GetType() == "IP" && one.Address == "" {
			one.Address = cmp.Or(running[r.GetName()].GetAttributes()["Address"], r.GetAttributes()["Address"])
		}
	}
	for _, node := range state.SortedKeys(mirror.GetCopies()) {
		if mirror.GetCopies()[node] && l.anyMember([]string{node}) {
			one.Copies = append(one.Copies, node)
		}
	}
	return one
}

func (s *recipeServer) ShowService(ctx context.Context, req *connect.Request[v1.ShowServiceRequest]) (
	*connect.Response[v1.ShowServiceResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	name := req.Msg.GetName()
	groups := l.services()[name]
	switch {
	case groups == nil:
		return nil, notFound("service", name, l.services())
	case req.Msg.GetPassword() && !callerOf(ctx).administrator:
		return nil, fail(CodeRole, "", "only an administrator may read the password of %s", name)
	case req.Msg.GetPassword():
		s.noteSecret(ctx, procedureName(req.Spec()), "what a client of service "+name+" needs")
	}
	cluster, vold := s.daemonsFor(ctx)
	shown, err := serviceops.Describe(ctx, cluster, vold, req.Msg)
	if err != nil {
		return nil, RunError(err)
	}
	status, shared := l.status(), s.sharedGroups(ctx)
	shown.Source, shown.Service = l.source(), l.serviceInfo(groups, mirrorsOf(shared)[name], status.GetConditions())
	shown.Promises = s.promisesOf(l, status, shared, shown.Service)[name]
	return connect.NewResponse(shown), nil
}

// promisesOf services, by group: each survives the loss of its node and of each zone, its other site can take it
// over, and it can be restored.
func (s *server) promisesOf(
	l *look, status *v1.StatusResponse, shared *v1.ShowVolumeClusterResponse, services ...*v1.ServiceInfo,
) map[string][]*v1.Promise {
	facts, nodes := l.factsOf(status), map[string]bool{}
	for _, one := range services {
		if one.GetNode() != "" {
			nodes[one.GetNode()] = true
		}
	}
	var all []*v1.Promise
	for _, node := range state.SortedKeys(nodes) {
		all = append(all, health.Promises(facts, s.env(l), node)...)
	}
	all = append(all, health.ZonePromises(facts, s.env(l))...)
	byGroup := map[string][]*v1.Promise{}
	for _, p := range slices.Concat(all, health.SitePromises(facts), health.BackupPromises(facts, shared)) {
		byGroup[p.GetGroup()] = append(byGroup[p.GetGroup()], p)
	}
	return byGroup
}
