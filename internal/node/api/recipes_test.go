package api_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestRolesOfRecipes(t *testing.T) {
	s := newShop(t)
	s.Change(func(st *statepb.State, _ *api.Local) {
		st.Users["admin"] = &v1.User{Name: "admin", Role: v1.Role_ROLE_ADMINISTRATOR}
	})
	as := func(user string) v1.RecipeServiceClient { return v1.NewRecipeServiceClient(s.as(user)) }
	create := &v1.CreateServiceRequest{Recipe: "address", Name: "front", DryRun: true}
	test := &v1.TestServiceRequest{Group: "web", DryRun: true}
	work := v1.NewRecipeWorkServiceClient(s.as("admin"))
	for what, err := range map[string]error{
		"webadmin plans a service": refusal(t, as("webadmin").Create, create),
		"webadmin deletes one":     refusal(t, as("webadmin").Delete, &v1.DeleteServiceRequest{Name: "web"}),
		"a guest tests one":        refusal(t, as("guest").Test, test),
		"a user speaks as a node":  refusal(t, work.Survey, &v1.SurveyRequest{}),
	} {
		if connect.CodeOf(err) != connect.CodePermissionDenied {
			t.Errorf("%s: %v", what, err)
		}
	}
	answer(t, as("guest").List, &v1.ListRecipesRequest{})
	answer(t, as("webadmin").Test, test)
	if plan := answer(t, as("admin").Create, create).GetRun(); plan.GetState() != v1.ServiceRun_STATE_REFUSED {
		t.Errorf("a plan without an address: %v", plan)
	}
}

// The API itself wants the answer, whichever client calls it.
func TestARunNeedsEachQuestionAgreed(t *testing.T) {
	s := newShop(t)
	s.configure(`{kind: Group, name: files, systemList: [n1, n2],
  service: {name: files, recipe: samba, parameters: {storage: files}}}`)
	backend := surveyed{s.Node, t}
	handler := httptest.NewServer(api.NewHandler(backend, api.Root))
	defer handler.Close()
	recipes := v1.NewRecipeServiceClient(handler.Client(), handler.URL)
	q := &v1.DeleteServiceRequest{Name: "files", Erase: true, Agreed: []string{"yes"}}
	if err := refusal(t, recipes.Delete, q); err == nil || !strings.Contains(err.Error(), "nobody has agreed") {
		t.Errorf("without the answer: %v", err)
	}
	if runs := answer(t, recipes.ListRuns, &v1.ListServiceRunsRequest{}).GetRuns(); len(runs) > 0 {
		t.Errorf("it has begun: %v", runs)
	}
}

// surveyed is a node whose machines all see one disk group, and must not be changed.
type surveyed struct {
	*apifake.Node
	t *testing.T
}

func (surveyed) Survey(context.Context, *v1.SurveyRequest) *v1.SurveyResponse {
	return &v1.SurveyResponse{DiskGroups: []string{"1"}}
}

func (n surveyed) Work(_ context.Context, q *v1.WorkRequest, _ func(*v1.WorkResponse)) error {
	n.t.Errorf("a node is told to work: %v", q)
	return nil
}

func (n surveyed) RecipeClient(context.Context, string) (*http.Client, string, error) {
	server := httptest.NewServer(api.NewHandler(n, api.Root))
	n.t.Cleanup(server.Close)
	return server.Client(), server.URL, nil
}
