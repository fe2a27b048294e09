package api_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func testConfig() *v1.Configuration {
	cfg := &v1.Configuration{
		Cluster: &v1.Cluster{Name: "shop"},
		Types:   catalog.Types(),
		Groups: []*v1.Group{{Name: "web", SystemList: []string{"n1", "n2"}, AutoStartList: []string{"n1"}, Resources: []*v1.Resource{
			{Name: "nic", Type: "NIC", Attributes: map[string]string{"Device": "eth0"}},
			{Name: "app", Type: "FileOnOff", Attributes: map[string]string{"PathName": "/run/app"}, Requires: []string{"nic"}},
		}}},
	}
	for i := 1; i <= 3; i++ {
		cfg.Nodes = append(cfg.Nodes, &v1.Node{Name: fmt.Sprintf("n%d", i), Links: []*v1.Link{
			{Name: "net1", Address: fmt.Sprintf("10.0.1.%d", i)}, {Name: "net2", Address: fmt.Sprintf("10.0.2.%d", i)},
		}})
	}
	return cfg
}

// serve starts a server for node n1 on which web runs.
func serve(t *testing.T) (*apifake.Node, *http.Client, string) {
	t.Helper()
	n, err := apifake.New("n1", testConfig())
	if err != nil {
		t.Fatal(err)
	}
	n.Change(func(s *statepb.State, _ *api.Local) { apifake.Runs(s, "web", "n1") })
	srv := httptest.NewServer(api.NewHandler(n, api.Root))
	t.Cleanup(srv.Close)
	return n, srv.Client(), srv.URL
}

// A flush that is forced has the agents give up a clean that goes on failing.
func TestFlushIsForced(t *testing.T) {
	n, client, url := serve(t)
	var got []bool
	n.Submitted = func(c *statepb.Command) { got = append(got, c.GetFlush().GetForce()) }
	for _, force := range []bool{false, true} {
		if _, err := v1.NewGroupServiceClient(client, url).Flush(t.Context(), connect.NewRequest(&v1.FlushGroupRequest{Group: "web", Force: force})); err != nil {
			t.Fatal(err)
		}
	}
	if len(got) != 2 || got[0] || !got[1] {
		t.Errorf("%v", got)
	}
}

// The silent node keeps its longer lease, so the others must wait for it as long as they have promised.
func TestSilenceDoesNotEndEarly(t *testing.T) {
	n, client, url := serve(t)
	set := func(silence *statepb.Silence) {
		n.Change(func(s *statepb.State, _ *api.Local) { s.NodeStatus["n2"].Silence = silence })
	}
	set(&statepb.Silence{Number: 1, Length: durationpb.New(time.Minute)})
	end := func(ctx context.Context) error {
		_, err := v1.NewNodeServiceClient(client, url).Silence(ctx,
			connect.NewRequest(&v1.SilenceNodeRequest{Node: "n2"}))
		return err
	}
	impatient, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	err := end(impatient)
	if s, _ := n.State(t.Context()); err == nil || s.NodeStatus["n2"].Silence == nil {
		t.Fatalf("UNSAFE: the silence has ended on request: %v", err)
	}
	ended := make(chan error)
	go func() { ended <- end(t.Context()) }()
	set(nil)
	if err := <-ended; err != nil && !strings.Contains(err.Error(), "no silence") { // it may have come too late
		t.Error(err)
	}
}

// In the middle of an upgrade status says which node has which version.
func TestVersionsOfNodes(t *testing.T) {
	n, client, url := serve(t)
	n.Change(func(s *statepb.State, _ *api.Local) {
		for node, v := range map[string]string{"n1": "1.1", "n2": "1.0", "n3": "1.0"} {
			s.Standings[node].Version = v
		}
	})
	st, err := v1.NewClusterServiceClient(client, url).Status(t.Context(), connect.NewRequest(&v1.StatusRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range st.Msg.GetConditions() {
		if c.GetCode() == "versions" {
			if want := "nodes run different versions: 1.0 on n2, n3; 1.1 on n1"; c.GetMessage() != want {
				t.Errorf("%q, want %q", c.GetMessage(), want)
			}
			return
		}
	}
	t.Error("nothing is said of it")
}

// codeOf an error that a call was answered with (S2).
func codeOf(t *testing.T, err error) string {
	t.Helper()
	var e *connect.Error
	if !errors.As(err, &e) {
		t.Fatalf("not an answer: %v", err)
	}
	for _, d := range e.Details() {
		v, err := d.Value()
		if err != nil {
			t.Fatal(err)
		}
		if d, ok := v.(*v1.ErrorDetail); ok {
			if errcode.Of(d.GetCode()).Meaning == "" {
				t.Errorf("code %s is not in the table", d.GetCode())
			}
			return d.GetCode()
		}
	}
	t.Fatalf("an answer without a code: %v", err)
	return ""
}

func TestVerdicts(t *testing.T) {
	linkDown := func(l *api.Local, node string, link int) {
		for _, p := range l.Peers.Peers {
			if p.GetNode() == node {
				p.Links[link] = guardpb.LinkState_LINK_STATE_DOWN
				p.State = guardpb.LinkState_LINK_STATE_JEOPARDY
			}
		}
	}
	second := func(s *statepb.State) { // a group of which a part can run
		s.Groups["web"].Resources = append(s.Groups["web"].Resources, &v1.Resource{Name: "log", Type: "FileOnOff"})
		apifake.Runs(s, "web", "n1")
	}
	for name, c := range map[string]struct {
		change func(*statepb.State, *api.Local)
		want   string
	}{
		"all well": {func(*statepb.State, *api.Local) {}, "healthy: all 3 nodes up, 1 of 1 group online; quorum survives the loss of any one node"},
		"a frozen group lacks what it requires": {func(s *statepb.State, _ *api.Local) {
			s.Groups["db"] = &v1.Group{Name: "db", SystemList: []string{"n1"}}
			s.Groups["web"].Frozen, s.Groups["web"].DependsOn = true, []*v1.GroupDependency{{Group: "db"}}
		}, "degraded: 1 of 2 groups is online, but " +
			"a dependency of a frozen group is not kept: web is active on n1, and db is online nowhere; " +
			"quorum survives the loss of any one node"},
		"a group could not start again": {func(s *statepb.State, _ *api.Local) {
			s.Groups["db"] = &v1.Group{Name: "db", SystemList: []string{"n1"}}
			s.Groups["web"].DependsOn = []*v1.GroupDependency{{Group: "db", Rigidity: v1.GroupDependency_SOFT}}
		}, "healthy: all 3 nodes up, 1 of 2 groups online (the others are not meant to be); " +
			"but at risk: web can't fail over, since db is offline on n1"},
		"a link down": {func(_ *statepb.State, l *api.Local) { linkDown(l, "n3", 0) },
			"degraded: all groups are online, but " +
				"link net1 to n3 is down; " +
				"the next link failure would lose n3"},
		"a node evicted": {func(s *statepb.State, _ *api.Local) {
			s.NodeStatus["n3"].Phase = statepb.NodePhase_NODE_PHASE_FAULTED
			s.View.Members = s.View.Members[:2]
		}, "degraded: all groups are online, but " +
			"node n3 has failed; " +
			"the next node failure stops all groups: no arbiter or lock disk can break the tie"},
		"not proven": {func(s *statepb.State, _ *api.Local) {
			s.NodeStatus["n1"].Phase = statepb.NodePhase_NODE_PHASE_FAULTED
			s.NodeStatus["n1"].Fence = &statepb.Fence{Wait: durationpb.New(time.Second)}
			s.View.Members = s.View.Members[1:]
		}, "failed: no group is online; " +
			"group web is unknown: it is not proven yet that n1 has stopped (on n1); " +
			"node n1 has failed, and it is not proven yet that it has stopped; " +
			"the next node failure stops all groups: no arbiter or lock disk can break the tie"},
		"faulted": {func(s *statepb.State, _ *api.Local) {
			apifake.Runs(s, "web", "")
			s.GroupStatus["web"].Nodes["n1"].Faulted = true
			s.GroupStatus["web"].Instances[""].NoTarget = true
			s.GroupStatus["web"].Nodes["n1"].Resources["app"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: "it crashed"}
		}, "failed: no group is online; " +
			"group web is faulted: app on n1: it crashed; " +
			"quorum survives the loss of any one node"},
		"starting": {func(s *statepb.State, _ *api.Local) {
			s.GroupStatus["web"].Nodes["n1"].Resources["app"].State = v1.ResourceState_RESOURCE_STATE_OFFLINE
		}, "degraded: no group is online; " +
			"group web is starting on n1; " +
			"quorum survives the loss of any one node"},
		"no quorum": {func(_ *statepb.State, l *api.Local) {
			l.Lease = api.Lease{Reason: "n2 and n3 silent for 1.2s", Stopped: true}
			l.Leader = ""
		}, "failed: no quorum: n1 runs nothing and changes nothing: n2 and n3 silent for 1.2s"},
		"a resource held offline": {func(s *statepb.State, _ *api.Local) {
			second(s)
			on := s.GroupStatus["web"].Nodes["n1"]
			on.Want, on.HeldResources = v1.Want_WANT_ONLINE, []string{"app"}
			on.Resources["app"].State = v1.ResourceState_RESOURCE_STATE_OFFLINE
		}, "degraded: no group is online; " +
			"group web is partial on n1: an administrator took app offline; " +
			"quorum survives the loss of any one node"},
		"a part missing that nobody took offline": {func(s *statepb.State, _ *api.Local) {
			second(s)
			on := s.GroupStatus["web"].Nodes["n1"]
			on.Want = v1.Want_WANT_NOTHING
			on.Resources["app"].State = v1.ResourceState_RESOURCE_STATE_OFFLINE
		}, "failed: no group is online; " +
			"group web is partial on n1; " +
			"quorum survives the loss of any one node"},
		"a part started by hand": {func(s *statepb.State, _ *api.Local) {
			second(s)
			on, b := s.GroupStatus["web"].Nodes["n1"], s.GroupStatus["web"].Instances[""]
			on.Want, b.HeldOffline, b.IntentOnline = v1.Want_WANT_NOTHING, true, false
			on.Resources["app"].State = v1.ResourceState_RESOURCE_STATE_OFFLINE
		}, "degraded: no group is online; " +
			"group web is partial on n1; " +
			"quorum survives the loss of any one node"},
		"last words": {func(s *statepb.State, _ *api.Local) {
			apifake.Runs(s, "web", "")
			s.GroupStatus["web"].Instances[""].NoTarget = true
			for i, node := range []string{"n1", "n2"} {
				on := s.GroupStatus["web"].Nodes[node]
				on.Faulted = true
				on.Resources["app"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED,
					Message: fmt.Sprintf("online had no effect: process %d exited with status 3; "+
						"its last output: starting; bind: port in use; log: /var/app.log", 40+i)}
			}
		}, "failed: no group is online; " +
			"group web is faulted: app on n1, n2: ended after \"bind: port in use\"; " +
			"quorum survives the loss of any one node"},
		"its node was stopped": {func(s *statepb.State, _ *api.Local) {
			apifake.Runs(s, "web", "")
			b := s.GroupStatus["web"].Instances[""]
			b.WaitsForNode, b.Waiting = "n1", "n1 was stopped, and web with it"
			s.GroupStatus["web"].Nodes["n2"].Faulted = true
			s.NodeStatus["n1"].Phase = statepb.NodePhase_NODE_PHASE_DOWN
			s.View.Members = s.View.Members[1:]
		}, "degraded: no group is online; " +
			"node n1 is stopped; " +
			"the next node failure stops all groups: no arbiter or lock disk can break the tie"},
		"a node configured for later": {func(s *statepb.State, _ *api.Local) {
			s.Nodes["n4"] = &v1.Node{Name: "n4"}
			s.NodeStatus["n4"] = &statepb.NodeStatus{Phase: statepb.NodePhase_NODE_PHASE_DOWN}
		}, "degraded: all groups are online, but " +
			"node n4 has not joined yet; " +
			"quorum survives the loss of any one node"},
		"held offline after a fault": {func(s *statepb.State, _ *api.Local) {
			apifake.Runs(s, "web", "")
			s.GroupStatus["web"].Instances[""].HeldOffline = true
			s.GroupStatus["web"].Nodes["n2"].Faulted = true
			s.GroupStatus["web"].Nodes["n2"].Resources["app"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: "it crashed"}
		}, "degraded: no group is online; " +
			"group web, which an administrator took offline, is faulted: app on n2: it crashed; " +
			"quorum survives the loss of any one node"},
		"nowhere else to go": {func(s *statepb.State, _ *api.Local) {
			s.GroupStatus["web"].Nodes["n2"] = &statepb.GroupOnNode{Probed: true, Faulted: true}
		}, "degraded: all groups are online, but " +
			"group web: a fault is not cleared yet: holdfast group clear web --node n2 (on n2); " +
			"quorum survives the loss of any one node"},
		"a disk is missing": {func(s *statepb.State, _ *api.Local) {
			s.GroupStatus["web"].Nodes["n1"].Resources["app"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE, Confidence: 50, Message: "online with a confidence of 50%: disk n2 is missing"}
		}, "degraded: all groups are online, but " +
			"group web: app on n1: online with a confidence of 50%: disk n2 is missing; " +
			"quorum survives the loss of any one node"},
		"nobody can tell": {func(s *statepb.State, _ *api.Local) {
			s.GroupStatus["web"].Nodes["n1"].Resources["app"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE, MonitorUnsure: true, Message: "monitor failed"}
		}, "degraded: all groups are online, but " +
			"group web: app on n1: may be online or not: monitor failed; " +
			"quorum survives the loss of any one node"},
		"dead while it is frozen": {func(s *statepb.State, _ *api.Local) {
			s.Groups["web"].Frozen = true
			s.GroupStatus["web"].Nodes["n1"].Resources["app"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Activity: v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE, Message: "it crashed"}
		}, "failed: no group is online; " +
			"group web is faulted: app on n1: it crashed; " +
			"quorum survives the loss of any one node"},
		"dead, and a person is waited for": {func(s *statepb.State, _ *api.Local) {
			s.GroupStatus["web"].Nodes["n1"].Resources["app"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_ONLINE, AdminWait: v1.AdminWait_ADMIN_WAIT_UNEXPECTED_OFFLINE, Message: "it crashed"}
		}, "failed: no group is online; " +
			"group web is faulted: app on n1: went offline by itself: it crashed; " +
			"quorum survives the loss of any one node"},
		"several faulted": {func(s *statepb.State, _ *api.Local) {
			for _, name := range []string{"web", "mail", "shop"} {
				s.Groups[name] = &v1.Group{Name: name, SystemList: []string{"n1", "n2"},
					Resources: []*v1.Resource{{Name: name + "-app", Type: "FileOnOff"}}}
				s.GroupStatus[name] = &statepb.GroupStatus{Instances: map[string]*statepb.Instance{"": {NoTarget: true,
					Waiting: "no node can run it"}}, Nodes: map[string]*statepb.GroupOnNode{
					"n1": {Probed: true, Faulted: true,
						Resources: map[string]*v1.ResourceStatus{name + "-app": {
							State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: "it crashed"}}}}}
			}
		}, "failed: no group is online; " +
			"3 groups are faulted: mail, shop and web; " +
			"quorum survives the loss of any one node"},
		"no node can start a group after the cluster's start": {func(s *statepb.State, _ *api.Local) {
			apifake.Runs(s, "web", "")
			s.Groups["web"].AutoStartList = []string{"n1"}
			s.GroupStatus["web"].Instances[""] = &statepb.Instance{Waiting: "web is disabled on n1"}
		}, "degraded: no group is online; " +
			"group web is offline, though nobody has taken it offline: web is disabled on n1; " +
			"quorum survives the loss of any one node"},
		"a fault without failover is cleared": {func(s *statepb.State, _ *api.Local) {
			apifake.Runs(s, "web", "")
			s.GroupStatus["web"].Instances[""] = &statepb.Instance{AutoStarted: true, Waiting: "autoFailOver is off"}
		}, "degraded: no group is online; " +
			"group web is offline, though nobody has taken it offline: autoFailOver is off; " +
			"quorum survives the loss of any one node"},
		"switching is off after a power cut": {func(s *statepb.State, _ *api.Local) {
			apifake.Runs(s, "web", "")
			s.Groups["web"].AutoStartList, s.GroupStatus["web"].SwitchingOff = []string{"n1"}, "by hand"
			s.GroupStatus["web"].Instances[""] = &statepb.Instance{LastOnline: "n1", Waiting: "switching is off"}
		}, "degraded: no group is online; " +
			"group web is offline, though nobody has taken it offline: switching is off; " +
			"quorum survives the loss of any one node"},
		"two copies are promoted": {func(s *statepb.State, _ *api.Local) {
			s.Types["copy"] = &v1.ResourceType{Name: "copy", Promotable: true}
			s.Groups["copies"] = &v1.Group{Name: "copies", Resources: []*v1.Resource{{Name: "db", Type: "copy"}}}
			leads := &statepb.Copy{Role: statepb.Copy_ROLE_LEADER}
			s.Clones = map[string]*statepb.Clone{
				"db": {Group: "copies", Copies: map[string]*statepb.Copy{"n2": leads, "n3": leads}},
			}
		}, "failed: 1 of 2 groups is online, but " +
			"resource db is promoted on n2 and n3 at once; " +
			"quorum survives the loss of any one node"},
		"held offline": {func(s *statepb.State, _ *api.Local) {
			apifake.Runs(s, "web", "")
			s.GroupStatus["web"].Instances[""].HeldOffline = true
		}, "healthy: all 3 nodes up, 0 of 1 group online (the others are not meant to be); quorum survives the loss of any one node"},
	} {
		t.Run(name, func(t *testing.T) {
			n, client, url := serve(t)
			n.Change(c.change)
			st, err := v1.NewClusterServiceClient(client, url).Status(t.Context(), connect.NewRequest(&v1.StatusRequest{}))
			if err != nil {
				t.Fatal(err)
			}
			if got := st.Msg.GetVerdict(); got != c.want {
				t.Errorf("verdict\n%s\nwant\n%s", got, c.want)
			}
			if want := strings.ToUpper("HEALTH_" + strings.SplitN(c.want, ":", 2)[0]); st.Msg.GetHealth().String() != want {
				t.Errorf("health %v, want %v", st.Msg.GetHealth(), want)
			}
		})
	}
}

// S3, S1: without a quorum reads say so, and changes are refused.
func TestNoQuorum(t *testing.T) {
	n, client, url := serve(t)
	n.Change(func(_ *statepb.State, l *api.Local) { l.Lease, l.Leader = api.Lease{}, "" })
	list, err := v1.NewGroupServiceClient(client, url).List(t.Context(), connect.NewRequest(&v1.ListGroupsRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	if src := list.Msg.GetSource(); src.GetQuorum() || src.GetNote() != "no quorum: this is what n1 last knew" {
		t.Errorf("source %v", src)
	}
	_, err = v1.NewGroupServiceClient(client, url).Offline(t.Context(), connect.NewRequest(&v1.OfflineGroupRequest{Group: "web"}))
	if code := codeOf(t, err); code != errcode.NoQuorum {
		t.Errorf("refused with %s", code)
	}
}

func TestRefusals(t *testing.T) {
	_, client, url := serve(t)
	ctx := t.Context()
	groups, nodes, resources := v1.NewGroupServiceClient(client, url), v1.NewNodeServiceClient(client, url), v1.NewResourceServiceClient(client, url)
	clusters, configs := v1.NewClusterServiceClient(client, url), v1.NewConfigServiceClient(client, url)
	for name, c := range map[string]struct {
		call func() error
		code string
	}{
		"group": {func() error {
			_, err := groups.Show(ctx, connect.NewRequest(&v1.ShowGroupRequest{Group: "wep"}))
			return err
		}, errcode.NotFound},
		"outside its list": {func() error {
			_, err := groups.Switch(ctx, connect.NewRequest(&v1.SwitchGroupRequest{Group: "web", Node: "n3"}))
			return err
		}, errcode.Conflict},
		"node": {func() error {
			_, err := nodes.Stop(ctx, connect.NewRequest(&v1.StopNodeRequest{Node: ""}))
			return err
		}, errcode.NotFound},
		"silence": {func() error {
			_, err := nodes.Silence(ctx, connect.NewRequest(&v1.SilenceNodeRequest{Node: "n2", Length: durationpb.New(time.Hour)}))
			return err
		}, errcode.BadRequest},
		"no silence": {func() error {
			_, err := nodes.Silence(ctx, connect.NewRequest(&v1.SilenceNodeRequest{Node: "n2"}))
			return err
		}, errcode.Conflict},
		"persistent": {func() error {
			_, err := resources.Offline(ctx, connect.NewRequest(&v1.OfflineResourceRequest{Resource: "nic"}))
			return err
		}, errcode.Conflict},
		"nothing to set": {func() error {
			_, err := clusters.Set(ctx, connect.NewRequest(&v1.SetClusterRequest{}))
			return err
		}, errcode.BadRequest},
		"bad timers": {func() error {
			_, err := clusters.Set(ctx, connect.NewRequest(&v1.SetClusterRequest{Heartbeat: durationpb.New(time.Second)}))
			return err
		}, errcode.BadConfig},
		"stale": {func() error {
			_, err := configs.Apply(ctx, connect.NewRequest(&v1.ApplyRequest{BaseRevision: 99, Documents: &v1.Configuration{}}))
			return err
		}, errcode.Stale},
		"in use": {func() error {
			_, err := configs.Apply(ctx, connect.NewRequest(&v1.ApplyRequest{Prune: true, Documents: &v1.Configuration{Nodes: testConfig().Nodes}}))
			return err
		}, errcode.Conflict},
	} {
		t.Run(name, func(t *testing.T) {
			err := c.call()
			if code := codeOf(t, err); code != c.code {
				t.Errorf("%s: %v", code, err)
			}
		})
	}
}

func TestSetChangesTimers(t *testing.T) {
	n, client, url := serve(t)
	resp, err := v1.NewClusterServiceClient(client, url).Set(t.Context(), connect.NewRequest(&v1.SetClusterRequest{Peerinact: durationpb.New(300 * time.Millisecond)}))
	if err != nil {
		t.Fatal(err)
	}
	s, _ := n.State(t.Context())
	if got := s.GetCluster().GetTimers().GetPeerinact().AsDuration(); got != 300*time.Millisecond {
		t.Errorf("peerinact %v", got)
	}
	if resp.Msg.GetConfigRevision() != s.GetConfigRevision() || len(resp.Msg.GetChanges()) != 1 {
		t.Errorf("answer %v, revision %d", resp.Msg, s.GetConfigRevision())
	}
	// 0 takes it back to the default.
	if _, err := v1.NewClusterServiceClient(client, url).Set(t.Context(), connect.NewRequest(&v1.SetClusterRequest{Peerinact: durationpb.New(0)})); err != nil {
		t.Fatal(err)
	}
	if s, _ = n.State(t.Context()); s.GetCluster().GetTimers() != nil {
		t.Errorf("timers %v", s.GetCluster().GetTimers())
	}
}

func TestAutomaticPeerinact(t *testing.T) {
	n, client, url := serve(t)
	clusters := v1.NewClusterServiceClient(client, url)
	set := func(m *v1.SetClusterRequest) error {
		_, err := clusters.Set(t.Context(), connect.NewRequest(m))
		return err
	}
	auto := &v1.SetClusterRequest{PeerinactAuto: true}
	if err := set(auto); codeOf(t, err) != errcode.BadConfig || !strings.Contains(fmt.Sprint(err), "1 fault") {
		t.Errorf("with members that do not know it: %v", err)
	}
	n.Change(func(s *statepb.State, _ *api.Local) { s.Protocol = state.AutoProtocol })
	if err := set(auto); err != nil {
		t.Fatal(err)
	}
	fast := &v1.SetClusterRequest{Heartbeat: durationpb.New(50 * time.Millisecond)}
	if err := set(fast); codeOf(t, err) != errcode.BadConfig {
		t.Errorf("heartbeat beside it: %v", err)
	}
	show, err := clusters.Show(t.Context(), connect.NewRequest(&v1.ShowClusterRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	m := show.Msg
	if m.GetEffectiveTimers().GetPeerinact().AsDuration() != time.Second ||
		m.GetEffectiveTimers().GetHeartbeat().AsDuration() != timers.AutoHeartbeat ||
		len(m.GetPaces()) != 3 || m.GetPaces()[0].GetWhy() == "" {
		t.Errorf("shown: %v", m)
	}
	s, _ := n.State(t.Context())
	if changes := config.Diff(state.Configuration(s), state.Configuration(s)); len(changes) > 0 ||
		state.Configuration(s).GetCluster().GetTimers().GetPeerinact() != nil {
		t.Errorf("what the cluster has chosen counts as configured: %v", state.Configuration(s).GetCluster())
	}
	if err := set(&v1.SetClusterRequest{Peerinact: durationpb.New(time.Second)}); err != nil {
		t.Fatal(err)
	}
	if s, _ = n.State(t.Context()); state.Auto(s) {
		t.Error("a number does not end it")
	}
}

// Changes of others between looking and committing: without a base revision
// the change is made again.
func TestApplyRetries(t *testing.T) {
	n, client, url := serve(t)
	var racing bool
	racer := &raceBackend{Node: n, race: func() {
		if !racing {
			racing = true
			n.Change(func(s *statepb.State, _ *api.Local) { s.ConfigRevision++ })
		}
	}}
	srv := httptest.NewServer(api.NewHandler(racer, api.Root))
	t.Cleanup(srv.Close)
	_, _ = client, url
	docs := &v1.Configuration{Nodes: []*v1.Node{{Name: "n4", Links: []*v1.Link{{Name: "net1", Address: "10.0.1.4"}, {Name: "net2", Address: "10.0.2.4"}}}}}
	resp, err := v1.NewConfigServiceClient(srv.Client(), srv.URL).Apply(t.Context(), connect.NewRequest(&v1.ApplyRequest{Documents: docs}))
	if err != nil {
		t.Fatal(err)
	}
	if s, _ := n.State(t.Context()); s.GetNodes()["n4"] == nil || resp.Msg.GetConfigRevision() != s.GetConfigRevision() || !racing {
		t.Errorf("revision %d, answer %v", s.GetConfigRevision(), resp.Msg)
	}
}

type raceBackend struct {
	*apifake.Node
	race func()
}

func (b *raceBackend) Submit(ctx context.Context, c *statepb.Command) (uint64, error) {
	b.race()
	return b.Node.Submit(ctx, c)
}

func TestWatchOperation(t *testing.T) {
	n, client, url := serve(t)
	begun, err := v1.NewGroupServiceClient(client, url).Offline(t.Context(), connect.NewRequest(&v1.OfflineGroupRequest{Group: "web"}))
	if err != nil {
		t.Fatal(err)
	}
	id := begun.Msg.GetOperation().GetId()
	stream, err := v1.NewOperationServiceClient(client, url).Watch(t.Context(), connect.NewRequest(&v1.WatchOperationRequest{Id: id}))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for stream.Receive() {
		m := stream.Msg()
		got = append(got, fmt.Sprintf("%s %q", strings.TrimPrefix(m.GetOperation().GetState().String(), "OPERATION_STATE_"), m.GetProgress()))
		n.Change(func(s *statepb.State, _ *api.Local) {
			on := s.GroupStatus["web"].Nodes["n1"]
			switch {
			case on.GetWant() == v1.Want_WANT_ONLINE:
				on.Want = v1.Want_WANT_OFFLINE
				on.Resources["app"].Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE
			default:
				apifake.Runs(s, "web", "")
				op := s.Operations[len(s.Operations)-1]
				op.State, op.Message = v1.OperationState_OPERATION_STATE_DONE, "web is offline"
			}
		})
	}
	if err := stream.Err(); err != nil {
		t.Fatal(err)
	}
	want := []string{`RUNNING ""`, `RUNNING "web stopping on n1: 1 of 1 online, app going offline"`, `DONE "web is offline"`}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("watched\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	_, err = v1.NewOperationServiceClient(client, url).Get(t.Context(), connect.NewRequest(&v1.GetOperationRequest{Id: 77}))
	if code := codeOf(t, err); code != errcode.NotFound {
		t.Errorf("unknown operation: %s", code)
	}
}

func TestFollowEvents(t *testing.T) {
	n, client, url := serve(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stream, err := v1.NewEventServiceClient(client, url).Follow(ctx, connect.NewRequest(&v1.FollowEventsRequest{Filter: &v1.ListEventsRequest{}}))
	if err != nil {
		t.Fatal(err)
	}
	note := func(numbers ...uint64) {
		n.Change(func(s *statepb.State, _ *api.Local) {
			s.Events = nil
			for _, i := range numbers {
				s.Events = append(s.Events, &v1.Event{Number: i, Message: fmt.Sprint("event ", i)})
			}
		})
	}
	next := func() *v1.FollowEventsResponse {
		if !stream.Receive() {
			t.Fatal(stream.Err())
		}
		return stream.Msg()
	}
	if e := next(); len(e.GetEvents()) != 0 {
		t.Errorf("before the first event: %v", e)
	}
	note(1, 2)
	first := next()
	if e := first.GetEvents(); len(e) != 2 || e[1].GetNumber() != 2 || first.GetMissed() != 0 {
		t.Errorf("first: %v", first)
	}
	note(1, 2, 3)
	if e := next().GetEvents(); len(e) != 1 || e[0].GetNumber() != 3 {
		t.Errorf("second: %v", e)
	}
	note(7, 8) // 4 to 6 were dropped before anybody looked
	third := next()
	if e := third.GetEvents(); len(e) != 2 || third.GetMissed() != 3 {
		t.Errorf("third: %v", third)
	}
}

func TestExplainAndSimulate(t *testing.T) {
	_, client, url := serve(t)
	why, err := v1.NewExplainServiceClient(client, url).Group(t.Context(), connect.NewRequest(&v1.ExplainGroupRequest{Group: "web"}))
	if err != nil {
		t.Fatal(err)
	}
	if why.Msg.GetGroup() != "web" || why.Msg.GetSource().GetNode() != "n1" || why.Msg.GetSummary() == "" {
		t.Errorf("explanation %v", why.Msg)
	}
	sim := v1.NewSimulateServiceClient(client, url)
	what, err := sim.Simulate(t.Context(), connect.NewRequest(&v1.SimulateRequest{Steps: []*v1.SimulateStep{
		{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: []string{"n1"}}}}}}))
	if err != nil {
		t.Fatal(err)
	}
	if g := what.Msg.GetGroups(); len(g) != 1 || g[0].GetBefore() != "n1" || g[0].GetAfter() != "n2" {
		t.Errorf("simulation %v", what.Msg)
	}
	for _, bad := range []*v1.SimulateRequest{
		{}, {Steps: []*v1.SimulateStep{{}}}, {Steps: []*v1.SimulateStep{{Step: &v1.SimulateStep_FailNodes{}}}},
		{Steps: []*v1.SimulateStep{{Step: &v1.SimulateStep_Migrate{
			Migrate: &v1.GroupOnNodeName{Group: what.Msg.Groups[0].Group, Node: "n2", Bandwidth: 1000},
		}}}},
	} {
		_, err := sim.Simulate(t.Context(), connect.NewRequest(bad))
		if code := codeOf(t, err); code != errcode.BadRequest {
			t.Errorf("%v: %s", bad, code)
		}
	}
}

func TestLinkStatesAndPhasesMatch(t *testing.T) {
	for n, name := range guardpb.LinkState_name {
		if v1.LinkState_name[n] != name {
			t.Errorf("link state %d is %s at guard and %s in the API", n, name, v1.LinkState_name[n])
		}
	}
	for n, name := range statepb.NodePhase_name {
		if v1.NodePhase_name[n] != name {
			t.Errorf("phase %d is %s in the state and %s in the API", n, name, v1.NodePhase_name[n])
		}
	}
}
