package guest

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
	box := agent.Pending{Name: "box", Type: containerType, Attributes: map[string]string{"RootFS": root}}
	for program, want := range map[string]string{"/server": "", "/text": "is not executable", "/none": "there is no"} {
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
		drillDisks(map[string]string{"OwnDisks": own}, []string{first, second, dir + "/none"}, d)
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
}

func TestDrillIdentifiesWhatAContainerWrites(t *testing.T) {
	data, settings := t.TempDir(), t.TempDir()
	d := &host.Findings{Host: newRig(t, "sessions").Host}
	mounts := data + ":/data " + settings + ":/config:ro /run:/host"
	drillContainer(t.Context(), map[string]string{"RootFS": t.TempDir(), "Command": "/x", "Mounts": mounts}, d)
	if len(d.Disks) != 1 || d.Disks[data] == "" {
		t.Errorf("%v", d.Disks)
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
