package cli

import (
	"os"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
)

func TestSeveralInstances(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	r.Do("status", "group list", "group show cache", "group show watch", "group show shop --forecast",
		"group dependencies", "group dependencies db",
		"group dependencies cache", "node list", "node show n1", "package list", "package show cache")
	r.Change("an instance on n3 faults, and zone 2 has no node that can take it; n2 is lost", func(st *statepb.State) {
		on := st.GroupStatus["cache"].Nodes["n3"]
		on.Faulted, on.Want = true, v1.Want_WANT_OFFLINE
		on.Resources["cache-server"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED,
			Message: "it crashed", ChangedMs: r.Site.Now}
		st.GroupStatus["cache"].Instances["2"].NoTarget = true
		st.GroupStatus["cache"].Instances["2"].Waiting = "no node of zone 2 can run cache"
		st.NodeStatus["n2"].Phase = statepb.NodePhase_NODE_PHASE_FAULTED
		st.View.Members = []*statepb.Member{st.View.Members[0], st.View.Members[2]}
		delete(st.GroupStatus["watch"].Nodes, "n2")
		apifake.Runs(st, "db", "")
		st.GroupStatus["db"].Instances[""].IntentOnline = true
		st.GroupStatus["db"].Instances[""].Waiting = "db waits for room on n3"
	})
	r.Do("status", "group list", "group show cache", "group dependencies shop", "package list")
	r.Golden("instances")
}

func TestHolds(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	r.Do(`group freeze shop --temporary --until 30m --reason "schema change"`, `group freeze db --reason "new disks"`,
		"node freeze n3 --temporary", "status", "group show shop", "group show db",
		"node show n3", "node freeze n3 --until 5m", "group freeze shop --until -5m --temporary", "group freeze shop --temporary --until 1000h", "group unfreeze shop --dry-run", "group unfreeze shop",
		"group unfreeze db -o json", "node unfreeze n3")
	r.Do(`group disable db --node n3 --reason "no licence"`, "group disable cache", "group list", "group show db",
		"group enable db --node n3", "group enable cache --dry-run", "group enable cache", "group disable db --node n1")
	r.Do(`group switching off shop --reason "night shift"`, "status", "package list", "group switching on shop",
		"group switching on shop --reason x", "group switching maybe shop")
	r.Do("group maintenance on shop", "group switching off shop", "group maintenance on shop", "status",
		"package show shop", "group maintenance on watch", "group maintenance on watch --node n2",
		"group maintenance off watch", "group maintenance off shop --node n1", "group maintenance off shop")
	r.Change("nobody can tell whether db runs on n2", func(st *statepb.State) {
		apifake.Runs(st, "db", "")
		st.GroupStatus["db"].Nodes["n2"].AutoDisabled = "n2 left the cluster without stopping db"
	})
	r.Do("status", "group show db", "group autoenable db", "group autoenable db --node n9",
		"group autoenable db --node n1", "group autoenable db --node n2")
	r.Change("n2 was detached, and db goes on there", func(st *statepb.State) {
		apifake.Runs(st, "db", "n2")
		st.GroupStatus["db"].Nodes["n2"].Detached = true
		st.NodeStatus["n2"].Phase, st.NodeStatus["n2"].Detach = statepb.NodePhase_NODE_PHASE_DOWN, true
		st.NodeStatus["n2"].Fence = &statepb.Fence{Epoch: 3, Proven: statepb.Proof_PROOF_TIME}
		st.View.Members = slices.DeleteFunc(st.View.Members, func(m *statepb.Member) bool { return m.GetNode() == "n2" })
		for name, gs := range st.GroupStatus {
			if name != "db" {
				delete(gs.Nodes, "n2")
			}
		}
	})
	r.Do("status", "group list", "package show db")
	r.Golden("holds")
}

func TestAdminWait(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	r.Do("group clear-admin-wait shop", "resource clear-admin-wait shop-server", "group clear-admin-wait nothing")
	r.Change("shop-server waits for an administrator", func(st *statepb.State) {
		st.GroupStatus["shop"].Nodes["n1"].Resources["shop-server"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN,
			AdminWait: v1.AdminWait_ADMIN_WAIT_MONITOR_HUNG, Message: "no answer in 1m", ChangedMs: r.Site.Now}
	})
	r.Do("status", "group show shop", "resource show shop-server", "group flush shop", "group flush shop --node n2",
		"group clear-admin-wait shop-server --node n2",
		"group clear-admin-wait shop-server --node n1 --fault", "group flush shop --force")
	r.Change("shop-server has died", func(st *statepb.State) {
		st.GroupStatus["shop"].Nodes["n1"].Resources["shop-server"] = &v1.ResourceStatus{
			State:     v1.ResourceState_RESOURCE_STATE_ONLINE,
			AdminWait: v1.AdminWait_ADMIN_WAIT_UNEXPECTED_OFFLINE,
			Message:   "process 7 has ended; log: /a.log", ChangedMs: r.Site.Now}
	})
	r.Do("explain resource shop-server", "group clear-admin-wait shop")
	r.Golden("adminwait")
}

func TestNodeOperations(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	r.Do("node load n1 cpu=95 memory=100", "node list", "node show n1", "status", "node load n1", "node load n1 cpu",
		"node load n1 cpu=-1", "node load n1 cpu=1 cpu=2", "node load n1 --none", "node load n9 cpu=1",
		"node evacuate n1 --dry-run", "node evacuate n1 --no-wait", "node evacuate n1 --no-wait", "node evacuate n9", "operation list", "node stop n2 --detach --evacuate", "node stop n2 --dry-run --evacuate", "node stop n2 --detach --no-wait",
		"node freeze n3 --evacuate --no-wait", "operation list --all -o json")
	r.Change("n2 has left, n3 was evicted", func(st *statepb.State) {
		st.NodeStatus["n2"].Phase, st.NodeStatus["n3"].Phase = statepb.NodePhase_NODE_PHASE_DOWN, statepb.NodePhase_NODE_PHASE_FAULTED
		st.View.Members = st.View.Members[:1]
		st.Events = append(st.Events,
			&v1.Event{Number: st.NextEvent + 1, TimeMs: r.Site.Now + 900, Code: "node.left", Node: "n2",
				Message: "n2 has left the cluster"},
			&v1.Event{Number: st.NextEvent + 2, TimeMs: r.Site.Now + 950, Code: "node.evicted", Node: "n3",
				Severity: v1.Severity_SEVERITY_ERROR, Message: "n3 was evicted: silent on both links for 1.002s"})
		st.NextEvent += 2
	})
	r.Do("node list", "node show n2", "explain node n3")
	r.Golden("nodeops")
}

func TestSimulations(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	back, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	bundled, err := os.ReadFile("testdata/bundled.yaml")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("add.yaml", "kind: Group\nname: extra\nsystemList: [n3, n1]\nautoStartList: [n3]\nresources:\n- {name: extra-file, type: FileOnOff, attributes: {PathName: /run/extra}}\n")
	write("bad.yaml", "kind: Group\nname: extra\nsystemList: [n7]\n")
	write("bundled.yaml", string(bundled))
	write("broken.yaml", "kind: Group\nnane: extra\n")
	r.Do("simulate --fail n2",
		"simulate --fail n2 --join n2 --switch shop@n2 --freeze n3 --freeze shop --fail n1 --unfreeze shop",
		"simulate --fault shop-server --clear shop@n1", "simulate --offline watch@n2 --online watch@n2",
		"simulate --stop n3 --evacuate n2", "simulate --apply add.yaml --fail n3 --switch extra@n1", "simulate --apply bad.yaml", "simulate --apply broken.yaml", "simulate --apply none.yaml", "simulate --switch extra",
		"simulate --freeze nobody", "simulate --disable db@n3 --switching-off shop --fail n2")
	r.Do("cluster snapshot snap.yaml", "cluster snapshot snap.yaml", "cluster backup snap.bin",
		"simulate --snapshot snap.yaml --fail n1,n2 -o json", "simulate --snapshot snap.yaml -f add.yaml --fail n1",
		"simulate --snapshot add.yaml --fail n1")
	live := r.Site.Run(t, "simulate", "--fail", "n2", "--switch", "shop")
	r.Site.Close()
	for _, snap := range []string{"snap.yaml", "snap.bin"} {
		if got := holdfast.Run(t, "simulate", "--snapshot", snap, "--fail", "n2", "--switch", "shop"); got != live {
			t.Errorf("on %s:\n%s\nlive:\n%s", snap, got, live)
		}
	}
	text, err := os.ReadFile("snap.yaml")
	if err != nil {
		t.Fatal(err)
	}
	write("gone.yaml", strings.Replace(string(text), "node: n2\n", "node: n7\n", 1))
	write("cut.yaml", string(text[:len(text)/2])+"\n  nonsense")
	write("other.yaml", strings.Replace(string(text), "snapshot/1", "snapshot/9", 1))
	r.Do("simulate --snapshot gone.yaml --fail n1", "simulate --snapshot other.yaml --fail n1",
		"simulate --snapshot nowhere.yaml --fail n1")
	got := holdfast.Run(t, "simulate", "--snapshot", "cut.yaml", "--fail", "n1")
	if !strings.Contains(got, "cut.yaml") || !strings.HasSuffix(got, "exit 2\n") {
		t.Errorf("half a snapshot:\n%s", got)
	}
	r.Do("simulate -f bundled.yaml --fail n1 --join n1")
	t.Chdir(back)
	r.Golden("simulations")
}

func TestDryRunsKnowTheDrills(t *testing.T) {
	for _, c := range []struct{ node, unready, want string }{
		{"n2", "there is no /bin/shop", "; but n2 is not ready for shop: shop-server: there is no /bin/shop"},
		{"n1", "it can't migrate to n2: no key", "; but n1 is not ready to send shop: shop-server: it can't"},
		{"n1", "it can't migrate to n3: no key", ""},
		{"n2", "it can't migrate to n1: no key", ""},
	} {
		for _, command := range []string{"node evacuate n1", "node stop n1 --evacuate", "group switch shop --to n2"} {
			r := holdfast.NewWide(t).Record(t)
			r.Change("a drill has failed", func(st *statepb.State) {
				st.GroupStatus["shop"].Nodes[c.node].Resources["shop-server"].Unready = c.unready
			})
			r.Do(command + " --dry-run")
			got, want := r.String(), c.want
			if command == "node evacuate n1" && strings.Contains(want, "n2 is not ready for") { // it takes n3 instead
				want = "not there: n2 is not ready (shop-server: there is no /bin/shop)"
			}
			if !strings.Contains(got, want) || want == "" && strings.Contains(got, "is not ready") {
				t.Errorf("want %q in\n%s", want, got)
			}
		}
	}
}
