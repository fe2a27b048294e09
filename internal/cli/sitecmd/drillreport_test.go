package sitecmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestPageKeepsTextAsText(t *testing.T) {
	const said = "<script>alert(1)</script>"
	file := filepath.Join(t.TempDir(), "report.html")
	older := &v1.SiteDrill{Group: "older", State: "passed"}
	newer := &v1.SiteDrill{Group: "newer", State: "failed", Message: said, Steps: []*v1.DrillStep{{Message: said}}}
	if err := writePage(file, []string{"site west is missing: " + said}, older, newer); err != nil {
		t.Fatal(err)
	}
	raw, err := os.ReadFile(file)
	page := string(raw)
	if err != nil || strings.Contains(page, "<script>") || strings.Count(page, "&lt;script&gt;") != 3 {
		t.Errorf("%v:\n%s", err, page)
	}
	if strings.Index(page, "newer at") > strings.Index(page, "older at") {
		t.Error("the newest drill is not the first")
	}
}
