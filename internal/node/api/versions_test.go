package api_test

import (
	"fmt"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestHistoryAndRollback(t *testing.T) {
	s := newShop(t)
	s.Change(func(st *statepb.State, _ *api.Local) { st.Protocol = state.HistoryProtocol })
	const job = `{kind: Group, name: job, systemList: [n1], resources: [
  {name: p, type: Process, attributes: {PathName: /opt/x, Environment: PGPASSWORD=%s}}]}`
	good := s.configure(fmt.Sprintf(job, "tiger")).GetConfigRevision()
	bad := s.configure(fmt.Sprintf(job, "tigress")).GetConfigRevision()
	root, guest := v1.NewConfigServiceClient(s.as("root")), v1.NewConfigServiceClient(s.as("guest"))

	all := answer(t, guest.History, &v1.ConfigHistoryRequest{})
	if v := all.GetVersions(); len(v) != 2 || v[1].Who != "root" || v[1].TimeMs == 0 || len(v[1].Changes) != 1 {
		t.Errorf("%v", all)
	}
	back := &v1.RollbackRequest{Revision: good}
	for who, err := range map[string]error{
		"a guest":               refusal(t, guest.Rollback, back),
		"a group administrator": refusal(t, v1.NewConfigServiceClient(s.as("webadmin")).Rollback, back),
		"a stale base":          refusal(t, root.Rollback, &v1.RollbackRequest{Revision: good, BaseRevision: good}),
		"a future revision":     refusal(t, root.Rollback, &v1.RollbackRequest{Revision: bad + 1}),
		"no revision":           refusal(t, root.Rollback, &v1.RollbackRequest{}),
	} {
		if err == nil {
			t.Errorf("%s is not refused", who)
		}
	}
	answer(t, v1.NewGroupServiceClient(s.as("root")).Freeze, &v1.FreezeGroupRequest{Group: "job"})
	s.configure("{kind: Node, name: n9, links: [{name: net1, address: 10.0.1.9}, {name: net2, address: 10.0.2.9}]}")
	for _, shown := range []any{
		all, answer(t, guest.History, &v1.ConfigHistoryRequest{Revision: good}),
		answer(t, guest.History, &v1.ConfigHistoryRequest{Revision: bad}),
		answer(t, guest.Export, &v1.ExportRequest{Revision: good}), answer(t, root.Rollback, back), s.audits(),
		answer(t, v1.NewClusterServiceClient(s.as("guest")).Snapshot, &v1.SnapshotRequest{}),
	} {
		if text := fmt.Sprint(shown); strings.Contains(text, "=tig") {
			t.Errorf("%T has a secret: %.400s", shown, text)
		}
	}
	st, _ := s.State(t.Context())
	if g := st.Groups["job"]; !strings.Contains(g.String(), "=tiger") || !g.Frozen || st.Nodes["n9"] == nil {
		t.Errorf("after the rollback: %v, and n9 is %v", g, st.Nodes["n9"])
	}
}
