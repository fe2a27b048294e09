package upgrade

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// well is a healthy cluster as n1 sees it: db runs there, on a volume with a copy on each node.
func well() Cluster {
	return Cluster{
		Status: &v1.StatusResponse{
			Source: &v1.Source{Node: "n1", Quorum: true}, Health: v1.Health_HEALTH_HEALTHY,
			Nodes: []*v1.NodeInfo{{Name: "n1", Self: true, Phase: v1.NodePhase_NODE_PHASE_RUNNING}},
			Groups: []*v1.GroupInfo{{Name: "db", Nodes: []*v1.GroupOnNodeInfo{
				{Node: "n1", State: v1.GroupState_GROUP_STATE_ONLINE},
				{Node: "n2", State: v1.GroupState_GROUP_STATE_OFFLINE},
			}}},
		},
		Shared: []*v1.ShowDiskGroupResponse{{
			Group: &v1.DiskGroupInfo{Name: "data", Imported: true},
			Disks: []*v1.DiskInfo{{Name: "a", Path: "/dev/sdb", Shared: true}, {Name: "b", Path: "n2:/dev/sdb"}},
			Volumes: []*v1.VolumeInfo{{Group: "data", Name: "db", State: v1.VolumeState_VOLUME_STATE_HEALTHY,
				Plexes: []*v1.PlexInfo{{State: "active", Disks: []string{"a"}},
					{State: "active", Disks: []string{"b"}}}}},
		}},
	}
}

func expect(t *testing.T, name string, why []string, want string) {
	t.Helper()
	if (len(why) == 0) != (want == "") || !strings.Contains(strings.Join(why, "\n"), want) {
		t.Errorf("%s: %q, want %q", name, why, want)
	}
}

func TestMayEvacuate(t *testing.T) {
	var c Cluster
	var g *v1.ShowDiskGroupResponse
	var v *v1.VolumeInfo
	var db *v1.SimulatedGroup
	const onlyCopy = "no complete copy without the disks of n1"
	for _, test := range []struct {
		name, want string
		change     func()
	}{
		{"well", "", func() {}},
		{"degraded", "the cluster is", func() { c.Status.Health = v1.Health_HEALTH_DEGRADED }},
		{"busy", "operation 7", func() { c.Status.Operations = []*v1.Operation{{Id: 7}} }},
		{"nowhere to go", "group db would stop", func() { db.After = "" }},
		{"offline anyway", "", func() { db.Before, db.After = "", "" }},
		{"copying", "not all copies", func() { v.State = v1.VolumeState_VOLUME_STATE_SYNCING }},
		{"stale elsewhere", onlyCopy, func() { v.Plexes[1].State = "stale" }},
		{"striped over both", onlyCopy, func() { v.Plexes[1].Disks = []string{"a", "b"} }},
		{"one part only here", onlyCopy, func() { v.Plexes[0].Volume = "part" }},
		{"on a disk that all reach", "", func() { v.Plexes, g.Disks[0].Shared = v.Plexes[:1], false }},
		{"only on the other master", "", func() { v.Plexes, g.Group.Imported = v.Plexes[:1], false }},
		{"served to the other master", onlyCopy, func() {
			v.Plexes, g.Group.Imported, g.Disks[0].Path = v.Plexes[:1], false, "n1:/dev/sdb"
		}},
	} {
		c, db = well(), &v1.SimulatedGroup{Group: "db", Before: "n1", After: "n2"}
		g, v = c.Shared[0], c.Shared[0].Volumes[0]
		test.change()
		expect(t, test.name, c.MayEvacuate(&v1.SimulateResponse{Groups: []*v1.SimulatedGroup{db}}), test.want)
	}
}

func TestMayDetach(t *testing.T) {
	c := well()
	expect(t, "shared", c.MayDetach(2), "shared disk group data")
	c.Shared = nil
	expect(t, "first release", c.MayDetach(1), "may stop services")
	expect(t, "well", c.MayDetach(2), "")
}

func TestMissing(t *testing.T) {
	c := well()
	before, db := c.Note(), c.Status.Groups[0]
	step := func(name, want string, starts ...string) {
		t.Helper()
		why, start := c.Missing(before)
		expect(t, name, why, want)
		if !slices.Equal(start, starts) {
			t.Errorf("%s: starts %v", name, start)
		}
	}
	db.Nodes[0].State = v1.GroupState_GROUP_STATE_OFFLINE
	step("stopped", "db is not online", "db")
	db.HeldOffline = true
	step("taken offline by a person", "")
	db.HeldOffline, db.ActiveOn = false, []string{"n2"}
	step("starting elsewhere", "db is not online")
	db.Nodes[1].State = v1.GroupState_GROUP_STATE_ONLINE
	step("moved", "")
	c.Shared[0].Volumes[0].State = v1.VolumeState_VOLUME_STATE_SYNCING
	step("copying", "not all copies")
	c.Status.Source.Quorum = false
	step("outside", "not a member")
}

func TestRecord(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	old, installed, file := filepath.Join(dir, "old"), filepath.Join(dir, "new"), filepath.Join(dir, recordName)
	must(os.WriteFile(old, []byte("old"), 0o700))
	must(os.WriteFile(installed, []byte("new"), 0o700))
	r, err := Load(dir)
	must(err)
	if r.MayGoBack(0) == nil {
		t.Error("there is a way back before any upgrade")
	}
	r.Unfinished = well().Note()
	must(r.Keep(old, installed, "1.0", 1, 0))
	must(r.Keep(installed, installed, "2.0", 2, 2)) // a reinstallation
	must(r.MayImport("old", 1))
	if r.MayImport("new", 2) == nil {
		t.Error("a program that knows level 1 may have a group of level 2")
	}
	const golden = `{"format":1,"version":"1.0","protocol":1,"unfinished":{"online":{"db":["n1"]},"well":true}}` + "\n"
	if raw, _ := os.ReadFile(file); string(raw) != golden {
		t.Errorf("the record is %s", raw)
	}
	r, err = Load(dir)
	must(err)
	must(r.MayGoBack(1))
	if r.MayGoBack(2) == nil {
		t.Error("there is a way back after the protocol was raised")
	}
	must(r.Restore(installed))
	if raw, _ := os.ReadFile(installed); string(raw) != "old" {
		t.Errorf("%q was restored", raw)
	}
	for _, bad := range []string{"", `{"format":2}`} {
		must(os.WriteFile(file, []byte(bad), 0o600))
		if _, err := Load(dir); err == nil {
			t.Errorf("%q was loaded", bad)
		}
	}
}

func TestGuestsWithState(t *testing.T) {
	cfg := &v1.Configuration{Groups: []*v1.Group{{
		Name: "guests", SystemList: []string{"n1", "n2"},
		Resources: []*v1.Resource{
			{Name: "plain", Type: "VirtualMachine"},
			{Name: "win", Type: "VirtualMachine", Attributes: map[string]string{"StateVolume": "data/win.nvram"}},
		},
	}}}
	for node, want := range map[string][]string{"n2": {"win"}, "n3": nil} {
		if got := GuestsWithState(cfg, node); !slices.Equal(got, want) {
			t.Errorf("%s has %v, want %v", node, got, want)
		}
	}
}
