package catalog

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/agents/clusterstate"
)

func TestDrills(t *testing.T) {
	dir := t.TempDir()
	program, text := filepath.Join(dir, "program"), filepath.Join(dir, "text")
	for name, mode := range map[string]os.FileMode{program: 0o755, text: 0o644} {
		if err := os.WriteFile(name, []byte("#!/bin/sh\n"), mode); err != nil {
			t.Fatal(err)
		}
	}
	none := filepath.Join(dir, "none")
	h := newRig(t, "sessions").Host
	clusterstate.SetSignals(h, map[string]clusterstate.Signal{"disks": {Value: 7}})
	type attributes = map[string]string
	agenttest.WantDrills(t, h, map[string]agenttest.DrillCase{
		"process": {Kind: "Process",
			Attributes: attributes{"PathName": program, "WorkDir": dir, "User": "root"}, Bad: ""},
		"no program": {Kind: "Process", Attributes: attributes{"PathName": none},
			Bad: "PathName: there is no " + none},
		"a text": {Kind: "Process", Attributes: attributes{"PathName": text},
			Bad: "PathName: " + text + " is not executable"},
		"no user": {Kind: "Process", Attributes: attributes{"PathName": program,
			"User": "nobody-of-that-name"}, Bad: "user nobody-of-that-name does not exist"},
		"no place for its pid": {Kind: "Process", Attributes: attributes{"PathName": program, "PidFile": none + "/pid"},
			Bad: "PidFile: there is no directory " + none},
		"two faults": {Kind: "Process", Attributes: attributes{"PathName": none, "WorkDir": none},
			Bad: "PathName: there is no " + none + "; WorkDir: there is no directory " + none},
		"application": {Kind: "Application",
			Attributes: attributes{"StartProgram": program + " start", "StopProgram": program + " stop"}, Bad: ""},
		"no stop": {Kind: "Application", Attributes: attributes{"StartProgram": program + " start",
			"StopProgram": none + " stop"}, Bad: "StopProgram: there is no " + none},
		"service": {Kind: "PackageService", Attributes: attributes{"Command": program}, Bad: ""},
		"no service": {Kind: "PackageService", Attributes: attributes{"Command": none},
			Bad: "Command: there is no " + none},
		"script": {Kind: "PackageScript", Attributes: attributes{"Script": dir},
			Bad: "Script: " + dir + " is a directory"},
		"file": {Kind: "FileOnOff", Attributes: attributes{"PathName": none}, Bad: ""},
		"no directory": {Kind: "FileOnOff", Attributes: attributes{"PathName": none + "/x"},
			Bad: "PathName: there is no directory " + none},
		"tmpfs": {Kind: "Mount", Attributes: attributes{"MountPoint": dir, "BlockDevice": "tmpfs",
			"FSType": "tmpfs"}, Bad: ""},
		"no mount point": {Kind: "Mount", Attributes: attributes{"MountPoint": none, "BlockDevice": "tmpfs",
			"FSType": "tmpfs"}, Bad: "MountPoint: there is no directory " + none},
		"one that is made": {Kind: "Mount", Attributes: attributes{"MountPoint": none, "BlockDevice": "tmpfs",
			"FSType": "tmpfs", "CreateMountPoint": "true"}, Bad: ""},
		"no device": {Kind: "Mount", Attributes: attributes{"MountPoint": dir, "BlockDevice": "UUID=0",
			"FSType": "tmpfs"}, Bad: "BlockDevice: there is no /dev/disk/by-uuid/0"},
		"a file for a device": {Kind: "Mount", Attributes: attributes{"MountPoint": dir, "BlockDevice": text,
			"FSType": "tmpfs"}, Bad: "BlockDevice: " + text + " is not a block device"},
		"occupied": {Kind: "Mount", Attributes: attributes{"MountPoint": "/proc", "BlockDevice": "tmpfs",
			"FSType": "tmpfs"}, Bad: "is mounted there"},
		"unknown type": {Kind: "Mount", Attributes: attributes{"MountPoint": dir, "BlockDevice": "x",
			"FSType": "nosuchfs"}, Bad: "FSType: the kernel has not loaded nosuchfs"},
		"no card": {Kind: "IP", Attributes: attributes{"Address": "192.0.2.9/24", "Device": "nosuchcard"},
			Bad: "Device: there is no network card nosuchcard"},
		"own address": {Kind: "IP", Attributes: attributes{"Address": "127.0.0.1/8", "Device": "lo"},
			Bad: "Address: 127.0.0.1 is on this node already"},
		"a signal":   {Kind: "GenericResource", Attributes: attributes{"Signal": "disks"}, Bad: ""},
		"no signal":  {Kind: "GenericResource", Attributes: attributes{"Signal": "none"}, Bad: ""},
		"a state":    {Kind: "Phantom", Attributes: attributes{}, Bad: ""},
		"no volumes": {Kind: "VolumeDaemon", Attributes: attributes{}, Bad: "this node has no volumes"},
		"an address": {Kind: "IP", Attributes: attributes{"Address": "127.99.0.1/8", "Device": "lo"},
			Bad: ""},
	})
	if _, err := os.Stat(none); err == nil {
		t.Error("a drill has made something")
	}
}

func TestDrillLooksWithTheEyesOfTheUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir, err := os.MkdirTemp("", "drill")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	agenttest.Runs(t, "cp", "/bin/true", dir+"/server")
	h := newRig(t, "sessions").Host
	for mode, want := range map[string]string{"700": "user nobody has no permission", "755": ""} {
		agenttest.Runs(t, "chmod", mode, dir)
		got := agenttest.Drilled(t, h, "Process", map[string]string{"PathName": dir + "/server", "User": "nobody"}).Err
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("with mode %s: %q", mode, got)
		}
		database := map[string]string{"Program": "/bin/true", "DataDir": dir + "/data", "User": "nobody"}
		got = agenttest.Drilled(t, h, "MySQL", database).Err
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("a database with mode %s: %q", mode, got)
		}
	}
}

// Every bundled type that is brought online has a drill.
func TestDrillsAreKnown(t *testing.T) {
	for _, typ := range Types() {
		onlyMonitored := typ.GetOperations() == v1.Operations_OPERATIONS_NONE
		if !onlyMonitored && !slices.Contains(typ.GetSupportedActions(), agent.DrillAction) {
			t.Errorf("type %s has no drill", typ.GetName())
		}
	}
}

func TestDrillNeedsTheVetoProgram(t *testing.T) {
	h := newRig(t, "sessions").Host
	lacksInterpreter := t.TempDir() + "/preonline"
	if err := os.WriteFile(lacksInterpreter, []byte("#!/nowhere/python\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	programs := map[string]bool{"/bin/true": false, "/nowhere/preonline": true, lacksInterpreter: true}
	mount := agent.Pending{Name: "m", Type: "Mount", Attributes: map[string]string{"MountPoint": "/nowhere"}}
	for program, isMissing := range programs {
		r := h.CarryOut(t.Context(), agent.Call{
			Group: "g", Resource: "r", Type: "Phantom", Entry: agent.Action, Name: agent.DrillAction,
			Timeout: time.Minute, VetoProgram: program, Pending: []agent.Pending{mount},
		})
		if strings.Contains(r.Err, "would veto") != isMissing {
			t.Errorf("%s: %q", program, r.Err)
		}
	}
}
