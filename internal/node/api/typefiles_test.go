package api

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestUnsupportedAgentsAreNotesAndNoFaults(t *testing.T) {
	ocf := func(name string) *v1.ResourceType {
		return &v1.ResourceType{Name: name,
			Agent: &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Provider: "heartbeat", Agent: name}}}
	}
	cfg := &v1.Configuration{Types: []*v1.ResourceType{ocf("galera"), ocf("Stateful"), {Name: "Mount", Bundled: true}}}
	notes := unsupportedAgents(cfg)
	if len(notes) != 1 || !notes[0].Note || !strings.Contains(notes[0].Problem, "galera is not supported") {
		t.Errorf("%+v", notes)
	}
	if faults := typeFiles(nil, cfg); len(faults) > 0 {
		t.Errorf("%+v", faults)
	}
}
