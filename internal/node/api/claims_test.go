package api

import (
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// lone is a group on n1 with one resource of its name.
func lone(name, kind string, attributes ...string) *v1.Group {
	r := &v1.Resource{Name: name, Type: kind, Attributes: map[string]string{}}
	for i := 0; i < len(attributes); i += 2 {
		r.Attributes[attributes[i]] = attributes[i+1]
	}
	return &v1.Group{Name: name, SystemList: []string{"n1"}, Resources: []*v1.Resource{r}}
}

func TestClashes(t *testing.T) {
	guest := func(name, volumes string) *v1.Group { return lone(name, "VirtualMachine", "Volumes", volumes) }
	disks := func(name string) *v1.Group { return lone(name, "DiskGroup", "DiskGroup", "data") }
	mount := func(name string) *v1.Group {
		return lone(name, "Mount", "BlockDevice", "/dev/holdfast/data/db", "MountPoint", "/srv/db")
	}
	volume := lone("volume", "Volume", "DiskGroup", "data", "Volume", "db")
	elsewhere, watcher := disks("b"), disks("b")
	elsewhere.SystemList, watcher.Resources[0].MonitorOnly = []string{"n2"}, true
	for name, c := range map[string]struct {
		a, b    *v1.Group
		clashes int
	}{
		"two guests":             {guest("a", "data/x data/db"), guest("b", "data/db"), 1},
		"guests with their own":  {guest("a", "data/x"), guest("b", "data/db"), 0},
		"one state volume":       {guest("a", "data/db"), lone("b", "VirtualMachine", "StateVolume", "data/db"), 1},
		"a guest and a mount":    {mount("a"), guest("b", "data/db"), 1},
		"a guest and a volume":   {guest("a", "data/db"), volume, 1},
		"a mount on a volume":    {volume, mount("b"), 0},
		"two mounts":             {mount("a"), mount("b"), 1},
		"two imports":            {disks("a"), disks("b"), 1},
		"imports on other nodes": {disks("a"), elsewhere, 0},
		"one only watches":       {disks("a"), watcher, 0},
		"two spellings of a unit": {
			lone("a", "SystemdUnit", "Unit", "web"), lone("b", "SystemdUnit", "Unit", "web.service"), 1,
		},
	} {
		cfg, l := &v1.Configuration{Groups: []*v1.Group{c.a, c.b}}, &look{State: &statepb.State{}}
		if faults, notes := l.clashes(cfg); len(faults) != c.clashes || len(notes) > 0 {
			t.Errorf("%s: %v, %v", name, faults, notes)
		}
		l.Groups = map[string]*v1.Group{c.a.Name: c.a, c.b.Name: c.b}
		if faults, notes := l.clashes(cfg); len(notes) != c.clashes || len(faults) > 0 {
			t.Errorf("%s, in a cluster that has them already: %v, %v", name, faults, notes)
		}
	}
}

func TestRunningGuestKeepsItsClaim(t *testing.T) {
	before, after := lone("a", "VirtualMachine", "Volumes", "data/a"), lone("a", "VirtualMachine", "Volumes", "data/new")
	status := &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE}
	l := &look{State: &statepb.State{
		Groups: map[string]*v1.Group{"a": before},
		GroupStatus: map[string]*statepb.GroupStatus{"a": {Nodes: map[string]*statepb.GroupOnNode{
			"n1": {Resources: map[string]*v1.ResourceStatus{"a": status}},
		}}},
	}}
	cfg := &v1.Configuration{Groups: []*v1.Group{after, lone("b", "VirtualMachine", "Volumes", "data/a")}}
	if faults, _ := l.clashes(cfg); len(faults) != 1 {
		t.Errorf("in one change: %v", faults)
	}
	l.Groups["a"], status.Attributes = after, before.Resources[0].Attributes
	if faults, _ := l.clashes(cfg); len(faults) != 1 {
		t.Errorf("in a second change: %v", faults)
	}
	status.State, status.Attributes = v1.ResourceState_RESOURCE_STATE_OFFLINE, nil
	if faults, _ := l.clashes(cfg); len(faults) != 0 {
		t.Errorf("after its stop: %v", faults)
	}
}
