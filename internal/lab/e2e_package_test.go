package lab

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// A package of Serviceguard, walked through what can happen to it.
func TestPackage(t *testing.T) {
	s := newSite(t, Options{})
	addr := s.rec.Plan.service().Addr().Next().String()
	file := filepath.Join(s.Dir(), "pack.yaml")
	s.must(os.WriteFile(file, []byte(`kind: Package
name: pack
nodeName: [n1, n2, n3]
ipAddress: [`+addr+`/24]
services:
- {name: svc, cmd: /bin/sleep 98765, restart: 1}
`), 0o600))
	s.cli("n3", "apply", "-f", file)
	at := func(want, not string) {
		t.Helper()
		if got := s.await("pack", not); got != want {
			t.Fatalf("pack is online on %s, not on %s", got, want)
		}
	}
	at("n1", "")
	isService := func(argv []string) bool { return len(argv) == 2 && argv[1] == "98765" }

	// A service dies, is restarted as often as it may be, and then the package moves; its node stays disabled.
	s.killTwice("n1", "pack", isService)
	at("n2", "n1")
	s.awaitCLI("n3", "holdfast group enable pack --node n1", "explain", "group", "pack")
	s.cli("n3", "package", "enable", "pack", "--node", "n1")

	// Its address is restored three times. Then it moves, and the first node that may run it is n1 again.
	for !s.hasAddress("n1", addr) {
		_, _ = s.Output(s.ctx, "n2", "ip", "address", "delete", addr+"/24", "dev", "eth0") // it may not be back yet
	}
	at("n1", "n2")

	// Halted, and started in part: the address without the service.
	s.cli("n3", "package", "halt", "pack")
	s.cli("n3", "resource", "online", "pack-ip-"+addr, "--node", "n3")
	if !s.hasAddress("n3", addr) {
		t.Error("the address was not brought online by itself")
	}
	if pids, err := s.find("n3", isService); err != nil || len(pids) > 0 {
		t.Errorf("the service runs: %v, %v", pids, err)
	}
	s.cli("n3", "package", "halt", "pack")
	if s.hasAddress("n3", addr) {
		t.Error("the address is still there when the package has been halted")
	}
	s.cli("n3", "package", "enable", "pack") // which starts it
	at("n1", "")

	// Its node dies.
	_, err := s.Kill("n1")
	s.must(err)
	at("n2", "n1")
	s.must(s.Start("n1"))
	s.settle()
}

func (s *site) hasAddress(node, addr string) bool {
	s.t.Helper()
	out, err := s.Output(s.ctx, node, "ip", "-o", "address")
	s.must(err)
	return slices.ContainsFunc(strings.Fields(string(out)), func(w string) bool {
		p, err := netip.ParsePrefix(w)
		return err == nil && p.Addr().String() == addr
	})
}

// What administrators do with nodes and groups, and what else can go wrong with a resource.
func TestMoreFlows(t *testing.T) {
	f := newFlows(t)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *flows)
	}{
		{"offline-hangs", flowOfflineHangs}, {"confidence-interval", flowConfInterval}, {"auto-restart-off", flowAutoRestartOff},
		{"triggers-of-resources", flowResourceTriggers}, {"triggers-before", flowPreTriggers}, {"maintenance", flowMaintenance},
		{"evacuate", flowEvacuate}, {"detach", flowDetach},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, f) })
	}
}

// Offline hangs, is killed and cleaned up after.
func flowOfflineHangs(t *testing.T, f *flows) {
	x := f.group(t, "offh", auto, ", offlineTimeout: 1s")
	x.online("n1")
	x.behave("r.stop.hang.n1")
	x.do("group", "switch", "offh", "--to", "n2")
	x.online("n2")
	if x.exists("n1", "r") {
		t.Error("it still runs on n1")
	}
}

// A resource that was well for a while has all its restarts again.
func flowConfInterval(t *testing.T, f *flows) {
	x := f.group(t, "conf", auto, ", restartLimit: 1, confInterval: 200ms")
	x.online("n1")
	for _, want := range []string{"n1 n1", "n1 n1 n1", "n1 n1 n1 n1"} {
		x.is("there on n1", func(*v1.GroupInfo) bool { return x.exists("n1", "r") }) // a start is noted before that
		// Longer than the interval, which is what this is about. A machine that stands still uses up only one pause.
		for range 10 {
			x.pause(100 * time.Millisecond)
		}
		x.die("n1", "r")
		for end := time.Now().Add(patience); x.starts("r") != want && time.Now().Before(end); {
			x.must(retry.Sleep(x.ctx, 20*time.Millisecond))
		}
		x.started("r", want)
		x.online("n1")
	}
}

// AutoRestart 0: the group stays down when what had failed everywhere is back.
func flowAutoRestartOff(t *testing.T, f *flows) {
	path := "/run/flow-norestart"
	x := &flow{f, t, "norestart"}
	x.run("n1", "touch", path)
	file := filepath.Join(f.dir, "norestart.yaml")
	f.must(os.WriteFile(file, []byte("kind: Group\nname: norestart\nsystemList: [n1]\nautoStartList: [n1]\nautoRestart: 0\nresources:\n"+
		"- name: norestart-p\n  type: FileNone\n  attributes: {PathName: "+path+"}\n  limits: {monitorInterval: 100ms}\n"+
		"- name: norestart-f\n  type: FileOnOff\n  requires: [norestart-p]\n  attributes: {PathName: /run/flow-norestart-f}\n"), 0o600))
	x.do("apply", "-f", file)
	x.online("n1")
	x.run("n1", "rm", path)
	x.event("group.nofailover", "autoRestart of norestart is off")
	x.run("n1", "touch", path)
	x.event("resource.online", "norestart-p")
	x.state(v1.GroupState_GROUP_STATE_OFFLINE)
	x.do("group", "online", "norestart")
	x.online("n1")
	x.do("group", "offline", "norestart") // it has no other node, which others are evacuated to
}

// hooks are trigger programs that write down that they ran.
func (f *flows) hooks(t *testing.T, names ...string) string {
	t.Helper()
	dir := filepath.Join(f.dir, "hooks")
	f.must(os.MkdirAll(dir, 0o755))
	for _, name := range names {
		f.must(os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\necho \"$(hostname) $*\" >>"+f.dir+"/said."+name+"\n"), 0o755))
	}
	return "\ntriggersEnabled: [" + strings.Join(names, ", ") + "]\ntriggerPath: " + dir
}

// What happens to a node is told once, by the first member that is left.
func TestNodeTriggers(t *testing.T) {
	f := newFlows(t)
	file := filepath.Join(f.dir, "cluster.yaml")
	whole := strings.Replace(f.cli("n3", "export"), "kind: Cluster", "kind: Cluster"+f.hooks(t, "sysoffline", "sysjoin"), 1)
	f.must(os.WriteFile(file, []byte(whole), 0o600))
	f.cli("n3", "apply", "-f", file)
	x := &flow{f, t, ""}
	_, err := f.Kill("n1")
	f.must(err)
	x.said("sysoffline", "n1 FAULTED")
	f.must(f.Start("n1"))
	x.said("sysjoin", "n1 RUNNING")
	said, err := os.ReadFile(filepath.Join(f.dir, "said.sysoffline"))
	f.must(err)
	if want := "n2 sysoffline n1 FAULTED\n"; string(said) != want {
		t.Errorf("it was run as %q, not once as %q", said, want)
	}
	f.settle()
}

// What happens to a resource is told on its node.
func flowResourceTriggers(t *testing.T, f *flows) {
	x := f.group(t, "told", auto+f.hooks(t, "resrestart", "resnotoff", "violation"), ", restartLimit: 1")
	x.online("n1")
	x.die("n1", "r")
	x.said("resrestart", "n1") // as the restart begins
	x.restarted("n1", "r")
	x.online("n1")
	x.rise("n2", "r")
	x.said("violation", "n2")
	x.is("offline on n2", func(*v1.GroupInfo) bool { return !x.exists("n2", "r") })
	x.behave("r.stop.lie.n1")
	x.behave("r.clean.fail.n1")
	x.do("group", "offline", "told", "--no-wait")
	x.said("resnotoff", "n1")
	x.heal("r.clean.fail.n1")
	x.heal("r.stop.lie.n1")
}

// Preswitch runs where a group is switched to, preoffline where it leaves, and both are waited for.
func flowPreTriggers(t *testing.T, f *flows) {
	x := f.group(t, "pre", auto+f.hooks(t, "preoffline", "preswitch"), "")
	x.online("n1")
	x.do("group", "switch", "pre", "--to", "n2")
	x.online("n2")
	x.said("preswitch", "n2")
	x.said("preoffline", "n1")
}

// Faults are ignored in maintenance, and it ends only when the group is well.
func flowMaintenance(t *testing.T, f *flows) {
	x := f.group(t, "maint", auto, "")
	x.online("n1")
	x.do("group", "switching", "off", "maint")
	x.do("group", "maintenance", "on", "maint")
	x.die("n1", "r")
	x.is("seen down", func(g *v1.GroupInfo) bool { return g.GetState() != online })
	x.started("r", "n1")
	x.rise("n1", "r")
	x.online("n1")
	x.do("group", "maintenance", "off", "maint")
	x.do("group", "switching", "on", "maint")
	x.started("r", "n1")
}

// Groups leave a node that stays a member.
func flowEvacuate(t *testing.T, f *flows) {
	x := f.group(t, "evac", auto, "")
	x.online("n1")
	x.do("node", "evacuate", "n1")
	x.online("n2")
	x.do("group", "switch", "evac", "--to", "n1") // it is no longer being evacuated
	x.online("n1")
}

// What runs on a node that is detached goes on, is started nowhere else, and is adopted when the node is back.
func flowDetach(t *testing.T, f *flows) {
	x := f.group(t, "apart", auto, "")
	x.online("n1")
	x.do("node", "stop", "n1", "--detach")
	x.is("known to go on", func(g *v1.GroupInfo) bool {
		return slices.ContainsFunc(g.GetHolds(), func(h *v1.Hold) bool { return h.GetKind() == v1.HoldKind_HOLD_KIND_DETACHED })
	})
	if !x.exists("n1", "r") {
		t.Error("it was stopped")
	}
	x.must(x.Start("n1"))
	x.online("n1")
	x.started("r", "n1")
}

// newFlows is a lab whose groups have resources that misbehave as they are told.
func newFlows(t *testing.T) *flows {
	t.Helper()
	s := newSite(t, Options{})
	f := &flows{s, filepath.Join(s.Dir(), "flows")}
	s.must(os.Mkdir(f.dir, 0o755))
	script, err := samples.ReadFile("samples/flow.sh")
	s.must(err)
	s.must(os.WriteFile(filepath.Join(f.dir, "flow.sh"), script, 0o755))
	return f
}
