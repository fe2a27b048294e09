package agents

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// drilled has a type look with attributes; what it answers.
func drilled(t *testing.T, h *Host, kind string, attributes map[string]string) agent.Result {
	t.Helper()
	k := kindOf(kind)
	for _, a := range k.typ.GetAttributes() {
		if _, set := attributes[a.GetName()]; !set {
			attributes[a.GetName()] = a.GetDefault()
		}
	}
	return k.run(t.Context(), h, agent.Call{Group: "g", Resource: "r", Type: kind, Entry: agent.Action,
		Name: agent.DrillAction, Attributes: attributes, Timeout: time.Minute})
}

func TestDrills(t *testing.T) {
	dir := t.TempDir()
	program, text := filepath.Join(dir, "program"), filepath.Join(dir, "text")
	for name, mode := range map[string]os.FileMode{program: 0o755, text: 0o644} {
		if err := os.WriteFile(name, []byte("#!/bin/sh\n"), mode); err != nil {
			t.Fatal(err)
		}
	}
	none := filepath.Join(dir, "none")
	h := newSystemdRig(t, newFakeSystemd(t, map[string]*fakeUnit{
		"web.service": {program: program}, "own.service": {restart: "always"}, "bare.service": {program: none},
	})).h
	h.SetSignals(map[string]Signal{"disks": {Value: 7}})
	h.cards.take(key{"g", "nics"}, &cardSet{active: "eth1"})
	h.cards.take(key{"net", "nics"}, &cardSet{})
	type attributes = map[string]string
	for name, c := range map[string]struct {
		kind       string
		attributes attributes
		bad        string // empty: it passes
	}{
		"process":              {"Process", attributes{"PathName": program, "WorkDir": dir, "User": "root"}, ""},
		"no program":           {"Process", attributes{"PathName": none}, "PathName: there is no " + none},
		"a text":               {"Process", attributes{"PathName": text}, "PathName: " + text + " is not executable"},
		"no user":              {"Process", attributes{"PathName": program, "User": "nobody-of-that-name"}, "user nobody-of-that-name does not exist"},
		"no place for its pid": {"Process", attributes{"PathName": program, "PidFile": none + "/pid"}, "PidFile: there is no directory " + none},
		"two faults":           {"Process", attributes{"PathName": none, "WorkDir": none}, "PathName: there is no " + none + "; WorkDir: there is no directory " + none},
		"application":          {"Application", attributes{"StartProgram": program + " start", "StopProgram": program + " stop"}, ""},
		"no stop":              {"Application", attributes{"StartProgram": program + " start", "StopProgram": none + " stop"}, "StopProgram: there is no " + none},
		"service":              {"PackageService", attributes{"Command": program}, ""},
		"no service":           {"PackageService", attributes{"Command": none}, "Command: there is no " + none},
		"script":               {"PackageScript", attributes{"Script": dir}, "Script: " + dir + " is a directory"},
		"file":                 {"FileOnOff", attributes{"PathName": none}, ""},
		"no directory":         {"FileOnOff", attributes{"PathName": none + "/x"}, "PathName: there is no directory " + none},
		"tmpfs":                {"Mount", attributes{"MountPoint": dir, "BlockDevice": "tmpfs", "FSType": "tmpfs"}, ""},
		"no mount point":       {"Mount", attributes{"MountPoint": none, "BlockDevice": "tmpfs", "FSType": "tmpfs"}, "MountPoint: there is no directory " + none},
		"one that is made":     {"Mount", attributes{"MountPoint": none, "BlockDevice": "tmpfs", "FSType": "tmpfs", "CreateMountPoint": "true"}, ""},
		"no device":            {"Mount", attributes{"MountPoint": dir, "BlockDevice": "UUID=0", "FSType": "tmpfs"}, "BlockDevice: there is no /dev/disk/by-uuid/0"},
		"a file for a device":  {"Mount", attributes{"MountPoint": dir, "BlockDevice": text, "FSType": "tmpfs"}, "BlockDevice: " + text + " is no block device"},
		"occupied":             {"Mount", attributes{"MountPoint": "/proc", "BlockDevice": "tmpfs", "FSType": "tmpfs"}, "is mounted there"},
		"unknown type":         {"Mount", attributes{"MountPoint": dir, "BlockDevice": "x", "FSType": "nosuchfs"}, "FSType: nothing is known of nosuchfs"},
		"no card":              {"IP", attributes{"Address": "192.0.2.9/24", "Device": "nosuchcard"}, "Device: there is no network card nosuchcard"},
		"own address":          {"IP", attributes{"Address": "127.0.0.1/8", "Device": "lo"}, "Address: 127.0.0.1 is on this node already"},
		"a unit":               {"SystemdUnit", attributes{"Unit": "web"}, ""},
		"no unit":              {"SystemdUnit", attributes{"Unit": "none"}, "there is no unit none.service"},
		"a unit that restarts": {"SystemdUnit", attributes{"Unit": "own"}, "has Restart=always"},
		"no ExecStart":         {"SystemdUnit", attributes{"Unit": "bare"}, "ExecStart: there is no " + none},
		"a card of several":    {"IPMultiNIC", attributes{"Address": "127.99.0.1/8", "MultiNIC": "nics"}, ""},
		"no card works":        {"IPMultiNIC", attributes{"Address": "127.99.0.1/8", "MultiNIC": "nics", "MultiNICGroup": "net"}, "no card of nics works"},
		"unknown cards":        {"IPMultiNIC", attributes{"Address": "127.99.0.1/8", "MultiNIC": "cards"}, "the cards of cards have not been looked at"},
		"a signal":             {"GenericResource", attributes{"Signal": "disks"}, ""},
		"no signal":            {"GenericResource", attributes{"Signal": "none"}, ""},
		"a state":              {"Phantom", attributes{}, ""},
		"no volumes":           {"VolumeDaemon", attributes{}, "this node has no volumes"},
		"an address":           {"IP", attributes{"Address": "127.99.0.1/8", "Device": "lo"}, ""},
	} {
		r := drilled(t, h, c.kind, c.attributes)
		if c.bad == "" && (r.Err != "" || r.Output == "") || c.bad != "" && !strings.Contains(r.Err, c.bad) {
			t.Errorf("%s: %q, want %q; it said\n%s", name, r.Err, c.bad, r.Output)
		}
	}
	if _, err := os.Stat(none); err == nil {
		t.Error("a drill has made something")
	}
}

// Every bundled type that is brought online has a drill and says that it knows the action.
func TestDrillLooksWithTheEyesOfTheUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir, err := os.MkdirTemp("", "drill")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	runs(t, "cp", "/bin/true", dir+"/server")
	h := newRig(t, "sessions").h
	for mode, want := range map[string]string{"700": "user nobody has no permission", "755": ""} {
		runs(t, "chmod", mode, dir)
		got := drilled(t, h, "Process", map[string]string{"PathName": dir + "/server", "User": "nobody"}).Err
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("with mode %s: %q", mode, got)
		}
	}
}

func TestDrillsAreKnown(t *testing.T) {
	known := map[string]bool{}
	for _, typ := range Types() {
		if drills[typ.GetName()] == nil && typ.GetOperations() != v1.Operations_OPERATIONS_NONE {
			t.Errorf("type %s has no drill", typ.GetName())
		}
		for _, a := range typ.GetSupportedActions() {
			if a == agent.DrillAction {
				known[typ.GetName()] = true
			}
		}
	}
	for name := range drills {
		if !known[name] {
			t.Errorf("type %s has a drill, and does not know the action", name)
		}
		delete(known, name)
	}
	if len(known) > 0 {
		t.Errorf("types that know the action and have no drill: %v", known)
	}
}

// What comes with the group's own disks is not missed on a standby. Everything else is.
func TestDrillKnowsWhatComesFirst(t *testing.T) {
	dir := t.TempDir()
	pending := []agent.Pending{
		{Name: "disks", Type: "DiskGroup"},
		{Name: "files", Type: "Mount", Attributes: map[string]string{"MountPoint": dir + "/db"}},
	}
	d := &findings{pending: pending}
	d.device("/dev/holdfast/data/none")
	d.executable("PathName", dir+"/db/bin/server")
	if len(d.bad) > 0 {
		t.Errorf("it misses %q", d.bad)
	}
	d.executable("PathName", dir+"/db2/server")
	d.user("root")
	if len(d.bad) != 1 || d.account != "root has uid 0" {
		t.Errorf("it misses %q, and has the account %q", d.bad, d.account)
	}
}

func TestDrillInsideOfAContainer(t *testing.T) {
	root := t.TempDir()
	for name, mode := range map[string]os.FileMode{"server": 0o755, "text": 0o644} {
		if err := os.WriteFile(filepath.Join(root, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	box := agent.Pending{Name: "box", Type: containerType, Attributes: map[string]string{"RootFS": root}}
	for program, want := range map[string]string{"/server": "", "/text": "is not executable", "/none": "there is no"} {
		d := &findings{pending: []agent.Pending{box}}
		drillInside("box", map[string]string{"PathName": program}, d)
		if got := strings.Join(d.bad, "; "); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q", program, got)
		}
	}
}
