package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestRunsNeedTheRoleOfTheirKind(t *testing.T) {
	s := newShop(t)
	for _, c := range []struct {
		user    string
		request proto.Message
		allowed bool
	}{
		{"guest", &v1.SiteTakeover{Group: "web"}, false},
		{"webadmin", &v1.SiteTakeover{Group: "web"}, true},
		{"webadmin", &v1.SiteTakeover{Group: "db"}, false},
		{"webadmin", &v1.RepairReplicaRequest{Group: "web"}, false}, // a disk group
		{"root", &v1.SiteElection{Group: "web"}, true},
	} {
		request, _ := anypb.New(c.request)
		_, err := apiclient.NewRunService(s.as(c.user)).Start(t.Context(), &v1.StartRunRequest{Request: request})
		want := connect.CodePermissionDenied
		if c.allowed {
			want = connect.CodeFailedPrecondition // web is no global group
		}
		if connect.CodeOf(err) != want {
			t.Errorf("%s, %T: %v", c.user, c.request, err)
		}
	}
}

func TestOneListHasWhatTheCallerMaySee(t *testing.T) {
	s := newShop(t)
	s.Change(func(st *statepb.State, _ *api.Local) {
		st.Runs = []*v1.RunRecord{{Run: &v1.Run{Id: "run-a", User: "root", Notes: []string{"private"}}}}
		st.Operations = []*v1.Operation{{Id: 7, State: v1.OperationState_OPERATION_STATE_DONE}}
		st.Sites = &statepb.Sites{Drills: []*v1.SiteDrill{{Number: 2}}, Plans: []*v1.PlanRun{{Number: 3}}}
	})
	for user, want := range map[string]string{"root": "run-a private 7 drill-2 plan-3", "guest": "run-a 7 drill-2"} {
		m, err := apiclient.NewRunService(s.as(user)).List(t.Context(), &v1.ListRunsRequest{All: true})
		var words []string
		for _, run := range m.GetRuns() {
			words = append(append(words, run.Id), run.Notes...)
		}
		if got := strings.Join(words, " "); got != want {
			t.Errorf("%s sees %q: %v", user, got, err)
		}
	}
}

func TestOnlyAdministratorsReachTheRunsOfAnotherNode(t *testing.T) {
	s := newShop(t)
	n2 := api.NewHandler(s.Node, api.Root)
	for user, allowed := range map[string]bool{"root": true, "webadmin": false} {
		n1 := httptest.NewServer(api.NewHandler(namedMachine{s.Node, n2, "n1"}, func(*http.Request) api.Caller {
			return api.Caller{User: user, Who: user, Trusted: user == "root"}
		}))
		t.Cleanup(n1.Close)
		ctx := apiclient.WithHeader(t.Context(), api.NodeHeader, "n2")
		_, err := apiclient.NewRunService(n1.Client(), n1.URL).List(ctx, &v1.ListRunsRequest{})
		if (err == nil) != allowed {
			t.Errorf("%s: %v", user, err)
		}
	}
}
