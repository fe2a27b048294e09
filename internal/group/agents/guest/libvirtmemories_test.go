package guest

import (
	"context"
	"errors"
	"os"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

func TestDrillFollowsTheWayToATPM(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Symlink("vm/tpm", dir+"/dangling"), os.Symlink("loop", dir+"/loop")); err != nil {
		t.Fatal(err)
	}
	mount := func(point, key, value string) agent.Pending {
		attributes := map[string]string{"MountPoint": dir + point, "BlockDevice": dir + "/vm/tpm", key: value}
		return agent.Pending{Name: point, Type: "Mount", Attributes: attributes}
	}
	volume, memory := mount("/vm", "FSType", "ext4"), mount("/vm", "FSType", "tmpfs")
	bind := mount("/uuid", "FSType", "bind")
	for name, c := range map[string]struct {
		path   string
		mounts []agent.Pending
		lost   bool
	}{
		"a link into a volume":  {"/dangling", []agent.Pending{volume}, false},
		"a link to nowhere":     {"/dangling", nil, true},
		"a loop of links":       {"/loop", []agent.Pending{volume}, true},
		"a view of a volume":    {"/uuid", []agent.Pending{bind, volume}, false},
		"a view of memory":      {"/uuid", []agent.Pending{bind, memory}, true},
		"a view of its disk":    {"/uuid", []agent.Pending{bind}, true},
		"memory in a volume":    {"/vm/tpm", []agent.Pending{volume, mount("/vm/tpm", "FSType", "tmpfs")}, true},
		"the node's own device": {"/vm/tpm", []agent.Pending{mount("/vm", "OwnDevice", "true")}, true},
	} {
		f := &host.Findings{Host: &host.Host{}, Pending: c.mounts, Disks: map[string]string{}}
		drillMemories(t.Context(), nil, []virt.Memory{{What: "TPM", Path: dir + c.path}}, f)
		if why := f.Disks[state.LeftBehindKey]; (why != "") != c.lost {
			t.Errorf("%s: %q", name, why)
		}
	}
	f := &host.Findings{Pending: []agent.Pending{volume}}
	if f.Missing("this node has no %s/dangling", dir); len(f.Bad) > 0 {
		t.Errorf("the mount brings that: %v", f.Bad)
	}
}

// withMount is a cluster whose group box has a Mount of /vm, and runs on n1.
type withMount struct{ host.Cluster }

func (withMount) Read(_ context.Context, read func(*statepb.State)) error {
	online := &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE}
	read(&statepb.State{
		NodeStatus: map[string]*statepb.NodeStatus{"n2": {Phase: statepb.NodePhase_NODE_PHASE_RUNNING}},
		Groups: map[string]*v1.Group{"box": {Resources: []*v1.Resource{
			{Name: "files", Type: "Mount", Attributes: map[string]string{"MountPoint": "/vm"}},
			{Name: "box", Type: libvirtType},
		}}},
		GroupStatus: map[string]*statepb.GroupStatus{"box": {Nodes: map[string]*statepb.GroupOnNode{
			"n1": {Resources: map[string]*v1.ResourceStatus{"files": online}},
		}}},
	})
	return nil
}

func TestDrillOfAGuestOnAMount(t *testing.T) {
	h := &host.Host{}
	h.Node, h.Cluster = "n1", withMount{}
	f := &host.Findings{Host: h, Key: host.Key{Group: "box"}, Nodes: []string{"n2"}, Disks: map[string]string{}}
	drillMemories(t.Context(), nil, []virt.Memory{{What: "TPM", Path: "/vm/tpm"}}, f)
	if why := f.Disks[state.LeftBehindKey]; why != "" {
		t.Errorf("after a switch, status would say of this node: %s", why)
	}
	if drillTargets(t.Context(), map[string]string{"MigrateURI": ":wrong"}, nil, f); f.Unready != "" {
		t.Errorf("the group never migrates: %s", f.Unready)
	}
}
