package guest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func TestDrillInsideOfAContainer(t *testing.T) {
	root := t.TempDir()
	for name, mode := range map[string]os.FileMode{"server": 0o755, "text": 0o644} {
		if err := os.WriteFile(filepath.Join(root, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	box := agent.Pending{Name: "box", Type: containerType, Attributes: map[string]string{"RootFS": root}}
	for program, want := range map[string]string{"/server": "", "/text": "is not executable", "/none": "there is no"} {
		d := &host.Findings{Pending: []agent.Pending{box}}
		drillInside(box, map[string]string{"PathName": program}, d)
		if got := strings.Join(d.Bad, "; "); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q", program, got)
		}
	}
}
