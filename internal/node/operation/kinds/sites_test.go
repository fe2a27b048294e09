package kinds

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/sitenet"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

var siteScenarios = []scenario{
	{"takeover", &v1.SiteTakeover{Group: "shop"}, eastIsLost(states.RoleSecondary)},
	{"takeover with old Primaries", &v1.SiteTakeover{Group: "shop"}, eastIsLost(states.RolePrimary)},
	{"provisional takeover", &v1.SiteTakeover{Group: "shop", Provisional: true}, eastIsLost(states.RoleSecondary)},
	{"election without the ticket", &v1.SiteElection{Group: "shop"}, bothServe("east")},
	{"election with the ticket", &v1.SiteElection{Group: "shop"}, bothServe("west")},
	{"election after a restore", &v1.SiteElection{Group: "shop"}, bothServe("")},
	{"replica takeover", &v1.TakeoverReplicaRequest{Group: "a", Force: true}, wants("take a")},
	{"repair", &v1.RepairReplicaRequest{Group: "a"}, wants("repair")},
	{"resync", &v1.ResyncReplicaRequest{Group: "a"}, wants("resync")},
	{"join", &v1.JoinClusterRequest{Token: joinToken()}, wants("join", "pair a as west", "pair b as west")},
	{"removal of a Secondary", removeEast, parting("west", false, true, "remove east", "unpair")},
	{"removal of the Primary", removeEast, parting("east", true, true, "east removes west", "unpair")},
	{"removal of a lost Primary", removeEast, parting("east", false, true, "delete", "unpair")},
	{"removal of the only usable copy", removeEast, parting("east", true, false)},
	{"removal of a third site's Secondary", removeEast, parting("north", true, true)},
}

func joinToken() string {
	token, _ := sitenet.FormatToken(&sitespb.Token{Name: "east", Key: make([]byte, 32), Secret: make([]byte, 32),
		Addresses: []string{"192.0.2.1"}, ReplicaTokens: map[string]string{"a": "x", "b": "y"}})
	return token
}

// twoSites is west's view of the group shop, which has replicas in the disk groups a and b.
type twoSites struct {
	t          *testing.T
	group      *v1.GlobalGroup
	east, west *v1.GroupAtSite
	replicas   map[string]*v1.ReplicaInfo
	// orders still run, by site.
	orders map[string][]*v1.Operation
	risks  []string
	// did has what has happened, and goal what must.
	did, goal []string
}

func newSites(t *testing.T, role string, goal ...string) *twoSites {
	s := &twoSites{t: t, goal: goal, risks: []string{"it is not usable"},
		east: &v1.GroupAtSite{Site: "east", Active: true}, west: &v1.GroupAtSite{Site: "west", Current: true},
		replicas: map[string]*v1.ReplicaInfo{}, orders: map[string][]*v1.Operation{}}
	s.group = &v1.GlobalGroup{Name: "shop", Holder: "east", Sites: []*v1.GroupAtSite{s.east, s.west}}
	for _, name := range []string{"a", "b"} {
		s.replicas[name] = &v1.ReplicaInfo{Group: name, Name: "db", Role: role, Primary: "east",
			Members: []*v1.ReplicaMember{{Site: "east"}}}
	}
	return s
}

func wants(goal ...string) func(*testing.T) model {
	return func(t *testing.T) model { return newSites(t, states.RoleSecondary, goal...) }
}

func eastIsLost(role string) func(*testing.T) model {
	return func(t *testing.T) model { return newSites(t, role, "start") }
}

func bothServe(holder string) func(*testing.T) model {
	return func(t *testing.T) model {
		s := newSites(t, states.RolePrimary, "start")
		s.group.Holder, s.east.Current = holder, true
		s.west.Provisional, s.east.Provisional = holder == "east", holder == "west"
		for _, r := range s.replicas {
			r.Members[0].Connected, r.Members[0].Conflict = true, &v1.ReplicaConflict{Id: "first"}
		}
		return s
	}
}

func (s *twoSites) has(all ...string) bool {
	return !slices.ContainsFunc(all, func(one string) bool { return !slices.Contains(s.did, one) })
}

func (s *twoSites) reached() bool { return s.has(s.goal...) }

// endanger has east take everything over anew.
func (s *twoSites) endanger() bool {
	if s.goal[0] == "join" {
		return false
	}
	s.risks = append(s.risks, "writes are lost")
	s.group.Holder = "east"
	s.group.Term++
	for _, r := range s.replicas {
		r.Members[0].Conflict = &v1.ReplicaConflict{Id: "second"}
	}
	return true
}

var errRefused = operation.Refuse(errcode.Conflict, "", "refused")

func (s *twoSites) answer(to operation.Target, request proto.Message) (proto.Message, error) {
	switch {
	case to.Volumes:
		return s.vold(request)
	case to.Site != "":
		return s.atEast(request)
	}
	switch q := request.(type) {
	case *v1.ListGlobalRequest:
		return &v1.ListGlobalResponse{Sites: []*v1.GlobalSite{{Name: "west"}}, Groups: []*v1.GlobalGroup{s.group}}, nil
	case *v1.ShowGroupRequest:
		return &v1.ShowGroupResponse{Configuration: &v1.Group{Resources: []*v1.Resource{
			{Type: "ReplicaPrimary", Attributes: map[string]string{"DiskGroup": "a"}},
			{Type: "ReplicaPrimary", Attributes: map[string]string{"DiskGroup": "b"}},
		}}}, nil
	case *v1.TakeoverGroupRequest:
		return s.takeTicket(q), nil
	case *v1.ListOperationsRequest:
		return &v1.ListOperationsResponse{Operations: s.orders["west"]}, nil
	case *v1.OnlineGroupRequest:
		if s.group.Holder != "west" && !s.west.Provisional || s.east.Provisional {
			return nil, errRefused
		}
		op, err := s.start("west", v1.OperationKind_OPERATION_KIND_GROUP_ONLINE)
		return &v1.OnlineGroupResponse{Operation: op}, err
	case *v1.JoinClusterRequest:
		s.did = append(s.did, "join")
		return &v1.JoinClusterResponse{Local: &v1.GlobalSite{Name: "west"}}, nil
	}
	return nil, fmt.Errorf("west expects no %T", request)
}

func (s *twoSites) takeTicket(q *v1.TakeoverGroupRequest) proto.Message {
	switch {
	case s.group.Holder == "west":
		return &v1.TakeoverGroupResponse{}
	case q.DryRun:
	case q.Provisional:
		s.west.Provisional = true
	default:
		s.group.Holder = "west"
		s.group.Term++
	}
	return &v1.TakeoverGroupResponse{Risk: "it may still run"}
}

func (s *twoSites) order(site string, kind v1.OperationKind) (*v1.Operation, error) {
	if len(s.orders[site]) > 0 {
		return nil, errRefused
	}
	s.orders[site] = []*v1.Operation{{Id: 1, Group: "shop", Kind: kind}}
	return s.orders[site][0], nil
}

func (s *twoSites) start(site string, kind v1.OperationKind) (*v1.Operation, error) {
	if !s.has("take a", "take b") {
		s.t.Fatalf("shop starts after only %q", s.did)
	}
	s.did = append(s.did, "start")
	return s.order(site, kind)
}

func (s *twoSites) atEast(request proto.Message) (proto.Message, error) {
	switch request.(type) {
	case *v1.ListOperationsRequest:
		return &v1.ListOperationsResponse{Operations: s.orders["east"]}, nil
	case *v1.OfflineGroupRequest:
		op, err := s.order("east", v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE)
		return &v1.OfflineGroupResponse{Operation: op}, err
	case *v1.GetOperationRequest:
		s.orders["east"], s.east.Active = nil, false
		return &v1.GetOperationResponse{Operation: &v1.Operation{State: v1.OperationState_OPERATION_STATE_DONE}}, nil
	case *v1.YieldGroupRequest:
		s.east.Provisional = false
		return &v1.YieldGroupResponse{}, nil
	case *v1.SwitchSiteRequest:
		op, err := s.start("east", v1.OperationKind_OPERATION_KIND_SITE_SWITCH)
		return &v1.SwitchSiteResponse{Operation: op}, err
	}
	return nil, fmt.Errorf("east expects no %T", request)
}

func (s *twoSites) vold(request proto.Message) (proto.Message, error) {
	switch q := request.(type) {
	case *v1.ShowReplicaRequest:
		return &v1.ShowReplicaResponse{Replica: s.replicas[q.Group]}, nil
	case *v1.TakeoverReplicaRequest:
		return &v1.TakeoverReplicaResponse{}, s.takeReplica(q)
	case *v1.RepairReplicaRequest:
		return &v1.RepairReplicaResponse{Risks: s.risks}, s.risk("repair", q.DryRun, q.Force)
	case *v1.ResyncReplicaRequest:
		return &v1.ResyncReplicaResponse{Risks: s.risks}, s.risk("resync", q.DryRun, q.Force)
	case *v1.ListSitesRequest:
		return &v1.ListSitesResponse{}, nil
	case *v1.PairSiteRequest:
		s.did = append(s.did, "pair "+q.Group+" as "+q.Site.Name)
		return &v1.PairSiteResponse{}, nil
	}
	return nil, fmt.Errorf("vold expects no %T", request)
}

func (s *twoSites) risk(what string, dry, force bool) error {
	switch {
	case dry:
	case force:
		s.did = append(s.did, what)
	default:
		return errRefused
	}
	return nil
}

func (s *twoSites) takeReplica(q *v1.TakeoverReplicaRequest) error {
	r := s.replicas[q.Group]
	switch {
	case q.Conflict != "" && q.Conflict != apiview.ConflictID(r),
		q.Conflict == "" && !q.Force && r.Role == states.RolePrimary:
		return errRefused
	case q.DryRun:
		return nil
	case q.Conflict != "" && s.east.Active:
		s.t.Fatal("east loses while it still writes")
	}
	r.Role, r.Primary, r.Provisional, r.Members[0].Conflict = states.RolePrimary, "west", q.Provisional, nil
	r.Term++
	s.did = append(s.did, "take "+q.Group)
	return nil
}
