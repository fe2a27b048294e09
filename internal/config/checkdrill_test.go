package config_test

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

func TestInSiteDrill(t *testing.T) {
	script := &v1.ResourceType_Script{Script: &v1.ScriptAgent{Directory: "/opt/agent"}}
	for _, c := range []struct {
		kind, part string
		checks     []*v1.Check
		faults     int
	}{
		{"Own", "run", nil, 0},
		{"SystemdUnit", "stub", nil, 0},
		{"Own", "skip", nil, 1},
		{"Own", "", nil, 1},
		{"SystemdUnit", "run", nil, 0},
		{"DNS", "run", nil, 1},
		{"Led", "run", nil, 1},
		{"Own", "stub", []*v1.Check{{Tcp: "127.0.0.1:80"}}, 1},
	} {
		r := &v1.Resource{Name: "r", Type: c.kind, InSiteDrill: &c.part, Checks: c.checks}
		cfg := config.Complete(&v1.Configuration{
			Nodes:  []*v1.Node{{Name: "n1"}},
			Types:  []*v1.ResourceType{{Name: "Own", Agent: script}, {Name: "Led", Agent: script, Promotable: true}},
			Groups: []*v1.Group{{Name: "g", SystemList: []string{"n1"}, Resources: []*v1.Resource{r}}},
		}, catalog.Types())
		isOther := func(f config.Fault) bool { return !strings.Contains(f.Path, "inSiteDrill") }
		if faults := slices.DeleteFunc(config.Check(cfg, catalog.Types()), isOther); len(faults) != c.faults {
			t.Errorf("%v: %+v", r, faults)
		}
	}
}
