package api_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestARepeatedCreationTakesOtherPorts(t *testing.T) {
	const note = "note its ports"
	for _, c := range []struct {
		have, set string
		want      []string
		notes     bool
	}{
		{have: "}", set: "80", want: []string{"open 80/tcp in zone public"}, notes: true},
		{have: `, ports: "80"}, clientPorts: [80/tcp]`, set: "443", notes: true,
			want: []string{"open 443/tcp in zone public", "rules for 80/tcp stay"}},
		{have: `, ports: "80"}, clientPorts: [80/tcp]`, want: []string{"open 80/tcp in zone public"}},
		{have: `, ports: "80"}`, want: []string{"open 80/tcp in zone public"}, notes: true}, // after --no-firewall
	} {
		s := newShop(t)
		s.configure(`{kind: Group, name: front, systemList: [n1, n2],
  service: {name: front, recipe: address, parameters: {address: 10.0.1.9/24` + c.have + `}}`)
		handler := httptest.NewServer(api.NewHandler(walled{surveyed{s.Node, t}}, api.Root))
		t.Cleanup(handler.Close)
		q := &v1.CreateServiceRequest{Recipe: "address", Name: "front", Nodes: []string{"n1", "n2"},
			Address: "10.0.1.9/24", DryRun: true}
		if c.set != "" {
			q.Parameters = map[string]string{"ports": c.set}
		}
		plan := fmt.Sprint(answer(t, v1.NewRecipeServiceClient(handler.Client(), handler.URL).Create, q).GetRun())
		for _, text := range c.want {
			if !strings.Contains(plan, text) || strings.Contains(plan, note) != c.notes {
				t.Errorf("%+v: %s", c, plan)
			}
		}
	}
}

// walled is a node whose machines all have a firewalld that lacks each opening.
type walled struct{ surveyed }

func (walled) Survey(_ context.Context, q *v1.SurveyRequest) *v1.SurveyResponse {
	wall := &v1.SurveyedFirewall{Firewalld: true}
	for _, o := range q.GetOpenings() {
		wall.Needed = append(wall.Needed, &v1.FirewallRule{Zone: "public", Purpose: o.GetPorts()})
	}
	return &v1.SurveyResponse{Firewall: wall}
}

func (n walled) RecipeClient(context.Context, string) (*http.Client, string, error) {
	server := httptest.NewServer(api.NewHandler(n, api.Root))
	n.t.Cleanup(server.Close)
	return server.Client(), server.URL, nil
}
