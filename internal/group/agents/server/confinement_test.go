package server

import (
	"os"
	"slices"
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

func TestSambaGetsOnlyItsFiles(t *testing.T) {
	file := func(path string) apparmor.Grant { return apparmor.Grant{Path: path, Access: apparmor.ReadWrite} }
	for setting, want := range map[string][]apparmor.Grant{
		"log file = /var/log/smb.log":    {file("/var/log/smb.log"), file("/var/log/smb.log.old")},
		"log file = /var/log/smb.%m.log": {{Path: "/var/log/smb.", Access: apparmor.OwnLogs}},
		"log file = /srv/files/%m.log":   {{Path: "/srv/files/", Access: apparmor.OwnLogs}},
		"log file = /var/log/%m/log":     nil,
		"pid directory = /run": {
			file("/run/smbd.pid"), file("/run/samba-bgqd.pid"), file("/run/samba-dcerpcd.pid")},
		"pid directory = /no/such": {file("/no/such/")},
		"path = /srv/a = b":        {file("/srv/a = b/")},
		"path = /home/%U":          nil,
	} {
		if got := sambaGrants("\t" + setting + "\n"); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", setting, got, want)
		}
	}
}
