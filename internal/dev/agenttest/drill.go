package agenttest

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Drilled has a type look with attributes; what it answers.
func Drilled(t *testing.T, h *host.Host, kind string, attributes map[string]string) agent.Result {
	t.Helper()
	k := host.FindKind(h.Families, kind)
	for _, a := range k.Type.GetAttributes() {
		if _, set := attributes[a.GetName()]; !set {
			attributes[a.GetName()] = a.GetDefault()
		}
	}
	return h.CarryOut(t.Context(), agent.Call{Group: "g", Resource: "r", Type: kind, Entry: agent.Action,
		Name: agent.DrillAction, Attributes: attributes, Timeout: time.Minute})
}

// A DrillCase is a resource, and a part of what its drill misses; empty: it passes.
type DrillCase struct {
	Kind       string
	Attributes map[string]string
	Bad        string
}

// WantDrills runs each drill and compares.
func WantDrills(t *testing.T, h *host.Host, cases map[string]DrillCase) {
	t.Helper()
	for name, c := range cases {
		r := Drilled(t, h, c.Kind, c.Attributes)
		if c.Bad == "" && (r.Err != "" || r.Output == "") || c.Bad != "" && !strings.Contains(r.Err, c.Bad) {
			t.Errorf("%s: %q, want %q; it said\n%s", name, r.Err, c.Bad, r.Output)
		}
	}
}
