package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestOperatorOfAGroupCancelsOnlyItsOperations(t *testing.T) {
	const running = v1.OperationState_OPERATION_STATE_RUNNING
	n, _, _ := serve(t)
	n.Change(func(s *statepb.State, _ *api.Local) {
		s.Users = map[string]*v1.User{"olaf": {Name: "olaf", Groups: map[string]v1.Role{"web": v1.Role_ROLE_OPERATOR}}}
		s.Operations = []*v1.Operation{
			{Id: 1, Kind: v1.OperationKind_OPERATION_KIND_NODE_EVACUATE, Node: "n1", State: running},
			{Id: 2, Kind: v1.OperationKind_OPERATION_KIND_GROUP_SWITCH, Group: "web", State: running},
		}
	})
	server := httptest.NewServer(api.NewHandler(n, func(*http.Request) api.Caller {
		return api.Caller{User: "olaf", Who: "user olaf"}
	}))
	defer server.Close()
	client := v1.NewOperationServiceClient(server.Client(), server.URL)
	for _, c := range []struct {
		protocol    uint32
		id          uint64
		group, want string
	}{
		{state.CancelProtocol, 1, "", "operator"},
		{state.CancelProtocol, 1, "web", "no such operation"},
		{state.CancelProtocol - 1, 2, "web", "can't cancel an operation yet"},
		{state.CancelProtocol, 2, "web", "<nil>"},
	} {
		n.Change(func(s *statepb.State, _ *api.Local) { s.Protocol = c.protocol })
		_, err := client.Cancel(t.Context(), connect.NewRequest(&v1.CancelOperationRequest{Id: c.id, Group: c.group}))
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
