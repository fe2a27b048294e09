package monitoring

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
)

// webOnN1 answers as one node of a cluster in which the group web is online on n1.
type webOnN1 struct {
	apiserver.UnimplementedGroupServiceHandler
	source *v1.Source
}

func (n webOnN1) Show(
	_ context.Context, q *connect.Request[v1.ShowGroupRequest],
) (*connect.Response[v1.ShowGroupResponse], error) {
	if q.Msg.GetGroup() != "web" {
		return nil, connect.NewError(connect.CodeNotFound, errors.New("no group"))
	}
	nodes := []*v1.GroupOnNodeInfo{
		{Node: "n1", State: v1.GroupState_GROUP_STATE_ONLINE}, {Node: "n2", State: v1.GroupState_GROUP_STATE_OFFLINE},
	}
	return connect.NewResponse(&v1.ShowGroupResponse{Source: n.source, Group: &v1.GroupInfo{Nodes: nodes}}), nil
}

func TestAnswersForBalancers(t *testing.T) {
	for _, c := range []struct {
		node   string
		quorum bool
		path   string
		want   int
	}{
		{"n1", true, "/node/web", http.StatusOK},
		{"n2", true, "/node/web", http.StatusServiceUnavailable},
		{"n2", true, "/cluster/web", http.StatusOK},
		{"n1", false, "/node/web", http.StatusServiceUnavailable},
		{"n2", false, "/cluster/web", http.StatusServiceUnavailable},
		{"n1", true, "/cluster/wbe", http.StatusNotFound},
	} {
		_, handler := apiserver.NewGroupServiceHandler(webOnN1{source: &v1.Source{Node: c.node, Quorum: c.quorum}})
		daemon := httptest.NewServer(handler)
		w := httptest.NewRecorder()
		machine := Machine{Clusterd: Endpoint{daemon.Client(), daemon.URL}}
		machine.Handler(t.Context()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, c.path, nil))
		daemon.Close()
		if w.Code != c.want {
			t.Errorf("%+v: %d", c, w.Code)
		}
	}
}
