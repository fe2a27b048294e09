//go:build linux

package vold

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// testMonitor is a cluster monitor whose view its test decides.
type testMonitor struct {
	mu        sync.Mutex
	view      *v1.ClusterView
	records   map[string]*v1.DiskGroupRecord
	changed   chan struct{}
	authority *identity.Authority
	writes    uint64
	runs      int // times that it was started anew
	answers   map[string]int
	stopping  string // a node whose lease is over, and which hears of nothing else
	away      bool   // it does not run
	asked     int    // times that somebody has begun to watch it
	protocol  uint32
}

func (m *testMonitor) members(nodes ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := &v1.ClusterView{Epoch: m.view.GetEpoch() + 1, Cluster: m.view.GetCluster()}
	for _, n := range nodes {
		next.Members = append(next.Members, &v1.ClusterMember{Node: n, Addresses: []string{addressOf(n) + ":7946"}})
	}
	m.view = next
	m.tell()
}

func (m *testMonitor) tell() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// addressOf a node: another one in each run, so that several can go on at once.
func addressOf(node string) string {
	return fmt.Sprintf("127.%d.%d.%s", 1+os.Getpid()/250%250, 1+os.Getpid()%250, node[1:])
}

// ofNode is the monitor as one node reaches it.
type ofNode struct {
	*testMonitor
	node string
}

var errAway = connect.NewError(connect.CodeUnavailable, errors.New("no quorum"))

// in the view: others neither read nor write.
func (m ofNode) in() bool {
	return slices.ContainsFunc(m.view.Members, func(x *v1.ClusterMember) bool { return x.Node == m.node })
}

func (m ofNode) Watch(ctx context.Context, _ *connect.Request[v1.WatchViewsRequest], out *connect.ServerStream[v1.ClusterView]) error {
	m.mu.Lock()
	m.asked++
	run := m.runs
	m.mu.Unlock()
	for {
		m.mu.Lock()
		if m.runs != run || m.away {
			m.mu.Unlock()
			return errAway
		}
		view, changed, in := &v1.ClusterView{Epoch: m.view.Epoch, Cluster: m.view.Cluster, Node: m.node,
			Members: m.view.Members, Lease: true, Records: m.writes, Protocol: max(m.protocol, 2)}, m.changed, m.in()
		if view.Stopping = m.node == m.stopping; view.Stopping {
			view.Lease, in = false, true
		}
		m.mu.Unlock()
		if in { // whoever was evicted does not hear of it
			if err := out.Send(view); err != nil {
				return err
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (m ofNode) Records(context.Context, *connect.Request[v1.ListRecordsRequest]) (*connect.Response[v1.ListRecordsResponse], error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return connect.NewResponse(&v1.ListRecordsResponse{Records: slices.Collect(maps.Values(m.records))}), nil
}

func (m ofNode) Answer(context.Context, *connect.Request[v1.AnswerViewRequest]) (*connect.Response[v1.AnswerViewResponse], error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.answers[m.node]++
	return connect.NewResponse(&v1.AnswerViewResponse{}), nil
}

func (m ofNode) WriteRecord(_ context.Context, q *connect.Request[v1.WriteRecordRequest]) (*connect.Response[v1.WriteRecordResponse], error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.records[q.Msg.Group]
	if !m.in() || m.away {
		return nil, errAway
	}
	if old.GetVersion() != q.Msg.Version {
		return nil, connect.NewError(connect.CodeAborted, errors.New("stale"))
	}
	if q.Msg.Delete {
		delete(m.records, q.Msg.Group)
		return connect.NewResponse(&v1.WriteRecordResponse{}), nil
	}
	next := &v1.DiskGroupRecord{Group: q.Msg.Group, Version: q.Msg.Version + 1, Pages: map[int64][]byte{}}
	maps.Copy(next.Pages, old.GetPages())
	maps.Copy(next.Pages, q.Msg.Pages)
	m.records[q.Msg.Group] = next
	m.writes++
	m.tell()
	return connect.NewResponse(&v1.WriteRecordResponse{}), nil
}

// nodes of one cluster, each with its own vold, iod and disk.
func nodes(t testing.TB, names ...string) (*testMonitor, map[string]*host) {
	t.Helper()
	spec := identity.Spec{Configuration: &v1.Configuration{Cluster: &v1.Cluster{Name: "test"}}}
	for _, n := range names {
		spec.Configuration.Nodes = append(spec.Configuration.Nodes, &v1.Node{Name: n, Links: []*v1.Link{{Name: "a", Address: addressOf(n)}}})
	}
	plan, err := identity.Init(spec)
	if err != nil {
		t.Fatal(err)
	}
	m := &testMonitor{view: &v1.ClusterView{Cluster: plan.Configuration.Cluster.Uuid}, records: map[string]*v1.DiskGroupRecord{}, changed: make(chan struct{}), authority: plan.Authority, answers: map[string]int{}}
	m.members(names...)
	all := map[string]*host{}
	for _, n := range names {
		dir := t.TempDir()
		run := filepath.Join(dir, "run")
		if err := errors.Join(plan.WriteNodeDir(n, filepath.Join(dir, "state")), os.Mkdir(run, 0o700)); err != nil {
			t.Fatal(err)
		}
		lease(t, dir, math.MaxInt64)
		l, err := net.Listen("unix", filepath.Join(run, monitorSocket))
		if err != nil {
			t.Fatal(err)
		}
		mux := http.NewServeMux()
		mux.Handle(v1.NewMonitorServiceHandler(ofNode{m, n}))
		srv := &http.Server{Handler: mux}
		go func() { _ = srv.Serve(l) }()
		t.Cleanup(func() { _ = srv.Close() })
		all[n] = newHostIn(t, dir)
		all[n].files("disk")
	}
	return m, all
}

// lease of a node, as guard says how long it lasts.
func lease(t testing.TB, dir string, until uint64) {
	t.Helper()
	page := make([]byte, guardclient.LeaseSize)
	copy(page, guardclient.LeaseMagic)
	binary.LittleEndian.PutUint64(page[guardclient.LeaseOffset:], until)
	f, err := os.OpenFile(filepath.Join(dir, "run", guardclient.LeaseName), os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = f.WriteAt(page, 0) // others have it in memory
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// nbd runs a client of the field on a volume.
func (h *host) nbd(volume string, commands ...string) error {
	return h.client("nbd/"+volume, commands...)
}

func (h *host) client(socket string, commands ...string) error {
	args := []string{"-f", "raw", "nbd+unix:///?socket=" + filepath.Join(h.dir, "run", socket)}
	if !slices.ContainsFunc(commands, func(c string) bool { return !strings.HasPrefix(c, "read") }) {
		args = append(args, "-r")
	}
	for _, c := range commands {
		args = append(args, "-c", c)
	}
	out, err := exec.Command("qemu-io", args...).CombinedOutput()
	if err == nil && (bytes.Contains(out, []byte("rror")) || bytes.Contains(out, []byte("fail"))) {
		err = errors.New("it failed")
	}
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// TestFailover: a mirror over the disks of two nodes. The one that has it dies; the other goes on with all that was written. What was lost
// meanwhile is copied when the first is back.
func TestFailover(t *testing.T) {
	m, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	create := &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Init: true, Disks: []string{filepath.Join(n1.dir, "disk"), "n2:" + filepath.Join(n2.dir, "disk")}}
	refuses(n1, "node n2 does not share "+filepath.Join(n2.dir, "disk"), n1.groups.Create, create)
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{filepath.Join(n2.dir, "disk")}})
	do(n1, n1.groups.Create, create)
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 16 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	n1.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	free := do(n1, n1.groups.List, &v1.ListDiskGroupsRequest{}).Groups[0].Free
	// A user of the cluster has a certificate of its authority, and no business with the disks.
	user := t.TempDir() + "/user"
	if err := m.authority.WriteClient("alice", user); err != nil {
		t.Fatal(err)
	}
	papers, err := identity.LoadClient(user)
	if err != nil {
		t.Fatal(err)
	}
	if list, err := remote.List(t.Context(), []string{addressOf("n2") + ":7947"}, papers); err == nil {
		t.Errorf("a user is told of disks: %v", list)
	}
	for _, p := range n1.volume("web").Plexes {
		if len(p.Disks) != 1 {
			t.Errorf("a plex over %v", p.Disks)
		}
	}
	pattern := rand.IntN(200) + 1
	if err := n1.nbd("data/web", fmt.Sprintf("write -P %d 0 1M", pattern), "flush"); err != nil {
		t.Fatal(err)
	}

	// n1 goes with everything.
	n1.stopVold()
	_ = n1.iod.Process.Kill()
	_ = n1.iod.Wait()
	m.members("n2")
	do(n2, n2.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	n2.becomes("web", v1.VolumeState_VOLUME_STATE_DEGRADED)
	if left := do(n2, n2.groups.List, &v1.ListDiskGroupsRequest{}).Groups[0].Free; left != free/2 {
		t.Errorf("%d bytes are free on one disk of two, where %d were on both", left, free)
	}
	if err := n2.nbd("data/web", fmt.Sprintf("read -P %d 0 1M", pattern), "write -P 77 2M 1M", "flush"); err != nil {
		t.Fatal(err)
	}

	// n1 is back: its disk, and what it misses.
	n1.startIod()
	n1.startVold()
	m.members("n1", "n2")
	n2.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)

	// And the other way round, in order.
	do(n2, n2.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
	do(n1, n1.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	n1.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if err := n1.nbd("data/web", fmt.Sprintf("read -P %d 0 1M", pattern), "read -P 77 2M 1M"); err != nil {
		t.Fatal(err)
	}

	// n2 falls silent, which only has a copy: that waits until it is back.
	n2.stopVold()
	n2.pauseIod()
	defer n2.iod.Process.Signal(unix.SIGCONT)
	m.members("n1")
	n1.becomes("web", v1.VolumeState_VOLUME_STATE_DEGRADED) // though nobody has written yet
	if err := n1.nbd("data/web", "write -P 78 3M 1M", "flush"); err != nil {
		t.Fatal(err)
	}
	n1.becomes("web", v1.VolumeState_VOLUME_STATE_DEGRADED)
	before := do(n1, n1.groups.History, &v1.DiskGroupHistoryRequest{Name: "data"}).Changes
	time.Sleep(lookEvery + time.Second) // vold looks for its disk meanwhile
	for _, c := range do(n1, n1.groups.History, &v1.DiskGroupHistoryRequest{Name: "data"}).Changes[len(before):] {
		if c.Action == "disks are back" {
			t.Errorf("a copy returns without its disk: %v", c)
		}
	}
}

// TestPausedNode: the node that has the group stands still while another takes it, and then goes on as if nothing had been. None of its
// writes is acknowledged, and none reaches the group. R 11.04: the other node's copy refuses the old epoch.
func TestPausedNode(t *testing.T) {
	m, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{filepath.Join(n2.dir, "disk")}})
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk"), "n2:" + filepath.Join(n2.dir, "disk")}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 16 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	n1.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if err := n1.nbd("data/web", "write -P 1 0 1M", "flush"); err != nil {
		t.Fatal(err)
	}
	n1.pauseIod()
	defer n1.iod.Process.Signal(unix.SIGCONT)
	m.members("n2")
	do(n2, n2.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	if err := n2.nbd("data/web", "write -P 2 0 1M", "flush"); err != nil {
		t.Fatal(err)
	}
	_ = n1.iod.Process.Signal(unix.SIGCONT)
	ctx, cancel := context.WithTimeout(t.Context(), iodPatience)
	defer cancel()
	late := exec.CommandContext(ctx, "qemu-io", "-f", "raw", "nbd+unix:///?socket="+filepath.Join(n1.dir, "run/nbd/data/web"), "-c", "write -P 3 0 1M", "-c", "flush")
	if out, err := late.CombinedOutput(); err == nil && bytes.Contains(out, []byte("wrote")) {
		t.Errorf("UNSAFE: a write of the node that has lost the group was acknowledged: %s", out)
	}
	if err := n2.nbd("data/web", "read -P 2 0 1M"); err != nil {
		t.Errorf("the group has other data: %v", err)
	}
}

// TestCutOff: the node that has the group can neither write its other copy nor tell the cluster. What waits for that ends when the node is told to
// stop everything. R 11.04: the side without quorum does not go on with its own copy.
func TestCutOff(t *testing.T) {
	m, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{filepath.Join(n2.dir, "disk")}})
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk"), "n2:" + filepath.Join(n2.dir, "disk")}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 16 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	n1.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	n2.pauseIod()
	defer n2.iod.Process.Signal(unix.SIGCONT)
	m.members("n2")
	ended := make(chan error, 1)
	go func() { ended <- n1.nbd("data/web", "write -P 1 0 1M", "flush") }()
	select {
	case err := <-ended:
		t.Fatalf("a write that one copy lacks has ended, and nobody knows: %v", err)
	case <-time.After(5 * time.Second):
	}
	m.mu.Lock()
	m.stopping = "n1"
	m.tell()
	m.mu.Unlock()
	select {
	case err := <-ended:
		if err == nil {
			t.Error("UNSAFE: the write was acknowledged")
		}
	case <-time.After(iodPatience):
		t.Error("the write goes on waiting")
	}
}

// TestEveryNode uses a volume wherever it is served: through its master, while another becomes master, and when the master dies.
func TestEveryNode(t *testing.T) {
	m, all := nodes(t, "n1", "n2", "n3")
	n1, n2, n3 := all["n1"], all["n2"], all["n3"]
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{filepath.Join(n2.dir, "disk")}})
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk"), "n2:" + filepath.Join(n2.dir, "disk")}})
	// Whoever is not the master has the master do it.
	do(n3, n3.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 16 << 20, Rules: &v1.VolumeRules{Mirrors: 2}})
	n3.becomes("data/web", v1.VolumeState_VOLUME_STATE_HEALTHY)
	if a := do(n3, n3.volumes.Attach, &v1.AttachVolumeRequest{Volume: "web", Here: true}); a.Device != filepath.Join(n3.dir, "dev/data/web") {
		t.Errorf("attached as %v", a)
	}
	refuses(n1, "node n3 has volume data/web for exclusive writing", n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/web", Here: true, Shared: true})
	refuses(n3, "node n3 has volume data/web for exclusive writing: detach it", n3.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/web", Here: true, Shared: true})
	do(n1, n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/web", Here: true, Shared: true, ReadOnly: true})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(n3.client("here/data/web", "write -P 1 0 1M", "flush"))
	check(n1.client("here/data/web", "read -P 1 0 1M"))
	// What goes over the network is counted as what goes to a disk here is.
	for _, way := range []struct {
		host *host
		path string
	}{{n1, "n2:" + filepath.Join(n2.dir, "disk")}, {n3, "cluster:data/web"}} {
		state, err := dialIod(nil, filepath.Join(way.host.dir, "run", iodSocket)).state(t.Context())
		check(err)
		i := slices.IndexFunc(state.Disks, func(d *iodpb.DiskState) bool { return d.Path == way.path })
		if i < 0 || state.Disks[i].Counters.WriteBytes < 1<<20 || state.Disks[i].Counters.WriteTime == 0 || state.Disks[i].Counters.Flushes == 0 {
			t.Errorf("%s after a write of 1 MiB and a flush: %v", way.path, state.Disks)
		}
	}

	refuses(n1, "in use by nodes of the cluster", n1.volumes.Delete, &v1.DeleteVolumeRequest{Volume: "data/web"})

	// Without a lease the master answers no reads: another one may have written.
	lease(t, n1.dir, 0)
	for _, h := range []*host{n1, n3} {
		waits, cancel := context.WithTimeout(t.Context(), iodPatience/30)
		if out, err := exec.CommandContext(waits, "qemu-io", "-r", "-f", "raw", "nbd+unix:///?socket="+filepath.Join(h.dir, "run/here/data/web"), "-c", "read 0 64k").CombinedOutput(); err == nil {
			t.Errorf("a read was answered by a master without a lease: %s", out)
		}
		cancel()
	}
	lease(t, n1.dir, math.MaxInt64)
	check(n3.client("here/data/web", "read -P 1 0 1M"))

	// The master changes under a writer.
	masterIs := func(h *host, want string) {
		t.Helper()
		h.until(want+" is master", func() bool {
			return do(h, h.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}).Groups[0].Master == want
		})
	}
	writes := func(n int) chan error {
		ended := make(chan error, 1)
		var commands []string
		for i := range 60 {
			commands = append(commands, fmt.Sprintf("write -P %d %dk 64k", n+i%40, i*64))
		}
		go func() { ended <- n3.client("here/data/web", append(commands, "flush")...) }()
		return ended
	}
	written := func(n int) {
		t.Helper()
		var commands []string
		for i := range 60 {
			commands = append(commands, fmt.Sprintf("read -P %d %dk 64k", n+i%40, i*64))
		}
		check(n3.client("here/data/web", commands...))
	}
	ended := writes(100)
	do(n3, n3.groups.SetMaster, &v1.SetMasterRequest{Group: "data", Node: "n2"})
	check(<-ended)
	masterIs(n3, "n2")
	written(100)
	n2.becomes("data/web", v1.VolumeState_VOLUME_STATE_HEALTHY)

	// It dies with its disk. A node that uses the group takes it.
	do(n1, n1.volumes.Detach, &v1.DetachVolumeRequest{Volume: "data/web", Here: true})
	ended = writes(150)
	n2.stopVold()
	_ = n2.iod.Process.Kill()
	_ = n2.iod.Wait()
	m.members("n1", "n3")
	check(<-ended)
	masterIs(n1, "n3")
	written(150)

	// A user that was evicted, and does not know, writes no more.
	do(n3, n3.groups.SetMaster, &v1.SetMasterRequest{Group: "data", Node: "n1"})
	m.members("n1")
	n1.until("n3 is out", func() bool { return len(n1.volume("data/web").Users) == 0 })
	late, cancel := context.WithTimeout(t.Context(), iodPatience/10)
	defer cancel()
	if out, err := exec.CommandContext(late, "qemu-io", "-f", "raw", "nbd+unix:///?socket="+filepath.Join(n3.dir, "run/here/data/web"), "-c", "write -P 3 0 1M").CombinedOutput(); err == nil && bytes.Contains(out, []byte("wrote")) {
		t.Errorf("UNSAFE: a write of a node that was evicted was acknowledged: %s", out)
	}
	do(n1, n1.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/web", Here: true})
	check(n1.client("here/data/web", "read -P 150 0 64k"))
	m.members("n1", "n3")
	n3.until("what n3 had has ended", func() bool { _, err := os.Stat(filepath.Join(n3.dir, "run/here/data/web")); return err != nil })
	do(n1, n1.volumes.Detach, &v1.DetachVolumeRequest{Volume: "data/web", Here: true})
}

// TestAllAtOnce: nodes that begin to use a volume at the same moment, of a group that nobody has, agree on one master.
func TestAllAtOnce(t *testing.T) {
	_, all := nodes(t, "n1", "n2", "n3")
	n1 := all["n1"]
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk")}})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 16 << 20})
	for range 3 {
		do(n1, n1.groups.Deport, &v1.DeportDiskGroupRequest{Name: "data"})
		before := do(n1, n1.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}).Groups[0].Epoch
		var work sync.WaitGroup
		for name, h := range all {
			work.Go(func() {
				if _, err := h.volumes.Attach(t.Context(), connect.NewRequest(&v1.AttachVolumeRequest{Volume: "data/web", Here: true, Shared: true})); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		work.Wait()
		g := do(n1, n1.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}).Groups[0]
		if g.Epoch != before+1 || len(g.Volumes[0].Users) != 3 {
			t.Errorf("%d imports, and %d nodes use the volume", g.Epoch-before, len(g.Volumes[0].Users))
		}
		for _, h := range all {
			do(h, h.volumes.Detach, &v1.DetachVolumeRequest{Volume: "data/web", Here: true})
		}
		do(n1, n1.groups.SetMaster, &v1.SetMasterRequest{Group: "data", Node: "n1"})
	}
}

// TestDiskIsNotTakenAway from a group that another node serves. When it is out it can be prepared anew, and shared again.
func TestDiskIsNotTakenAway(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	disk := filepath.Join(n2.dir, "disk")
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{disk}})
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk"), "n2:" + disk}})
	refuses(n2, "which node n1 serves", n2.disks.Clear, &v1.ClearDiskRequest{Path: disk, Force: true})
	refuses(n2, "which node n1 serves", n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{disk}, Stop: true})
	do(n1, n1.groups.RemoveDisk, &v1.RemoveDiskRequest{Group: "data", Disk: "data02"})
	do(n2, n2.disks.Clear, &v1.ClearDiskRequest{Path: disk})
	do(n2, n2.disks.Init, &v1.InitDiskRequest{Paths: []string{disk}})
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{disk}})
	do(n1, n1.groups.AddDisk, &v1.AddDiskRequest{Group: "data", Disks: []string{"n2:" + disk}})
}

// TestDisksJoinLater: what is added to a shared group is served to the other nodes, whichever of them was asked.
func TestDisksJoinLater(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "disk")}})
	do(n1, n1.groups.AddDisk, &v1.AddDiskRequest{Group: "data", Disks: n1.files("more")})
	do(n2, n2.groups.AddDisk, &v1.AddDiskRequest{Group: "data", Disks: []string{filepath.Join(n2.dir, "disk")}})
	do(n1, n1.groups.ReplaceDisk, &v1.ReplaceDiskRequest{Group: "data", Disk: "data02", Path: n1.files("third")[0]})
	sees := func(h *host) (list []string) {
		for _, d := range do(h, h.disks.List, &v1.ListDisksRequest{}).Disks {
			if d.Group == "data" {
				list = append(list, d.Path)
			}
		}
		return list
	}
	want := []string{filepath.Join(n2.dir, "disk"), "n1:" + filepath.Join(n1.dir, "disk"), "n1:" + filepath.Join(n1.dir, "third")}
	n2.until("it sees all disks of the group", func() bool { got := sees(n2); slices.Sort(got); return slices.Equal(got, want) })
}

// TestSharedDiskIsLate: a disk that can't be read when the cluster's view is carried out is served to the others once it can.
func TestSharedDiskIsLate(t *testing.T) {
	_, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	path := filepath.Join(n2.dir, "disk")
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{path}})
	sees := func() bool {
		return slices.ContainsFunc(do(n1, n1.disks.List, &v1.ListDisksRequest{}).Disks, func(d *v1.DiskInfo) bool { return d.Path == "n2:"+path })
	}
	n1.until("it sees the disk", sees)
	n2.stopVold()
	n2.move(path, path+".away")
	n2.startVold()
	n1.until("the disk has gone", func() bool { return !sees() })
	n2.move(path+".away", path)
	n1.until("the disk is back", sees)
}

// TestOrdersOfPeers: another node may command what the nodes share, and nothing else of this one; a user's certificate opens nothing.
func TestOrdersOfPeers(t *testing.T) {
	m, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "own", Disks: []string{filepath.Join(n1.dir, "disk")}})
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: n1.files("shared")})
	as := func(papers *tls.Config) (v1.DiskServiceClient, v1.DiskGroupServiceClient) {
		client, base := &http.Client{Transport: &http.Transport{TLSClientConfig: papers, DisableKeepAlives: true}}, "https://"+addressOf("n1")+":7948"
		return v1.NewDiskServiceClient(client, base), v1.NewDiskGroupServiceClient(client, base)
	}
	id, err := identity.Papers(filepath.Join(n2.dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	disks, groups := as(id.ClientTLS())
	if _, err := groups.Show(t.Context(), connect.NewRequest(&v1.ShowDiskGroupRequest{Name: "data"})); err != nil {
		t.Fatalf("a node is told nothing of the shared group: %v", err)
	}
	refuses(n1, "does not have shared disk group", disks.Init, &v1.InitDiskRequest{Paths: []string{filepath.Join(n1.dir, "new")}, CreateSize: 1 << 30})
	refuses(n1, "does not have shared disk group", groups.Show, &v1.ShowDiskGroupRequest{Name: "own"})
	refuses(n1, "does not have shared disk group", groups.Destroy, &v1.DestroyDiskGroupRequest{Name: "own"})
	refuses(n1, "prepared on its own node", groups.AddDisk,
		&v1.AddDiskRequest{Group: "data", Init: true, Disks: []string{filepath.Join(n1.dir, "new")}})
	do(n1, n1.groups.Deport, &v1.DeportDiskGroupRequest{Name: "own"})
	refuses(n1, "own", groups.Import, &v1.ImportDiskGroupRequest{Group: "own"})
	refuses(n1, "not the cluster's", groups.Import, &v1.ImportDiskGroupRequest{Group: "own", Shared: true})

	user := t.TempDir() + "/user"
	if err := m.authority.WriteClient("alice", user); err != nil {
		t.Fatal(err)
	}
	papers, err := identity.LoadClient(user)
	if err != nil {
		t.Fatal(err)
	}
	_, groups = as(papers)
	if _, err := groups.Show(t.Context(), connect.NewRequest(&v1.ShowDiskGroupRequest{Name: "data"})); err == nil {
		t.Error("a user is let in where nodes speak")
	}
}

// TestMonitorRestarts: it knows of no answers then, and would have a node leave that has carried out the view long ago.
func TestMonitorRestarts(t *testing.T) {
	m, all := nodes(t, "n1")
	answers := func() int { m.mu.Lock(); defer m.mu.Unlock(); return m.answers["n1"] }
	all["n1"].until("the view is answered", func() bool { return answers() > 0 })
	m.mu.Lock()
	m.runs++
	m.answers["n1"] = 0
	m.tell()
	m.mu.Unlock()
	all["n1"].until("it is answered again", func() bool { return answers() > 0 })
}

// TestDestroyedRecords are forgotten by the cluster when nothing is left of the group: all of them are in the memory of each node.
func TestDestroyedRecords(t *testing.T) {
	m, all := nodes(t, "n1")
	h := all["n1"]
	disk := filepath.Join(h.dir, "disk")
	for _, name := range []string{"first", "second"} {
		do(h, h.groups.Create, &v1.CreateDiskGroupRequest{Name: name, Shared: true, Disks: []string{disk}})
		if n := len(do(h, h.groups.ShowCluster, &v1.ShowVolumeClusterRequest{}).Groups); n != 1 || len(m.records) != 1 {
			t.Errorf("with %s there are %d groups and %d records", name, n, len(m.records))
		}
		do(h, h.groups.Destroy, &v1.DestroyDiskGroupRequest{Name: name})
	}
}

// direct transfer of the first block of a device, past the page cache.
func direct(path string, write bool, b byte) ([]byte, error) {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_DIRECT|unix.O_DSYNC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	mem, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return nil, err
	}
	defer unix.Munmap(mem)
	if write {
		copy(mem, bytes.Repeat([]byte{b}, len(mem)))
		_, err = unix.Pwrite(fd, mem, 0)
	} else {
		_, err = unix.Pread(fd, mem, 0)
	}
	return bytes.Clone(mem), err
}

// BenchmarkTakeover: a node writes to a volume of a group with 200 of them, and the group's master dies. The pause is from the view without it to
// the next write that is durable.
func BenchmarkTakeover(b *testing.B) {
	const volumes = 200
	m, all := nodes(b, "n1", "n2", "n3")
	n1, n2 := all["n1"], all["n2"]
	for _, h := range []*host{n1, n2} {
		do(h, h.disks.Init, &v1.InitDiskRequest{Paths: []string{filepath.Join(h.dir, "large")}, CreateSize: 4 << 30})
	}
	do(n2, n2.disks.Share, &v1.ShareDisksRequest{Paths: []string{filepath.Join(n2.dir, "large")}})
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{filepath.Join(n1.dir, "large"), "n2:" + filepath.Join(n2.dir, "large")}})
	for i := range volumes {
		do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: fmt.Sprintf("v%d", i), Size: 64 << 10, Rules: &v1.VolumeRules{Mirrors: 2}})
	}
	device := do(n2, n2.volumes.Attach, &v1.AttachVolumeRequest{Volume: "data/v7", Here: true}).Device
	var pauses []time.Duration
	for b.Loop() {
		if _, err := direct(device, true, 1); err != nil {
			b.Fatal(err)
		}
		n1.stopVold()
		_ = n1.iod.Process.Kill()
		_ = n1.iod.Wait()
		began := time.Now()
		m.members("n2", "n3")
		if _, err := direct(device, true, 2); err != nil {
			b.Fatal(err)
		}
		pauses = append(pauses, time.Since(began))
		b.StopTimer()
		n1.startIod()
		n1.startVold()
		m.members("n1", "n2", "n3")
		n2.until("all is well again", func() bool {
			return !slices.ContainsFunc(do(n2, n2.volumes.List, &v1.ListVolumesRequest{Group: "data"}).Volumes, func(v *v1.VolumeInfo) bool { return v.State != v1.VolumeState_VOLUME_STATE_HEALTHY })
		})
		do(n2, n2.groups.SetMaster, &v1.SetMasterRequest{Group: "data", Node: "n1"})
		b.StartTimer()
	}
	slices.Sort(pauses)
	b.ReportMetric(float64(pauses[len(pauses)/2].Milliseconds()), "ms-median")
	b.ReportMetric(float64(pauses[len(pauses)-1].Milliseconds()), "ms-longest")
}
