package api

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A clean may take minutes, and the resource counts as online until it has ended.
func TestResourceInItsCleanIsNotHealthy(t *testing.T) {
	status := &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE}
	g := &v1.Group{Name: "shop", SystemList: []string{"n1"}, Resources: []*v1.Resource{{Name: "db", Type: "Server"}}}
	s := clusterOf(2)
	s.Types = map[string]*v1.ResourceType{"Server": {Name: "Server", Operations: v1.Operations_OPERATIONS_ON_OFF}}
	s.Groups = map[string]*v1.Group{"shop": g}
	s.GroupStatus = map[string]*statepb.GroupStatus{"shop": {
		Instances: map[string]*statepb.Instance{"": {Active: "n1", IntentOnline: true, Online: true}},
		Nodes: map[string]*statepb.GroupOnNode{
			"n1": {Want: v1.Want_WANT_ONLINE, Probed: true, Resources: map[string]*v1.ResourceStatus{"db": status}},
		},
	}}
	l := &look{State: s, local: &Local{Lease: Lease{Held: true}}}
	if found := l.found("group-"); len(found) > 0 {
		t.Fatalf("all is well, but: %v", found)
	}
	status.Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN
	found := l.found("group-")
	if len(found) != 1 || !strings.Contains(found[0], "has failed, and is being cleaned") {
		t.Errorf("during the clean: %v", found)
	}
}

// A start may take minutes, and its processes run meanwhile.
func TestGroupIsNotOfflineDuringAStart(t *testing.T) {
	status := &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_OFFLINE}
	g := &v1.Group{Name: "shop", SystemList: []string{"n1"}, Resources: []*v1.Resource{{Name: "db", Type: "Server"}}}
	s := clusterOf(2)
	s.Types = map[string]*v1.ResourceType{"Server": {Name: "Server", Operations: v1.Operations_OPERATIONS_ON_OFF}}
	s.GroupStatus = map[string]*statepb.GroupStatus{"shop": {Nodes: map[string]*statepb.GroupOnNode{
		"n1": {Want: v1.Want_WANT_OFFLINE, Probed: true, Resources: map[string]*v1.ResourceStatus{"db": status}},
	}}}
	l := &look{State: s, local: &Local{Lease: Lease{Held: true}}}
	for activity, want := range map[v1.ResourceActivity]v1.GroupState{
		v1.ResourceActivity_RESOURCE_ACTIVITY_NONE:       v1.GroupState_GROUP_STATE_OFFLINE,
		v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:     v1.GroupState_GROUP_STATE_STOPPING,
		v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING: v1.GroupState_GROUP_STATE_STOPPING,
	} {
		if status.Activity = activity; l.stateOn(g, "n1") != want {
			t.Errorf("%v: %v", activity, l.stateOn(g, "n1"))
		}
	}
}
