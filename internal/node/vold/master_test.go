//go:build linux

package vold

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestLostOnTheWay: a group is handed over to a node that does not answer any more, and a third one takes it. Whoever had it before leaves it there.
func TestLostOnTheWay(t *testing.T) {
	_, all := nodes(t, "n1", "n2", "n3")
	n1, n2, n3 := all["n1"], all["n2"], all["n3"]
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk")}})
	n2.stopVold()
	l, err := net.Listen("tcp", addressOf("n2")+":7948")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() // until then nobody answers there
	handed := make(chan error, 1)
	go func() {
		_, err := n1.groups.SetMaster(t.Context(), connect.NewRequest(&v1.SetMasterRequest{Group: "data", Node: "n2"}))
		handed <- err
	}()
	n3.until("the group was given back", func() bool {
		return do(n3, n3.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}).Groups[0].Master == ""
	})
	do(n3, n3.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	if err := <-handed; err == nil || !strings.Contains(err.Error(), "could not import") {
		t.Errorf("it was handed over: %v", err)
	}
	if m := do(n3, n3.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}).Groups[0].Master; m != "n3" {
		t.Errorf("%s has taken the group away from n3", m)
	}
}

// TestMasterRestarts: its disk groups are not taken from it while its vold is started anew, though nobody answers for them.
func TestMasterRestarts(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk")}})
	n1.stopVold()
	asked := make(chan error, 1)
	go func() {
		_, err := n2.groups.Import(t.Context(), connect.NewRequest(&v1.ImportDiskGroupRequest{Group: "data"}))
		asked <- err
	}()
	select {
	case err := <-asked:
		t.Fatalf("nobody has answered for n1, and the import has ended with %v", err)
	case <-time.After(time.Second):
	}
	n1.startVold()
	if err := <-asked; err != nil {
		t.Error(err)
	}
}

// TestNextVold has what the last one had, and says at no moment that it is not here: the cluster would take that for a loss.
func TestNextVold(t *testing.T) {
	m, all := nodes(t, "n1")
	h := all["n1"]
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(h.dir, "disk")}})
	h.stopVold()
	away := func(is bool) { m.mu.Lock(); defer m.mu.Unlock(); m.away = is; m.runs++; m.tell() }
	away(true)
	h.startVold()
	awaited := do(h, h.groups.List, &v1.ListDiskGroupsRequest{Imported: true}).Groups
	if len(awaited) != 1 || !strings.Contains(fmt.Sprint(awaited[0].Conditions), "has not heard of its cluster") {
		t.Errorf("imported: %v", awaited)
	}
	refuses(h, "has not heard of its cluster", h.volumes.Show, &v1.ShowVolumeRequest{Volume: "data/web"})
	away(false)
	began := time.Now()
	h.until("the group is here", func() bool {
		r, err := h.groups.List(t.Context(), connect.NewRequest(&v1.ListDiskGroupsRequest{Imported: true}))
		if err == nil && len(r.Msg.Groups) != 1 {
			t.Fatalf("imported: %v", r.Msg.Groups)
		}
		return err == nil
	})
	if took := time.Since(began); took > lookEvery {
		t.Errorf("it is back after %v", took)
	}
}

// TestLeaseReturns: what was given up when the lease ended is not imported again because devices have come. Its cluster decides where it goes.
func TestLeaseReturns(t *testing.T) {
	m, all := nodes(t, "n1")
	h := all["n1"]
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(h.dir, "disk")}})
	stopping := func(node string) { m.mu.Lock(); defer m.mu.Unlock(); m.stopping = node; m.tell() }
	imported := func() int { return len(do(h, h.groups.List, &v1.ListDiskGroupsRequest{Imported: true}).Groups) }
	stopping("n1")
	h.until("the group is given up", func() bool { return imported() == 0 })
	stopping("")
	h.files("new")
	time.Sleep(lookEvery + time.Second) // vold looks at devices meanwhile
	if imported() != 0 {
		t.Error("vold has imported it by itself")
	}
}

// TestChangeWithoutMonitor: clusterd is started anew while a group is being changed. The change is made as soon as it is back: writes may wait for it.
func TestChangeWithoutMonitor(t *testing.T) {
	m, all := nodes(t, "n1")
	h := all["n1"]
	do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(h.dir, "disk")}})
	away := func(is bool) { m.mu.Lock(); defer m.mu.Unlock(); m.away = is }
	away(true)
	time.AfterFunc(500*time.Millisecond, func() { away(false) })
	do(h, h.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 16 << 20})
	if n := do(h, h.groups.List, &v1.ListDiskGroupsRequest{Imported: true}).Groups[0].Generation; n > 50 {
		t.Errorf("it was tried without a pause: generation %d", n)
	}
}

// TestFirstMoments: a vold that has just started has not heard of its cluster yet. Commands wait for that.
func TestFirstMoments(t *testing.T) {
	m, all := nodes(t, "n1")
	n1 := all["n1"]
	disk := filepath.Join(n1.dir, "disk")
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{disk}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "old", Size: 16 << 20})
	n1.stopVold()
	away := func(is bool) (asked int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.away = is
		m.tell()
		return m.asked
	}
	before := away(true)
	n1.startVold()
	ended := make(chan error)
	go func() {
		_, err := n1.disks.Share(t.Context(), connect.NewRequest(&v1.ShareDisksRequest{Paths: []string{disk}}))
		ended <- err
	}()
	go func() {
		_, err := n1.volumes.Create(t.Context(), connect.NewRequest(&v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 16 << 20}))
		ended <- err
	}()
	go func() {
		_, err := n1.volumes.Show(t.Context(), connect.NewRequest(&v1.ShowVolumeRequest{Volume: "old"}))
		ended <- err
	}()
	n1.until("vold has looked for its cluster several times", func() bool { return away(true) > before+4 })
	away(false)
	if err := errors.Join(<-ended, <-ended, <-ended); err != nil {
		t.Error(err)
	}
}

// TestOldVolume: another node takes a group while the vold of the one that has it is dead, and its iod is not. When the
// group returns there the volume does not go on with what that iod knew: what was written elsewhere since is there.
func TestOldVolume(t *testing.T) {
	m, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{filepath.Join(n2.dir, "disk")}})
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true,
		Disks: []string{filepath.Join(n1.dir, "disk"), "n2:" + filepath.Join(n2.dir, "disk")}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 8 << 20,
		Rules: &v1.VolumeRules{Mirrors: 2}})
	n1.io("web", "write -P 1 0 8M", "flush", "read -P 1 0 8M")
	n1.stopVold()
	m.members("n2")
	do(n2, n2.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	n2.io("web", "write -P 2 0 8M", "flush")
	m.members("n1", "n2")
	n2.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	n1.startVold()
	do(n2, n2.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	do(n1, n1.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	n1.io("web", "read -P 2 0 8M")
	n1.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if v := n1.volume("web"); v.Lost+v.Healed > 0 {
		t.Errorf("blocks differ: %v", v)
	}
}

// TestOlderView: a monitor that was started anew tells what it had heard last. Nobody has left the cluster for that.
func TestOlderView(t *testing.T) {
	m, all := nodes(t, "n1", "n2")
	n1 := all["n1"]
	shows := func(want ...string) func() bool {
		return func() bool {
			return slices.Equal(do(n1, n1.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}).Nodes, want)
		}
	}
	tell := func(view *v1.ClusterView) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.view, m.answers["n1"] = view, 0
		m.runs++
		m.tell()
	}
	m.members("n1")
	n1.until("n2 has left", shows("n1"))
	old := m.view
	m.members("n1", "n2")
	n1.until("n2 is back", shows("n1", "n2"))
	now := m.view
	tell(old)
	n1.until("vold has answered to the older view", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.answers["n1"] > 0
	})
	if !shows("n1", "n2")() {
		t.Error("n2 has left, as the older view has it")
	}
	tell(now)
}
