package api_test

import (
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestVetoNeedsUpgradedMembers(t *testing.T) {
	n, client, url := serve(t)
	apply := func(protocol uint32) error {
		n.Change(func(s *statepb.State, _ *api.Local) { s.Protocol = protocol })
		documents := &v1.Configuration{Groups: testConfig().Groups}
		documents.Groups[0].PreOnlineVeto = new(true)
		request := connect.NewRequest(&v1.ApplyRequest{Documents: documents})
		_, err := v1.NewConfigServiceClient(client, url).Apply(t.Context(), request)
		return err
	}
	if err := apply(state.TriggerProtocol - 1); err == nil || !strings.Contains(faultsOf(t, err), "preOnlineVeto") {
		t.Errorf("with an old member: %v", err)
	}
	if err := apply(state.TriggerProtocol); err != nil {
		t.Error(err)
	}
}
