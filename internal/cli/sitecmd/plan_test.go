package sitecmd

import (
	"os"
	"path/filepath"
	"testing"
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
