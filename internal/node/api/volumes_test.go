package api_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A storageNode has a volume manager that only notes its callers.
type storageNode struct {
	namedMachine
	asked *[]string
}

func (n storageNode) Vold() *http.Client {
	mux := http.NewServeMux()
	answer := func(_ context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		*n.asked = append(*n.asked, fmt.Sprint(n.name, " ", audit.BehalfOf(r.Header())))
		return connect.NewResponse(&v1.DeleteVolumeResponse{}), nil
	}
	apiserver.HandleVolumes(mux, answer, apiserver.UnimplementedTaskServiceHandler{})
	return &http.Client{Transport: namedMachine{others: mux}}
}

func TestVolumeCallsArePassedOn(t *testing.T) {
	n, _, _ := serve(t)
	n.Change(func(s *statepb.State, _ *api.Local) {
		s.Users = map[string]*v1.User{
			"ann": {Name: "ann", Role: v1.Role_ROLE_ADMINISTRATOR}, "gail": {Name: "gail", Role: v1.Role_ROLE_GUEST},
			"walt": {Name: "walt", Groups: map[string]v1.Role{"web": v1.Role_ROLE_ADMINISTRATOR}},
		}
	})
	var asked []string
	n2 := api.NewHandler(storageNode{namedMachine{Node: n, name: "n2"}, &asked}, func(*http.Request) api.Caller {
		return api.Caller{Trusted: true, Node: true, Who: "node n1"}
	})
	n1 := api.NewHandler(storageNode{namedMachine{n, n2, "n1"}, &asked}, func(r *http.Request) api.Caller {
		return api.Caller{User: r.Header.Get("User"), Who: r.Header.Get("User"), From: "afar"}
	})
	for _, c := range []struct{ user, node, procedure, want string }{
		{"gail", "", "VolumeService/List", "n1 from=afar&reason=full&who=gail"},
		{"ann", "", "VolumeService/Create", "n1 from=afar&reason=full&who=ann"},
		{"ann", "n2", "VolumeService/Create", "n2 from=afar&reason=full&who=ann"},
		{"gail", "", "VolumeService/Create", ""},
		{"walt", "n2", "VolumeService/Create", ""}, // a disk group is not the group of the same name
		{"nobody", "", "VolumeService/List", ""},
		{"ann", "", "ReplicaService/Pledge", ""},
	} {
		asked = nil
		r := httptest.NewRequest("POST", "/holdfast.v1."+c.procedure, strings.NewReader(`{"group":"web"}`))
		r.Header = http.Header{
			"Content-Type": {"application/json"}, "User": {c.user}, api.NodeHeader: {c.node},
			api.ReasonHeader: {"full"}, audit.CallerHeader: {"who=somebody+else"},
		}
		w := httptest.NewRecorder()
		n1.ServeHTTP(w, r)
		status := map[bool]int{true: http.StatusForbidden, false: http.StatusOK}[c.want == ""]
		if w.Code != status || strings.Join(asked, "") != c.want {
			t.Errorf("%v: %d %s; vold got %q", c, w.Code, w.Body, asked)
		}
	}
}
