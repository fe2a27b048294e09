package api_test

import (
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func answered[R any](r *connect.Response[R], err error) *R {
	if err != nil {
		panic(err)
	}
	return r.Msg
}

// No answer of a node without a quorum calls online what it has stopped, or predicts anything.
func TestAnswersWithoutQuorumAgree(t *testing.T) {
	n, h, url := serve(t)
	n.Change(func(_ *statepb.State, l *api.Local) { l.Lease, l.Leader = api.Lease{Stopped: true}, "" })
	explain, ctx := v1.NewExplainServiceClient(h, url), t.Context()
	group := func() *v1.ExplainGroupResponse {
		return answered(explain.Group(ctx, connect.NewRequest(&v1.ExplainGroupRequest{Group: "web"})))
	}
	if g := group(); g.Summary != "web is offline on n1" || len(g.WhatIf)+len(g.NotThere) > 0 {
		t.Errorf("the group: %v", g)
	}
	r := answered(explain.Resource(ctx, connect.NewRequest(&v1.ExplainResourceRequest{Resource: "app", Node: "n1"})))
	if text := fmt.Sprint(r.Summary, r.Nodes[0].Reasons); strings.Contains(text, "online") {
		t.Errorf("the resource: %s", text)
	}
	node := answered(explain.Node(ctx, connect.NewRequest(&v1.ExplainNodeRequest{Node: "n2"})))
	if !strings.HasPrefix(node.Summary, "as n1 last knew, ") || len(node.WhatIf)+len(node.CouldTake) > 0 {
		t.Errorf("the node: %v", node)
	}
	m := answered(v1.NewMapServiceClient(h, url).Show(ctx, connect.NewRequest(&v1.ShowMapRequest{Target: "app"})))
	for _, p := range m.Parts {
		if p.Name == "app" && p.State != v1.MapPart_OFFLINE {
			t.Errorf("the map: %v", p)
		}
	}

	n.Change(func(s *statepb.State, _ *api.Local) { apifake.Runs(s, "web", "n2") })
	if have := group().Summary; have != "as n1 last knew, web is online on n2" {
		t.Errorf("a group of another node: %s", have)
	}
}
