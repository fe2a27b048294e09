package kinds

import (
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

var clusterScenarios = []scenario{
	{"node leave --remove", &v1.RetireNodeRequest{Node: "n2"}, clusterFor(func(c *cluster) bool { return c.removed })},
	{"stop all groups", &v1.StopAllGroupsRequest{},
		clusterFor(func(c *cluster) bool { return c.offline["db"] && c.offline["web"] })},
	{"add a held group", &v1.Group{Name: "new", AutoStartList: []string{"n2"}},
		clusterFor(func(c *cluster) bool { return len(c.groups["new"].GetAutoStartList()) > 0 })},
}

// cluster has the node n2, and the group web, which needs db. An order ends at the second look.
type cluster struct {
	t       *testing.T
	goal    func(*cluster) bool
	groups  map[string]*v1.Group
	offline map[string]bool
	// order is the one that runs, or nil.
	order               *v1.Operation
	seen, left, removed bool
	// isNeeded: n2 has the only copy of a volume, and runs its groups detached.
	isNeeded bool
}

func clusterFor(goal func(*cluster) bool) func(*testing.T) model {
	return func(t *testing.T) model {
		return &cluster{t: t, goal: goal, offline: map[string]bool{}, groups: map[string]*v1.Group{
			"db": {Name: "db"}, "web": {Name: "web", DependsOn: []*v1.GroupDependency{{Group: "db"}}},
		}}
	}
}

func (c *cluster) reached() bool  { return c.goal(c) }
func (c *cluster) endanger() bool { return false }

func (c *cluster) begin(op *v1.Operation) error {
	if c.order != nil || c.left || op.Group == "db" && !c.offline["web"] {
		return errRefused
	}
	op.State = v1.OperationState_OPERATION_STATE_RUNNING
	c.order, c.seen = op, false
	return nil
}

func (c *cluster) lookAtOrder() *v1.Operation {
	if !c.seen {
		c.seen = true
		return c.order
	}
	c.offline[c.order.GetGroup()] = true
	c.left = c.left || c.order.GetNode() != ""
	c.order = nil
	return &v1.Operation{State: v1.OperationState_OPERATION_STATE_DONE}
}

func (c *cluster) listGroups() proto.Message {
	m := &v1.ListGroupsResponse{}
	for _, name := range slices.Sorted(maps.Keys(c.groups)) {
		on := &v1.GroupOnNodeInfo{State: v1.GroupState_GROUP_STATE_ONLINE, Detached: c.isNeeded}
		if c.offline[name] {
			on.State = v1.GroupState_GROUP_STATE_OFFLINE
		}
		m.Groups = append(m.Groups, &v1.GroupInfo{Name: name, Nodes: []*v1.GroupOnNodeInfo{on}})
	}
	return m
}

func (c *cluster) apply(g *v1.Group) {
	if len(g.AutoStartList) > 0 && !c.offline[g.Name] {
		c.t.Fatalf("%s starts", g.Name)
	}
	c.groups[g.Name] = g
}

func (c *cluster) answer(_ operation.Target, request proto.Message) (proto.Message, error) {
	if c.removed {
		return nil, errMissing
	}
	switch q := request.(type) {
	case *v1.ShowNodeRequest:
		if !c.left {
			return &v1.ShowNodeResponse{Node: &v1.NodeInfo{Phase: v1.NodePhase_NODE_PHASE_RUNNING}}, nil
		}
	case *v1.StopNodeRequest:
		op := &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_NODE_STOP, Node: q.Node}
		return &v1.StopNodeResponse{Operation: op}, c.begin(op)
	case *v1.OfflineGroupRequest:
		op := &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, Group: q.Group}
		return &v1.OfflineGroupResponse{Operation: op}, c.begin(op)
	case *v1.ListOperationsRequest:
		if c.order != nil {
			return &v1.ListOperationsResponse{Operations: []*v1.Operation{c.order}}, nil
		}
	case *v1.GetOperationRequest:
		return &v1.GetOperationResponse{Operation: c.lookAtOrder()}, nil
	case *v1.RemoveNodeRequest:
		if !q.DryRun && !c.left {
			return nil, errRefused
		}
		c.removed = !q.DryRun
	case *v1.ListResourcesRequest:
		if c.isNeeded {
			on := &v1.ResourceOnNode{Node: "n2", Status: &v1.ResourceStatus{SoleCopies: "shop/data"}}
			return &v1.ListResourcesResponse{Resources: []*v1.ResourceInfo{{Nodes: []*v1.ResourceOnNode{on}}}}, nil
		}
	case *v1.ListGroupsRequest:
		return c.listGroups(), nil
	case *v1.ExportRequest:
		return &v1.ExportResponse{Configuration: &v1.Configuration{Groups: slices.Collect(maps.Values(c.groups))}}, nil
	case *v1.ApplyRequest:
		if !q.DryRun {
			c.apply(q.Documents.Groups[0])
		}
	}
	return emptyAnswer(request)
}

// Wherever holdfast cluster destroy was interrupted, the same command goes on from there.
func TestARepeatedStopFinishes(t *testing.T) {
	c := clusterScenarios[1]
	for point := range simulate(t, c, nil) {
		first, request := newSimulation(t, c)
		first.faults = map[int]fault{point + 1: daemonDies}
		_ = first.command(request) // it may die before its run begins
		second, _ := newSimulation(t, c)
		second.model = first.model
		if err := second.command(request); err != nil || !second.model.reached() {
			t.Errorf("point %d: %v, %v", point+1, err, second.record())
		}
	}
}

func TestANodeThatIsNeededIsRefusedFirst(t *testing.T) {
	for _, c := range clusterScenarios[:2] {
		s, request := newSimulation(t, c)
		s.model.(*cluster).isNeeded = true
		if err := s.command(request); err == nil || s.changes > 0 {
			t.Errorf("%s: %d changes, %v", c.name, s.changes, err)
		}
	}
}
