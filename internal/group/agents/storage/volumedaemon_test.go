package storage

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// one is the number of a process that always runs.
func one() int { return 1 }

// fakeVold is a process that is started again when it ends, as holdfast volumed does it.
type fakeVold struct {
	sync.Mutex
	cmd     *exec.Cmd
	ended   chan struct{}
	stopped bool
}

func (v *fakeVold) start() error {
	v.Lock()
	defer v.Unlock()
	if v.cmd != nil || v.stopped {
		return nil
	}
	cmd := exec.Command("sleep", "1000")
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	v.cmd, v.ended = cmd, ended
	go func() {
		_ = cmd.Wait()
		v.Lock()
		v.cmd = nil
		v.Unlock()
		close(ended)
		_ = v.start()
	}()
	return nil
}

func (v *fakeVold) process() int {
	v.Lock()
	defer v.Unlock()
	if v.cmd == nil {
		return 0
	}
	return v.cmd.Process.Pid
}

func (v *fakeVold) keeper() int {
	v.Lock()
	defer v.Unlock()
	if v.cmd != nil || v.ended != nil && !v.stopped {
		return one()
	}
	return 0
}

func (v *fakeVold) kill(forGood bool) {
	v.Lock()
	v.stopped = forGood
	cmd, ended := v.cmd, v.ended
	v.Unlock()
	if cmd != nil {
		_ = cmd.Process.Kill()
		<-ended
	}
}

func TestVolumeDaemon(t *testing.T) {
	r := newRig(t, "sessions")
	vold := &fakeVold{}
	defer vold.kill(true)
	if res := r.Call(agent.Call{Type: "VolumeDaemon", Entry: agent.Monitor}); res.Err == "" {
		t.Error("a node without volumes has the daemon")
	}
	r.Options.Vold = host.VolumeDaemon{Process: vold.process, Keeper: vold.keeper, Start: vold.start}
	// A monitor that waits for a keeper is slow each time, unlike one that was held up.
	took := voldPatience
	for try := 0; try < 5 && took >= voldPatience; try++ {
		r.Reopen()
		begin := time.Now()
		r.WantState("VolumeDaemon", nil, agenttest.Offline)
		took = time.Since(begin)
	}
	if took >= voldPatience {
		t.Errorf("a node that has just booted has no vold, and finds out after %v", took)
	}
	r.Do("VolumeDaemon", agent.Online, nil)
	if res := r.WatchState("VolumeDaemon", nil, agenttest.Online); !res.Watched {
		t.Error("its end would not be noticed")
	}
	first := vold.process()
	begin := time.Now()
	vold.kill(false)
	r.Notice()
	r.WatchState("VolumeDaemon", nil, agenttest.Online) // its successor
	t.Logf("noticed and repaired after %v", time.Since(begin).Round(time.Millisecond))
	if vold.process() == first {
		t.Error("it was not started again")
	}
	vold.kill(true)
	r.Notice()
	r.WantState("VolumeDaemon", nil, agenttest.Offline)
	r.Options.Vold.Start = func() error { return errors.New("no program") }
	r.Reopen()
	if res := r.Call(agent.Call{Type: "VolumeDaemon", Entry: agent.Online}); res.Err == "" {
		t.Error("online without a daemon")
	}
}

// starting is a vold that does not know its cluster at first.
type starting struct {
	apiserver.UnimplementedDiskGroupServiceHandler
	asked    int
	problems []string
}

func (s *starting) List(context.Context,
	*connect.Request[v1.ListDiskGroupsRequest]) (*connect.Response[v1.ListDiskGroupsResponse], error) {
	if s.asked++; s.asked < 3 {
		return nil, connect.NewError(connect.CodeUnavailable, errors.New("not yet"))
	}
	return connect.NewResponse(&v1.ListDiskGroupsResponse{Groups: []*v1.DiskGroupInfo{{Name: "data",
		Conditions: s.problems}}}), nil
}

func (s *starting) ShowCluster(context.Context, *connect.Request[v1.ShowVolumeClusterRequest],
) (*connect.Response[v1.ShowVolumeClusterResponse], error) {
	m := &v1.ShowVolumeClusterResponse{Cluster: "shop", Node: "n1", Nodes: []string{"n2"}}
	if s.asked++; s.asked >= 3 {
		m.Nodes = append(m.Nodes, "n1")
	}
	return connect.NewResponse(m), nil
}

// That is no reason to call what it serves unknown.
func TestVoldStarts(t *testing.T) {
	r := newRig(t, "sessions")
	l, err := net.Listen("unix", filepath.Join(r.Options.RunDir, "vold.sock"))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	vold := &starting{}
	mux.Handle(apiserver.NewDiskGroupServiceHandler(vold))
	// Without any answer about volumes, each monitor would ask until its time is up.
	mux.Handle(apiserver.NewVolumeServiceHandler(apiserver.UnimplementedVolumeServiceHandler{}))
	srv := &http.Server{Handler: mux}
	defer srv.Close()
	go func() { _ = srv.Serve(l) }()
	r.Options.Vold = host.VolumeDaemon{Process: func() int { return 1 }, Keeper: one}
	r.Reopen()
	group := agent.Call{Type: "DiskGroup", Attributes: map[string]string{"DiskGroup": "data"}, Entry: agent.Monitor}
	if res := r.Call(group); res.State != agenttest.Online || res.Confidence != 100 {
		t.Errorf("a group that is imported: %+v", res)
	}
	vold.problems = []string{"disk n1 is missing"}
	if res := r.Call(group); res.State != agenttest.Online || res.Confidence != 50 ||
		res.Message != "disk n1 is missing" {
		t.Errorf("a group without a disk: %+v", res)
	}
	r.Notice() // it is looked at again soon

	vold.asked = 0 // after a detach it has the view without this node for a moment
	r.WantState("CVMCluster", nil, agenttest.Online)
}

// What vold serves is not gone while vold is started anew, and is given back by its successor.
func TestVoldIsAway(t *testing.T) {
	r := newRig(t, "sessions")
	all := map[string]map[string]string{
		"DiskGroup": {"DiskGroup": "data"}, "Volume": {"DiskGroup": "data", "Volume": "db"},
		"CVMVolDg": {"CVMDiskGroup": "data", "CVMVolume": "db"},
	}
	for name, a := range all {
		looks, started := 0, false
		r.Options.Vold = host.VolumeDaemon{Process: func() int {
			if looks++; looks < 5 && !started {
				return 0
			}
			return 1
		}, Keeper: one, Start: func() error { started = true; return nil }}
		r.Reopen()
		call := agent.Call{Type: name, Attributes: a, Entry: agent.Monitor, Timeout: 2 * time.Second}
		res := r.Call(call)
		if res.Err == "" && looks < 5 { // it may have been held up for all its time, before vold was back
			looks = 0
			res = r.Call(call)
		}
		if res.Err == "" {
			t.Errorf("%s: its vold can't be asked, and it is %v", name, res.State)
		}
		looks, started = 0, false
		call.Entry = agent.Offline
		if res := r.Call(call); res.Err == "" || !started {
			t.Errorf("%s: offline without asking vold: %+v", name, res)
		}
	}
}

// A node opens its resources before it has a lease, and starts nothing then.
func TestOpenStartsNoVold(t *testing.T) {
	r := newRig(t, "sessions")
	r.Options.Vold = host.VolumeDaemon{Process: func() int { return 0 },
		Start: func() error { t.Error("vold was started"); return errors.New("no lease") }}
	r.Reopen()
	for _, name := range []string{"VolumeDaemon", "CVMCluster", "CVMVolDg", "DiskGroup", "Volume"} {
		for _, e := range []agent.EntryPoint{agent.Open, agent.AttrChanged, agent.Info, agent.Close} {
			r.Do(name, e, nil)
		}
	}
}

// TestKeeperIsKilled: vold and the data path go on, and somebody has to start them again when they end. That is noticed
// at once, and the keeper is started again, unless its successor begins by itself.
func TestKeeperIsKilled(t *testing.T) {
	r := newRig(t, "sessions")
	var mu sync.Mutex
	var keeper *exec.Cmd
	started := 0
	pid := func() int {
		mu.Lock()
		defer mu.Unlock()
		if keeper == nil {
			return 0
		}
		return keeper.Process.Pid
	}
	start := func() error {
		mu.Lock()
		defer mu.Unlock()
		started++
		keeper = exec.Command("sleep", "1000")
		return keeper.Start()
	}
	kill := func() {
		mu.Lock()
		defer mu.Unlock()
		_ = keeper.Process.Kill()
		_ = keeper.Wait()
		keeper = nil
	}
	if err := start(); err != nil {
		t.Fatal(err)
	}
	defer kill()
	// The successor is there for whoever looks after its time. A timer could be late.
	var due atomic.Pointer[time.Time]
	look := func() int {
		if at := due.Load(); at != nil && time.Now().After(*at) && due.CompareAndSwap(at, nil) {
			_ = start()
		}
		return pid()
	}
	r.Options.Vold = host.VolumeDaemon{Process: os.Getpid, Keeper: look, Orphans: func() bool { return pid() == 0 },
		Start: start}
	r.Reopen()
	r.WatchState("VolumeDaemon", nil, agenttest.Online)
	kill()
	r.Notice()
	r.WatchState("VolumeDaemon", nil, agenttest.Online)
	if started != 2 {
		t.Errorf("the keeper was started %d times", started)
	}
	kill()
	r.Notice()
	soon := time.Now().Add(voldPatience / 10) // the program is being replaced
	due.Store(&soon)
	r.WatchState("VolumeDaemon", nil, agenttest.Online)
	if due.Load() != nil {
		t.Error("its successor was not awaited")
	}
	if started != 3 {
		t.Errorf("the keeper was started %d times, though its successor was on its way", started)
	}
}
