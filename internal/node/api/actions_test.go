package api_test

import (
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestActionThatAnUpgradeHasBrought(t *testing.T) {
	n, client, url := serve(t)
	n.Change(func(s *statepb.State, _ *api.Local) {
		s.Groups["web"].Resources[1] = &v1.Resource{Name: "app", Type: "Nginx"}
		s.Types["Nginx"].SupportedActions = nil
	})
	act := func(action string) error {
		m := &v1.ResourceActionRequest{Group: "web", Resource: "app", Node: "n1", Action: action}
		_, err := v1.NewResourceServiceClient(client, url).Action(t.Context(), connect.NewRequest(m))
		return err
	}
	if act("dance") == nil {
		t.Error("an unknown action is begun")
	}
	if err := act("reload"); err != nil {
		t.Error(err)
	}
}
