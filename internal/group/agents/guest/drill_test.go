package guest

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func TestDrillInsideOfAContainer(t *testing.T) {
	root := t.TempDir()
	for name, mode := range map[string]os.FileMode{"server": 0o755, "text": 0o644} {
		if err := os.WriteFile(filepath.Join(root, name), nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	// The host has /bin/sh, and the root does not.
	for link, target := range map[string]string{
		"current": "/server", "dangling": "/bin/sh", "to-text": "text", "loop": "loop", "app": "/opt/v2",
	} {
		if err := os.Symlink(target, filepath.Join(root, link)); err != nil {
			t.Fatal(err)
		}
	}
	box := agent.Pending{Name: "box", Type: containerType, Attributes: map[string]string{
		"RootFS": root, "Command": "/server", "Mounts": t.TempDir() + ":/opt",
	}}
	for program, want := range map[string]string{
		"/server": "", "/text": "is not executable", "/none": "there is no", "/": "is not executable",
		"/current": "", "/dangling": "there is no", "/to-text": "is not executable", "/loop": "can't be reached",
		"/opt/server": "", "/app/server": "",
	} {
		d := &host.Findings{Pending: []agent.Pending{box}}
		drillInside(box, map[string]string{"PathName": program}, d)
		if got := strings.Join(d.Bad, "; "); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q", program, got)
		}
	}
}

func TestDrillIdentifiesDisks(t *testing.T) {
	dir := t.TempDir()
	first, second := dir+"/first", dir+"/second"
	if err := errors.Join(os.WriteFile(first, nil, 0o600), os.WriteFile(second, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	disks := func(own string, pending ...agent.Pending) map[string]string {
		d := &host.Findings{Pending: pending}
		drillDisks(t.Context(), map[string]string{"OwnDisks": own}, []string{first, second, dir + "/none"}, d)
		return d.Disks
	}
	if got := disks("false"); len(got) != 2 || got[first] == got[second] {
		t.Errorf("two files: %v", got)
	}
	if got := disks("true"); len(got) > 0 {
		t.Errorf("with OwnDisks: %v", got)
	}
	mount := agent.Pending{Name: "images", Type: "Mount", Attributes: map[string]string{"MountPoint": dir}}
	if got := disks("false", mount); len(got) > 0 {
		t.Errorf("a mount will cover them: %v", got)
	}
	bind := agent.Pending{Name: "bind", Type: "Mount", Attributes: map[string]string{
		"MountPoint": "/srv/images", "BlockDevice": dir, "FSType": "bind",
	}}
	d := &host.Findings{Pending: []agent.Pending{bind}}
	if drillDisks(t.Context(), nil, []string{"/srv/images/first"},
		d); d.Disks["/srv/images/first"] != disks("")[first] {
		t.Errorf("a bind mount hides this node's own file: %v", d.Disks)
	}
}

func TestDrillIdentifiesWhatAContainerWrites(t *testing.T) {
	data, settings := t.TempDir(), t.TempDir()
	d := &host.Findings{Host: newRig(t, "sessions").Host}
	mounts := data + ":/data " + settings + ":/config:ro /run:/host"
	a := map[string]string{"RootFS": t.TempDir(), "Command": "/x", "Mounts": mounts}
	if drillContainer(t.Context(), a, d); len(d.Disks) != 2 || d.Disks[data] == "" || d.Disks[a["RootFS"]] == "" {
		t.Errorf("%v", d.Disks)
	}
	a["ReadOnly"] = "true"
	if drillContainer(t.Context(), a, d); len(d.Disks) != 1 {
		t.Errorf("with a read-only root: %v", d.Disks)
	}
}

// runsOnN1 is a cluster in which the guest vm runs on n1.
type runsOnN1 struct {
	host.Cluster
	disks map[string]string
}

func (c runsOnN1) Read(_ context.Context, read func(*statepb.State)) error {
	vm := &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE, Disks: c.disks}
	nodes := map[string]*statepb.GroupOnNode{"n1": {Resources: map[string]*v1.ResourceStatus{"vm": vm}}}
	read(&statepb.State{GroupStatus: map[string]*statepb.GroupStatus{"g": {Nodes: nodes}}})
	return nil
}

func TestDrillFindsBackingFiles(t *testing.T) {
	dir := t.TempDir()
	script := "qemu-img create base 1M; qemu-img create -f qcow2 -F raw -b $PWD/base middle; " +
		"qemu-img create -f qcow2 -F qcow2 -b middle top"
	if out, err := exec.Command("sh", "-ec", "cd "+dir+"; "+script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	drill := func(node string, cluster host.Cluster, image string) map[string]string {
		h := &host.Host{}
		h.Node, h.Cluster = node, cluster
		d := &host.Findings{Host: h, Key: host.Key{Group: "g", Resource: "vm"}, Disks: map[string]string{}}
		drillBackingFiles(t.Context(), nil, []string{image}, d)
		return d.Disks
	}
	active := drill("n1", nil, dir+"/top")
	if active[state.BackingKey] != dir+"/base\n"+dir+"/middle" {
		t.Errorf("the active node finds %v", active)
	}
	if err := os.Remove(dir + "/base"); err != nil {
		t.Fatal(err)
	}
	standby := drill("n2", runsOnN1{disks: active}, dir+"/not-mounted")
	if standby[state.BackingKey] != dir+"/middle" {
		t.Errorf("a standby without the base finds %v", standby)
	}
}

func TestDrillComparesUUIDs(t *testing.T) {
	h := &host.Host{}
	h.Node, h.Cluster = "n2", runsOnN1{disks: map[string]string{state.HardwareKey: "first"}}
	for uuid, refused := range map[string]bool{"first": false, "second": true} {
		d := &host.Findings{Host: h, Key: host.Key{Group: "g", Resource: "vm"}, Disks: map[string]string{}}
		drillUUID(t.Context(), uuid, d)
		if why := d.Disks[state.ArrivalKey]; (why != "") != refused {
			t.Errorf("%s: %q", uuid, why)
		}
	}
}

// members is a cluster in which n2 and n4 run.
type members struct{ host.Cluster }

func (members) Read(_ context.Context, read func(*statepb.State)) error {
	running := &statepb.NodeStatus{Phase: statepb.NodePhase_NODE_PHASE_RUNNING}
	read(&statepb.State{NodeStatus: map[string]*statepb.NodeStatus{"n2": running, "n4": running}})
	return nil
}

func TestDrillReachesTheOtherMembers(t *testing.T) {
	r := agenttest.NewRig(t, "sessions", families...)
	r.Host.Cluster = members{}
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	unready := func(transport string, others ...string) string {
		f := &host.Findings{Host: r.Host, Key: host.Key{Group: "g", Resource: "r"}, Nodes: others}
		uri := transport + "://" + port.Addr().String() + "/system"
		drillTargets(t.Context(), map[string]string{"MigrateURI": uri}, nil, f)
		return f.Unready
	}
	if why := unready("qemu+tls", "n2"); why != "" {
		t.Errorf("the port is open: %s", why)
	}
	port.Close()
	for _, transport := range []string{"qemu+tls", "qemu+ssh"} {
		why := unready(transport, "n2", "n4")
		if !strings.Contains(why, "it can't migrate to n2: ") || !strings.Contains(why, "it can't migrate to n4: ") {
			t.Errorf("%s, the port is closed: %q", transport, why)
		}
		if why := unready(transport, "n3"); why != "" {
			t.Errorf("%s, the node is away: %s", transport, why)
		}
	}
}

func TestDrillWantsRoom(t *testing.T) {
	for bytes, lacks := range map[uint64]int{1: 0, 1 << 60: 1} {
		d := &host.Findings{}
		if d.Room("Image", t.TempDir(), bytes); len(d.Bad) != lacks {
			t.Errorf("%d bytes: %v", bytes, d.Bad)
		}
	}
}
