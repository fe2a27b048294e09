package apiref

import (
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func TestCurrent(t *testing.T) {
	const root = "../../.."
	s, err := Read(t.Context(), root)
	if err != nil {
		t.Fatal(err)
	}
	description, err := s.OpenAPI()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(description, "schemas/google.") {
		t.Error("a type of protobuf is missing in wellKnown")
	}
	testkit.Golden(t, root+"/docs/reference/api.md", s.Page())
	testkit.Golden(t, root+"/docs/reference/openapi.yaml", description)
}
