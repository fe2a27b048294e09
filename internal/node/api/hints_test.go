package api_test

import (
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestHintsNeedUpgradedMembers(t *testing.T) {
	n, client, url := serve(t)
	nodes := testConfig().Groups[0].SystemList
	global := []*v1.GroupDependency{{Group: "first", Location: v1.GroupDependency_GLOBAL}}
	for key, g := range map[string]*v1.Group{
		"startsAfter":   {StartsAfter: []string{"first"}},
		"prefersNodeOf": {PrefersNodeOf: "first"},
		"dependsOn":     {Parallel: true, DependsOn: global},
	} {
		g.Name, g.SystemList = key, nodes
		documents := &v1.Configuration{Groups: []*v1.Group{{Name: "first", SystemList: nodes, Parallel: true}, g}}
		apply := func(protocol uint32) error {
			n.Change(func(s *statepb.State, _ *api.Local) { s.Protocol = protocol })
			request := connect.NewRequest(&v1.ApplyRequest{Documents: documents})
			_, err := v1.NewConfigServiceClient(client, url).Apply(t.Context(), request)
			return err
		}
		if err := apply(2); err == nil || !strings.Contains(faultsOf(t, err), "group "+key+", "+key) {
			t.Errorf("%s with an old member: %v", key, err)
		}
		if err := apply(3); err != nil {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestPromoteAllNeedsUpgradedMembers(t *testing.T) {
	n, client, url := serve(t)
	agent := &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Provider: "heartbeat", Agent: "galera", PromoteAll: true}}
	documents := &v1.Configuration{Types: []*v1.ResourceType{{Name: "galera", Agent: agent}}}
	n.Change(func(s *statepb.State, _ *api.Local) { s.Protocol = 2 })
	request := connect.NewRequest(&v1.ApplyRequest{Documents: documents})
	_, err := v1.NewConfigServiceClient(client, url).Apply(t.Context(), request)
	if err == nil || !strings.Contains(faultsOf(t, err), "type galera, ocf.promoteAll") {
		t.Errorf("with an old member: %v", err)
	}
}
