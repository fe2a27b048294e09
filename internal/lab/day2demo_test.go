package lab

import (
	"strings"
	"testing"
)

func TestDemoDay2(t *testing.T) {
	out := runLab(t, testName(t), "demo-day2")
	t.Log(out)
	for _, want := range []string{
		"the snapshot's database is sound", "iod killed: no error", "vold killed: no error", "disk lost: no error",
		"is out of service", "db is in use at /dev/holdfast/day2/db", "the working database is sound",
		"the restored database is sound",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the demo does not say %q", want)
		}
	}
}
