package systemd

import (
	"slices"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Debian's postgresql.service has no process. The server is a unit that is PartOf it.
func TestWrapperIncludesItsMembers(t *testing.T) {
	parts := []string{"db@main.service"}
	f := newFakeSystemd(t, map[string]*fakeUnit{
		"db.service": {
			kind: "oneshot", remain: true, active: "active",
			related: map[string][]string{"Wants": parts, "ConsistsOf": parts},
		},
		"db@main.service": {active: "active"},
	})
	r := newSystemdRig(t, f)
	a := map[string]string{"Unit": "db"}
	set := func(name, state string) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.units[name].active = state
	}
	r.WantState("SystemdUnit", a, agenttest.Online)

	g := &v1.Group{Name: "web", Resources: []*v1.Resource{{Name: "db", Type: "SystemdUnit", Attributes: a}}}
	p, err := r.Host.Protect(g, nil)
	if err != nil || !slices.Contains(p.OtherCgroups, agenttest.Must(host.CgroupDir("/system.slice/db@main.service"))) {
		t.Errorf("UNSAFE: guard would not stop the server: %v, %v", p, err)
	}

	set("db@main.service", "failed")
	r.WantState("SystemdUnit", a, agenttest.Offline)

	set("db.service", "inactive")
	set("db@main.service", "active")
	r.WantState("SystemdUnit", a, agenttest.Online)
	r.Do("SystemdUnit", agent.Offline, a)
	r.WantState("SystemdUnit", a, agenttest.Offline)

	f.mu.Lock()
	f.units["db@main.service"].restart = "always"
	f.mu.Unlock()
	r.WantErr(agent.Call{Type: "SystemdUnit", Entry: agent.Online, Attributes: a}, "db@main.service has Restart=always")
}

func TestFailedTargetNamesItsMember(t *testing.T) {
	r := newSystemdRig(t, newFakeSystemd(t, map[string]*fakeUnit{
		"app.target":  {start: "dependency", related: map[string][]string{"Requires": {"web.service"}}},
		"web.service": {related: map[string][]string{"Requires": {"db.service"}}},
		"db.service":  {active: "failed", result: "exit-code"},
	}))
	call := agent.Call{Type: "SystemdUnit", Entry: agent.Online, Attributes: map[string]string{"Unit": "app.target"}}
	r.WantErr(call, "since db.service has failed: exit-code")
}

func TestMountUnitName(t *testing.T) {
	for point, want := range map[string]string{
		"/srv/db/":        "srv-db.mount",
		"/srv/my-db/a b":  `srv-my\x2ddb-a\x20b.mount`,
		"/.hidden/.inner": `\x2ehidden-.inner.mount`,
	} {
		if got := mountUnitName(point); got != want {
			t.Errorf("%s is %s, not %s", point, got, want)
		}
	}
}
