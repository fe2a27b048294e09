package systemd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func TestDrillOfUnits(t *testing.T) {
	none := filepath.Join(t.TempDir(), "none")
	h := newSystemdRig(t, newFakeSystemd(t, map[string]*fakeUnit{
		"web.service": {program: agenttest.Script(t)}, "own.service": {restart: "always"},
		"bare.service": {program: none}, "lone.timer": {related: map[string][]string{"Triggers": {"none.service"}}},
		"kept.service": {more: map[string]any{"RefuseManualStop": true}},
		"idle.service": {more: map[string]any{"StopWhenUnneeded": true}},
		"off.service":  {load: "masked"},
		"off.target":   {related: map[string][]string{"Wants": {"off.service", "none.service"}}},
		"some.target":  {related: map[string][]string{"Wants": {"off.service", "web.service"}}},
	})).Host
	type attributes = map[string]string
	agenttest.WantDrills(t, h, map[string]agenttest.DrillCase{
		"a unit that nothing needs": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "idle"},
			Bad: "has StopWhenUnneeded=yes"},
		"a target that starts nothing": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "off.target"},
			Bad: "off.target would start nothing: off.service is masked"},
		"a target that starts something": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "some.target"}},
		"a unit":                         {Kind: "SystemdUnit", Attributes: attributes{"Unit": "web"}, Bad: ""},
		"no unit": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "none"},
			Bad: "there is no unit none.service"},
		"a unit that restarts": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "own"}, Bad: "has Restart=always"},
		"a unit that can't be stopped": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "kept"},
			Bad: "has RefuseManualStop=yes"},
		"a timer without its service": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "lone.timer"},
			Bad: "there is no unit none.service"},
		"no ExecStart": {Kind: "SystemdUnit", Attributes: attributes{"Unit": "bare"},
			Bad: "ExecStart: there is no " + none},
	})
}

type fakeCommand struct {
	Path        string
	Argv, Flags []string
}

// execs are lines of a unit file as systemd tells them.
func execs(lines ...string) (all []fakeCommand) {
	for _, line := range lines {
		line, optional := strings.CutPrefix(line, "-")
		argv := strings.Fields(line)
		c := fakeCommand{Path: argv[0], Argv: argv}
		if optional {
			c.Flags = []string{"ignore-failure"}
		}
		all = append(all, c)
	}
	return all
}

type fakeCondition struct {
	Setting           string
	Triggers, Negated bool
	Parameter         string
	State             int32
}

// conditions are lines of a unit file as systemd tells them.
func conditions(lines ...string) map[string]any {
	var all []fakeCondition
	for _, line := range lines {
		setting, value, _ := strings.Cut(line, "=")
		value, triggers := strings.CutPrefix(value, "|")
		value, negated := strings.CutPrefix(value, "!")
		all = append(all, fakeCondition{setting, triggers, negated, value, 0})
	}
	if strings.HasPrefix(lines[0], "Assert") {
		return map[string]any{"Asserts": all}
	}
	return map[string]any{"Conditions": all}
}

func TestDrillKnowsWhatKeepsAUnitFromStarting(t *testing.T) {
	lost := filepath.Join(t.TempDir(), "lost")
	if err := os.WriteFile(lost, []byte("#!/usr/bin/env no-python\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	type set = map[string]any
	type pair struct{ Name, Path string }
	type envFile struct {
		Path     string
		Optional bool
	}
	with := func(setting string, value any) *fakeUnit { return &fakeUnit{own: set{setting: value}} }
	after := func(first, program string) *fakeUnit {
		return &fakeUnit{program: program, own: set{"ExecStartPreEx": execs(first)}}
	}
	names := func(setting, name string) *fakeUnit {
		return &fakeUnit{related: map[string][]string{setting: {name}, "After": {name}}}
	}
	when := func(lines ...string) *fakeUnit { return &fakeUnit{more: conditions(lines...)} }
	units := map[string]*fakeUnit{
		"masked.service": {load: "masked"}, "idle.service": {}, "system.slice": {active: "active"},
		"stranger.service": with("User", "no-user"),
		"between.service":  names("Requires", "stranger.service"),
		"skipped.service":  {program: "/no/server", more: conditions("ConditionPathExists=/no/file")},
		"opt.mount":        with("Where", "/no/opt"),
	}
	// The group mounts /no/db first.
	cases := map[string]struct {
		unit *fakeUnit
		bad  string
	}{
		"pre":           {with("ExecStartPreEx", execs("/no/pre")), "ExecStartPre: there is no /no/pre"},
		"post":          {with("ExecStartPostEx", execs("/no/post")), "ExecStartPost: there is no /no/post"},
		"test":          {with("ExecConditionEx", execs("/no/test")), "ExecCondition: there is no /no/test"},
		"optional":      {with("ExecStartPreEx", execs("-/no/pre")), ""},
		"by-name":       {&fakeUnit{program: "no-server"}, `no "no-server" in the PATH`},
		"env":           {&fakeUnit{program: lost}, `no "no-python" in the PATH`},
		"script":        {&fakeUnit{program: "/bin/sh /no/script"}, "there is no script /no/script"},
		"made":          {after("/bin/cp -r /etc/x /no", "/no/server"), ""},
		"not-made":      {after("/bin/mkdir /run/x", "/no/server"), "there is no /no/server"},
		"packaged":      {after("/bin/cp /a /b", "/usr/sbin/no-server"), "there is no /usr/sbin/no-server"},
		"group":         {with("Group", "no-group"), "Group: group no-group does not exist"},
		"groups":        {with("SupplementaryGroups", []string{"root", "no-group"}), "group no-group does not"},
		"nobody":        {with("User", "65534"), ""},
		"number":        {with("User", "1"), ""},
		"nameless":      {with("User", "54321"), "user 54321 does not exist"},
		"dynamic":       {&fakeUnit{own: set{"DynamicUser": true, "User": "no-user", "Group": "no-group"}}, ""},
		"requires":      {names("Requires", "none.service"), "Requires: there is no unit none.service"},
		"bound":         {names("BindsTo", "masked.service"), "BindsTo: masked.service is masked"},
		"requisite":     {names("Requisite", "idle.service"), "Requisite: idle.service is not active"},
		"wants":         {names("Wants", "none.service"), ""},
		"slice":         {names("Requires", "system.slice"), ""},
		"own-mount":     {names("Requires", "no-db.mount"), ""},
		"all.target":    {names("Requires", "between.service"), "stranger.service: User: user no-user"},
		"skips":         {names("Requires", "skipped.service"), ""},
		"bound-to-skip": {names("BindsTo", "skipped.service"), "skipped.service: ConditionPathExists=/no/file"},
		"condition":     {when("ConditionPathExists=/no/file"), "ConditionPathExists=/no/file is not met"},
		"negated":       {when("ConditionPathExists=!/no/file"), ""},
		"assert":        {when("AssertHost=no-host"), "AssertHost=no-host is not met"},
		"either":        {when("ConditionPathExists=|/no/file", "ConditionPathExists=|/etc"), ""},
		"neither":       {when("ConditionPathExists=|/no/a", "ConditionPathExists=|/no/b"), "/no/b is not met"},
		"on-mount":      {when("AssertPathIsMountPoint=/no/db"), ""},
		"variables":     {with("EnvironmentFiles", []envFile{{"/var/lib/no/env", false}}), "no /var/lib/no/env"},
		"directory":     {with("WorkingDirectory", "/var/lib/no"), "WorkingDirectory: there is no /var/lib/no"},
		"home":          {with("WorkingDirectory", "~"), ""},
		"homeless":      {&fakeUnit{own: set{"WorkingDirectory": "~", "User": "nobody"}}, "there is no /nonexistent"},
		"root":          {with("RootDirectory", "/no/root"), "RootDirectory: there is no /no/root"},
		"credential":    {with("LoadCredential", []pair{{"key", "/no/key"}}), "LoadCredential: there is no /no/key"},
		"writable":      {with("ReadWritePaths", []string{"-/no/a", "/no/db/b", "/no/c"}), "there is no /no/c"},
		"state":         {&fakeUnit{own: set{"WorkingDirectory": "/var/lib/no", "StateDirectory": []string{"no"}}}, ""},
		"mounted":       {&fakeUnit{program: "/no/opt/server", related: names("Requires", "opt.mount").related}, ""},
	}
	for name, c := range cases {
		units[unitName(name)] = c.unit
	}
	h := newSystemdRig(t, newFakeSystemd(t, units)).Host
	pending := []agent.Pending{{Name: "files", Type: "Mount", Attributes: map[string]string{"MountPoint": "/no/db"}}}
	for name, c := range cases {
		r := h.CarryOut(t.Context(), agent.Call{
			Group: "g", Resource: "r", Type: "SystemdUnit", Entry: agent.Action, Name: agent.DrillAction,
			Attributes: map[string]string{"Unit": name}, Pending: pending, Timeout: time.Minute,
		})
		switch {
		case !strings.Contains(r.Err, c.bad), c.bad == "" && r.Err != "", strings.Contains(r.Err, ";"):
			t.Errorf("%s: %q, want %q; it said\n%s", name, r.Err, c.bad, r.Output)
		case c.bad != "" && strings.Contains(r.Output, c.bad):
			t.Errorf("%s: the reason is given twice:\n%s", name, r.Output)
		case !strings.Contains(r.Output, "not checked: "):
			t.Errorf("%s: it does not say what it has left out:\n%s", name, r.Output)
		}
	}
}
