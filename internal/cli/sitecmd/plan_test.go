package sitecmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/node/siteplan"
)

func TestNegatedScriptNeedsQuotes(t *testing.T) {
	for script, isRead := range map[string]bool{"! pgrep nginx": false, "'! pgrep nginx'": true, "test ! -e f": true} {
		file := filepath.Join(t.TempDir(), "plan.yaml")
		text := "name: shop\ntiers:\n- group: web\n  beforeStart:\n  - run: " + script + "\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readPlan(file); (err == nil) != isRead {
			t.Errorf("%s: %v", script, err)
		}
	}
}

func TestSummaryNamesASkippedStart(t *testing.T) {
	start := &v1.PlanStep{Kind: siteplan.Move, Group: "web", Site: "west", State: apiview.PlanSkipped}
	summary := runSummary(&v1.PlanRun{Number: 1, State: apiview.PlanDone, Steps: []*v1.PlanStep{start}})
	if !strings.HasSuffix(summary, "without these steps: start web at site west.") {
		t.Error(summary)
	}
}
