package api_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A namedMachine answers with its name, and reaches other nodes at a handler.
type namedMachine struct {
	*apifake.Node
	others http.Handler
	name   string
}

type namedCommands struct {
	v1.UnimplementedMachineServiceHandler
	name string
}

func (c namedCommands) StartCommand(
	context.Context, *connect.Request[v1.StartCommandRequest],
) (*connect.Response[v1.StartCommandResponse], error) {
	return connect.NewResponse(&v1.StartCommandResponse{Id: c.name}), nil
}

func (m namedMachine) Machine() apiserver.MachineServiceHandler { return namedCommands{name: m.name} }

func (m namedMachine) ClientOf(_ *statepb.State, name string) (*http.Client, error) {
	if name == "n3" { // an older release
		m.others = http.NotFoundHandler()
	}
	return &http.Client{Transport: m}, nil
}

func (m namedMachine) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	m.others.ServeHTTP(w, r)
	return w.Result(), nil
}

// The asked node judges the role and records the call. The named one carries it out.
func TestCallsOfAnotherMachine(t *testing.T) {
	n, _, _ := serve(t)
	n.Change(func(s *statepb.State, _ *api.Local) {
		s.Users = map[string]*v1.User{
			"ann": {Name: "ann", Role: v1.Role_ROLE_ADMINISTRATOR}, "olaf": {Name: "olaf", Role: v1.Role_ROLE_OPERATOR},
		}
	})
	n2 := api.NewHandler(namedMachine{Node: n, name: "n2"}, func(*http.Request) api.Caller {
		return api.Caller{Trusted: true, Node: true, Who: "node n1"}
	})
	n1 := httptest.NewServer(api.NewHandler(namedMachine{n, n2, "n1"}, func(r *http.Request) api.Caller {
		return api.Caller{User: r.Header.Get("User"), Who: "user " + r.Header.Get("User"), From: "afar"}
	}))
	defer n1.Close()
	for _, c := range []struct{ user, node, want string }{
		{"ann", "n2", "ran on n2"},
		{"ann", "n1", "ran on n1"},
		{"olaf", "n2", "needs the role administrator"},
		{"ann", "n3", "node n3 runs an older release"},
		{"ann", "n9", `there is no node "n9"`},
	} {
		q := connect.NewRequest(&v1.StartCommandRequest{Arguments: []string{"volume", "scrub", "data/db"}})
		q.Header().Set("User", c.user)
		q.Header().Set(api.NodeHeader, c.node)
		m, err := v1.NewMachineServiceClient(n1.Client(), n1.URL).StartCommand(t.Context(), q)
		if err == nil && "ran on "+m.Msg.Id != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s for %s: %v, %v", c.user, c.node, m, err)
		}
	}
	st, _ := n.State(t.Context())
	var done []string
	for _, e := range st.GetEvents() {
		if e.Code == "audit.done" {
			done = append(done, e.Message)
		}
	}
	const want = "from afar: user ann started the command volume scrub data/db (on n2)"
	if len(done) != 2 || done[0] != want {
		t.Errorf("the events are %q", done)
	}
}
