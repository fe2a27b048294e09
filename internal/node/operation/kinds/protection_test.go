package kinds

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

var protectionScenarios = []scenario{
	{"service protect", &v1.ProtectServiceRequest{
		Name: "shop", Site: &v1.ServiceSite{Name: "west", Automatic: proto.Bool(true)},
	}, func(t *testing.T) model {
		s := newShopSites(t)
		s.goal = func(*shop) bool {
			return state.IsAutomatic(s.group) && state.IsAutomatic(s.west["shop"]) && s.drilled && s.starts == 0 &&
				s.westTags[recipe.TagCopyOf] == ""
		}
		return s
	}},
	{"service unprotect", &v1.UnprotectServiceRequest{Name: "shop"}, protectedShop(func(s *shopSites) bool {
		return !state.IsGlobal(s.group) && s.carrier == nil && len(s.west) == 0 && !s.paired && s.starts == 0 &&
			s.westTags[recipe.TagCopyOf] == "ours"
	})},
	{"service grow at two sites", &v1.ChangeServiceRequest{Name: "shop", Size: "+1G"},
		protectedShop(func(s *shopSites) bool { return s.data.size == 2<<30 && s.passedOn })},
	{"service upgrade at two sites", &v1.UpgradeServiceRequest{Name: "shop", To: "2"},
		protectedShop(func(s *shopSites) bool { return s.data.version == "2.0" })},
	{"service restore at two sites", restoreMonday, protectedShop(func(s *shopSites) bool { return s.data.isOld })},
	{"service restore under an old shield", restoreMonday, func(t *testing.T) model {
		s := protectedShop(func(s *shopSites) bool { return s.data.isOld && len(s.westSnapshots) == 1 })(t).(*shopSites)
		s.west["shop"].Frozen, s.west["shop"].FrozenReason = true, oldShield
		s.westSnapshots["data.before-old"] = 0
		return s
	}},
}

// oldShield is the reason of a freeze that an earlier run has left. The service has run since.
const oldShield = "[snapshot=shop/data.before-old]"

// shopSites is the shop at east, and a second site.
type shopSites struct {
	*shop
	carrier *v1.Group
	west    map[string]*v1.Group
	// plain is the main group as the recipe makes it.
	plain *v1.Group

	prepared, paired, replicated, hasRole, drilled, passedOn bool
	// lag counts the questions until west has caught up.
	lag int64
	// disksAway counts the tries to place the log until a node that has lost its power is back.
	disksAway int
	// westSnapshots has the last write of a client in each.
	westSnapshots map[string]int
	// westTags are those of its volume.
	westTags map[string]string
	// westLacks is by how much that is smaller.
	westLacks int64
}

func newShopSites(t *testing.T) *shopSites {
	s := &shopSites{shop: shopFor(running, nil)(t).(*shop), west: map[string]*v1.Group{},
		westTags: map[string]string{}, westSnapshots: map[string]int{}}
	s.plain = proto.CloneOf(s.group)
	return s
}

func protectedShop(goal func(*shopSites) bool) func(*testing.T) model {
	return func(t *testing.T) model {
		s := newShopSites(t)
		s.goal = func(*shop) bool { return goal(s) }
		s.carrier = recipe.Split(s.group)
		recipe.Tie(s.group)
		s.group.ClusterList = []string{"east", "west"}
		s.west = map[string]*v1.Group{"shop": proto.CloneOf(s.group), s.carrier.Name: proto.CloneOf(s.carrier)}
		s.paired, s.replicated, s.hasRole = true, true, true
		return s
	}
}

func (s *shopSites) cutNextCall(isCut bool) {
	s.shop.cutNextCall(isCut)
	if isCut && s.prepared {
		s.disksAway = 3
	}
}

func (s *shopSites) leftover() string {
	if west := s.west["shop"]; west.GetFrozen() && (west.FrozenReason != oldShield || s.hasOtherData()) {
		return "west stays frozen"
	}
	return s.shop.leftover()
}

var orderDone = &v1.Operation{State: v1.OperationState_OPERATION_STATE_DONE}

func exportOf(site string, groups ...*v1.Group) *v1.ExportResponse {
	groups = slices.DeleteFunc(groups, func(g *v1.Group) bool { return g == nil })
	cfg := &v1.Configuration{Cluster: &v1.Cluster{Name: site}, Nodes: shopNodes, Groups: groups}
	return &v1.ExportResponse{Configuration: cfg}
}

func (s *shopSites) answer(to operation.Target, request proto.Message) (proto.Message, error) {
	switch request.(type) {
	case *v1.ListGlobalRequest:
		west := &v1.GroupAtSite{Site: "west", Current: true, TakesOver: state.IsAutomatic(s.west["shop"])}
		return &v1.ListGlobalResponse{Sites: []*v1.GlobalSite{{Name: "east"}, {Name: "west", Connected: true}},
			Groups: []*v1.GlobalGroup{{Name: "shop", Holder: "east", Sites: []*v1.GroupAtSite{west}}}}, nil
	case *v1.ShowQuorumRequest:
		arbiter := &v1.CoordinationPoint_Arbiter{Arbiter: &v1.ArbiterPoint{Instance: "one"}}
		return &v1.ShowQuorumResponse{Points: []*v1.PointInfo{{Point: &v1.CoordinationPoint{Kind: arbiter}}}}, nil
	case *v1.ShowVolumeClusterRequest:
		g := s.records()
		if to.Site != "" {
			g.Id, g.Volumes[0].Tags = "theirs", s.westTags
			g.Volumes[0].Size -= s.westLacks
		}
		return &v1.ShowVolumeClusterResponse{Groups: []*v1.SharedGroup{g}}, nil
	case *v1.ResizeFileSystemRequest, *v1.WorkOnNodeRequest, *v1.RestoreSnapshotsRequest:
		s.demand(s.west["shop"].GetFrozen() && len(s.westSnapshots) > 0, "west could start half-changed data")
		s.demand(s.hasOtherData() || s.shieldHasAllWrites(), "the snapshot that west's freeze names lacks writes")
		s.lag = 2
	}
	switch {
	case to.Site != "":
		return s.atWest(request)
	case to.Volumes:
		return s.replication(request)
	}
	return s.atEast(request)
}

func (s *shopSites) shieldHasAllWrites() bool {
	for name, lastWrite := range s.westSnapshots {
		if strings.Contains(s.west["shop"].FrozenReason, name+"]") {
			return lastWrite == s.data.lastWrite
		}
	}
	return false
}

func (s *shopSites) atEast(request proto.Message) (proto.Message, error) {
	if q, ok := request.(interface{ GetGroup() string }); ok && q.GetGroup() == recipe.CarrierOf("shop") {
		if _, starts := request.(*v1.OnlineGroupRequest); starts {
			return &v1.OnlineGroupResponse{Operation: orderDone}, nil
		}
		s.demand(len(s.carrier.Resources) == 1, "the disks are taken from the running service")
		return &v1.OfflineGroupResponse{Operation: orderDone}, nil
	}
	switch q := request.(type) {
	case *v1.ExportRequest:
		return exportOf("east", s.group, s.carrier), nil
	case *v1.StatusRequest:
		status, err := s.shop.answer(operation.Target{}, q)
		status.(*v1.StatusResponse).Groups = []*v1.GroupInfo{{Name: s.carrier.GetName(),
			Nodes: []*v1.GroupOnNodeInfo{{Node: s.node, State: v1.GroupState_GROUP_STATE_ONLINE}}}}
		return status, err
	case *v1.ShowGroupRequest:
		shown := s.shown() // the role has the place of the disks
		shown.Resources[0].Resource.Name, shown.Resources[1].Resource.Name = recipe.RoleOf("shop"), "shop-files"
		if !s.hasRole {
			shown.Resources[0].Nodes = nil
		}
		return shown, nil
	case *v1.OnlineResourceRequest:
		if s.hasRole = true; s.layers == running {
			return &v1.OnlineResourceResponse{Operation: orderDone}, nil
		}
	case *v1.OfflineResourceRequest:
		if s.layers == running {
			s.hasRole = false
			return &v1.OfflineResourceResponse{Operation: orderDone}, nil
		}
	case *v1.ApplyRequest:
		if carrier := named.Find(q.Documents.Groups, recipe.CarrierOf("shop")); carrier != nil || q.Prune {
			s.carrier = proto.CloneOf(carrier)
		}
		s.demand(!state.IsGlobal(q.Documents.Groups[0]) || s.hasRole && state.IsGlobal(s.west["shop"]),
			"east needs a role or a ticket that it can't have")
	}
	return s.shop.answer(operation.Target{}, request)
}

func (s *shopSites) replication(request proto.Message) (proto.Message, error) {
	switch request.(type) {
	case *v1.ListSitesRequest:
		if s.paired {
			return &v1.ListSitesResponse{Sites: []*v1.SiteInfo{{Name: "west"}}}, nil
		}
	case *v1.ListReplicasRequest:
		if s.lag = max(0, s.lag-1); s.replicated {
			west := &v1.ReplicaMember{Site: "west", State: states.LinkReplicating, Connected: true, Usable: true,
				BehindBytes: s.lag}
			replica := &v1.ReplicaInfo{Name: "data", Members: []*v1.ReplicaMember{west}}
			return &v1.ListReplicasResponse{Replicas: []*v1.ReplicaInfo{replica}}, nil
		}
	case *v1.PairSiteRequest:
		s.demand(s.prepared && !s.paired, "the sites are paired too early, or twice")
		s.paired = true
	case *v1.CreateReplicaRequest:
		if s.disksAway > 0 {
			s.disksAway--
			return nil, errRefused
		}
		s.demand(s.paired && !s.replicated, "the replica is made too early, or twice")
		s.demand(s.westLacks == 0, "the copy at west is too small")
		s.replicated, s.lag = true, 3
	case *v1.DeleteReplicaRequest:
		s.demand(!s.hasRole && len(s.west["shop"].GetAutoStartList()) == 0, "a site still relies on the replica")
		s.replicated = false
	case *v1.UnpairSiteRequest:
		s.paired = false
	default:
		return s.vold(request)
	}
	return emptyAnswer(request)
}

func (s *shopSites) atWest(request proto.Message) (proto.Message, error) {
	switch q := request.(type) {
	case *v1.ExportRequest:
		return exportOf("west", s.west["shop"], s.west[recipe.CarrierOf("shop")]), nil
	case *v1.CreateServiceRequest:
		s.demand(q.Original.GetVersion() == "1", "west is not checked for the data")
		s.prepared = s.prepared || !q.DryRun
		return &v1.ServiceRunResponse{Run: &v1.ServiceRun{Standby: s.plain}}, nil
	case *v1.GetServiceRunRequest:
		return &v1.ServiceRunResponse{Run: &v1.ServiceRun{State: v1.ServiceRun_STATE_DONE}}, nil
	case *v1.DeleteServiceRequest:
		clear(s.west)
	case *v1.ApplyRequest:
		for _, g := range q.Documents.Groups {
			s.west[g.Name] = proto.CloneOf(g)
		}
		main := s.west["shop"]
		s.demand(state.IsGlobal(main) || len(main.AutoStartList) == 0, "both sites would run the service")
		s.demand(s.replicated && s.lag == 0, "west could start incomplete data")
	case *v1.SetVolumeRequest:
		maps.Copy(s.westTags, q.Tags)
	case *v1.ResizeVolumeRequest:
		s.westLacks = s.size - q.Size
	case *v1.FreezeGroupRequest:
		s.west["shop"].Frozen, s.west["shop"].FrozenReason = true, q.Reason+" (root)"
	case *v1.UnfreezeGroupRequest:
		s.demand(s.lag == 0 && !s.data.isSpoilt, "west could start half-changed data")
		s.west["shop"].Frozen, s.west["shop"].FrozenReason = false, ""
	case *v1.OnlineGroupRequest:
		return &v1.OnlineGroupResponse{Operation: orderDone}, nil
	case *v1.DrillSiteRequest:
		s.drilled = true
		return &v1.DrillSiteResponse{Drill: &v1.SiteDrill{State: state.DrillPassed}}, nil
	case *v1.StartRunRequest:
		s.passedOn = true
	case *v1.GetRunRequest:
		return &v1.RunResponse{Run: &v1.Run{State: v1.Run_STATE_DONE}}, nil
	case *v1.SnapshotReplicaRequest:
		s.westSnapshots["data."+q.Label] = s.data.lastWrite
	case *v1.ListSnapshotsRequest:
		list := &v1.ListSnapshotsResponse{}
		for _, name := range slices.Sorted(maps.Keys(s.westSnapshots)) {
			list.Snapshots = append(list.Snapshots, &v1.SnapshotInfo{Name: name})
		}
		return list, nil
	case *v1.DeleteSnapshotsRequest:
		delete(s.westSnapshots, q.Snapshots[0])
	}
	return emptyAnswer(request)
}

func TestProtectOverwritesOnlyItsOwnCopy(t *testing.T) {
	for source, isOwn := range map[string]bool{"ours": true, "another": false, "": false} {
		s, request := newSimulation(t, protectionScenarios[0])
		sites := s.model.(*shopSites)
		sites.westTags = map[string]string{recipe.TagFill: recipe.FillDone, recipe.TagCopyOf: source}
		sites.westLacks = 100 << 20 // the service has grown since
		if err := s.command(request); (err == nil) != isOwn || sites.reached() != isOwn || !isOwn && s.changes > 0 {
			t.Errorf("a copy of %q: %v after %d changes", source, err, s.changes)
		}
	}
}

func TestADocumentWithoutSitesIsRefusedForAProtectedService(t *testing.T) {
	q := &v1.ApplyServiceRequest{Service: &v1.Service{Name: "shop"}, NoSites: true}
	s, request := newSimulation(t, scenario{request: q, model: protectedShop(nil)})
	if err := s.command(request); err == nil || s.changes > 0 {
		t.Errorf("%v after %d changes", err, s.changes)
	}
}

// TestFailedStartLeavesNoShield: the data are whole. A person starts the service, and the shield's snapshot grows old.
func TestFailedStartLeavesNoShield(t *testing.T) {
	s, request := newSimulation(t, scenario{request: restoreMonday, model: protectedShop(nil)})
	sites := s.model.(*shopSites)
	sites.badMounts = 1000
	if err := s.command(request); err != nil || s.record().Run.State != v1.Run_STATE_FAILED {
		t.Fatalf("%v: %v", err, s.record().GetRun())
	}
	if sites.west["shop"].Frozen || len(sites.westSnapshots) > 0 {
		t.Errorf("west has the freeze %q and the snapshots %v", sites.west["shop"].FrozenReason, sites.westSnapshots)
	}
}
