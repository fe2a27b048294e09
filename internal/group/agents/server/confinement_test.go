package server

import (
	"os"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/linux/apparmor"
)

// enforce pretends that the kernel enforces a profile. The result checks that its local rules have some texts.
func enforce(t *testing.T, file string) (wantRules func(...string)) {
	dir := t.TempDir()
	agenttest.WriteIn(t, dir, file, "profile server /usr/sbin/server {\n  include <local/"+file+">\n}\n")
	loaded := agenttest.WriteIn(t, dir, "loaded", "server (enforce)\n")
	appArmor = apparmor.System{Dir: dir, Loaded: loaded, Parser: []string{"true"}}
	t.Cleanup(func() { appArmor = apparmor.Machine })
	return func(want ...string) {
		t.Helper()
		rules, _ := os.ReadFile(dir + "/local/" + file)
		for _, text := range want {
			if !strings.Contains(string(rules), text) {
				t.Errorf("the rules lack %s:\n%s", text, rules)
			}
		}
	}
}
