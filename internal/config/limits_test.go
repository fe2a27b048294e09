package config

import (
	"context"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestCheckEndsWithItsCaller(t *testing.T) {
	cfg := &v1.Configuration{Groups: []*v1.Group{{Resources: []*v1.Resource{{Name: "a", Type: "T"},
		{Name: "b", Type: "T"}}}}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	judged := 0
	faults := CheckContext(ctx, cfg, []*v1.ResourceType{{Name: "T"}}, func(*v1.Resource) []error {
		judged++
		cancel()
		return nil
	})
	if judged != 1 || !strings.Contains(faults[len(faults)-1].Problem, "not finished") {
		t.Errorf("%d resources judged; %v", judged, faults)
	}
}

func TestTooManyDocumentsAreNotRead(t *testing.T) {
	docs := Parse(File{Name: "big", Text: []byte(strings.Repeat("kind: Group\n---\n", 12_000))})
	if faults := docs.Faults(); len(faults) != 1 || len(docs.Configuration().GetGroups()) > 0 {
		t.Errorf("%d faults, %d groups", len(faults), len(docs.Configuration().GetGroups()))
	}
}
