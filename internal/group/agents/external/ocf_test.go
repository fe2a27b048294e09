package external

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const (
	isUnknown = v1.ResourceState_RESOURCE_STATE_UNKNOWN
	isBroken  = v1.ResourceState_RESOURCE_STATE_FAULTED
)

// programmed is a resource of a type that is carried out by programs.
type programmed struct {
	*agenttest.Rig
	typ        *v1.ResourceType
	attributes map[string]string
}

// imported is a resource of a type of the package of agents.
func imported(t *testing.T, r *agenttest.Rig, name string, attributes map[string]string) programmed {
	t.Helper()
	typ, _, err := ImportOCF(t.Context(), name, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(stateDir(r.Host)); err != nil {
			t.Error(err)
		}
	})
	return programmed{Rig: r, typ: typ, attributes: attributes}
}

func (p programmed) ask(c agent.Call) agent.Result {
	p.T.Helper()
	c.Type, c.Definition = p.typ.GetName(), p.typ
	c.Attributes = map[string]string{}
	for _, a := range p.typ.GetAttributes() {
		if a.GetDefault() != "" {
			c.Attributes[a.GetName()] = a.GetDefault()
		}
	}
	for k, v := range p.attributes {
		c.Attributes[k] = v
	}
	return p.Call(c)
}

func (p programmed) must(e agent.EntryPoint) agent.Result {
	p.T.Helper()
	r := p.ask(agent.Call{Entry: e, Watch: true})
	if r.Err != "" || r.TimedOut {
		p.T.Fatalf("%s: %+v", e, r)
	}
	return r
}

func (p programmed) want(state v1.ResourceState) agent.Result {
	p.T.Helper()
	r := p.must(agent.Monitor)
	if r.State != state {
		p.T.Fatalf("monitor says %s, not %s: %s", r.State, state, r.Message)
	}
	return r
}

// life goes through what is asked of every agent: all entry points may be repeated.
func (p programmed) life() {
	p.T.Helper()
	p.want(agenttest.Offline)
	for range 2 {
		p.must(agent.Online)
		p.want(agenttest.Online)
	}
	for range 2 {
		p.must(agent.Offline)
		p.want(agenttest.Offline)
	}
	p.must(agent.Online)
	p.want(agenttest.Online)
	for range 2 {
		p.must(agent.Clean)
		p.want(agenttest.Offline)
	}
}

// The template agent, from its description to its death, with and without control groups.
func TestOCFDummy(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		p := imported(t, r, "heartbeat:Dummy", nil)
		p.life()
		p.must(agent.Online)
		state := filepath.Join(stateDir(r.Host), "Dummy-app.state")
		if _, err := os.Stat(state); err != nil {
			t.Fatalf("its state is elsewhere: %v", err)
		}
		p.want(agenttest.Online)
		if err := os.Remove(state); err != nil {
			t.Fatal(err)
		}
		// No probe: it was online, so the agent says why it is not any more.
		if r := p.want(agenttest.Offline); r.Message != "Dummy monitor: not running (7): No process state file found" {
			t.Errorf("message %q", r.Message)
		}
		if r := p.want(agenttest.Offline); r.Message != "Dummy monitor: not running (7)" {
			t.Errorf("message of a probe %q", r.Message)
		}
		if r := p.ask(agent.Call{Entry: agent.Action, Name: "validate-all"}); r.Err != "" {
			t.Errorf("%+v", r)
		}
		if !p.typ.GetMigrate() {
			t.Error("it can't be moved while it runs")
		}
		p.must(agent.Online)
		if r := p.ask(agent.Call{Entry: agent.Migrate, Peer: "n2"}); r.Err != "" {
			t.Errorf("%+v", r)
		}
		p.want(agenttest.Offline)
		if r := p.ask(agent.Call{Entry: agent.Receive, Peer: "n2"}); r.Err != "" {
			t.Errorf("%+v", r)
		}
		p.want(agenttest.Online)
		p.must(agent.Offline)
		for _, name := range []string{"start", "promote", "../Dummy", ""} {
			if r := p.ask(agent.Call{Entry: agent.Action, Name: name}); !strings.Contains(r.Err, "has no action") {
				t.Errorf("action %q: %+v", name, r)
			}
		}
		p.attributes = map[string]string{"state": "/nowhere/state", "fake": "x"}
		if r := p.ask(agent.Call{Entry: agent.Action, Name: "validate-all"}); !strings.Contains(r.Err,
			"parameters not valid on this node (2): State file \"/nowhere/state\" is not writable") {
			t.Errorf("%+v", r)
		}
		if r := p.ask(agent.Call{Entry: agent.Online}); !strings.Contains(r.Err, "Dummy start: ") || r.TimedOut {
			t.Errorf("%+v", r)
		}
		if r := p.ask(agent.Call{Entry: agent.AttrChanged, Changed: []string{"fake"}}); r.Err != "" {
			t.Errorf("%+v", r)
		}
	})
}

// An address in a network of its own, also one that others have taken away.
func TestOCFIPaddr2(t *testing.T) {
	if !agenttest.InNetwork(t) {
		return
	}
	agenttest.NewPeer(t)
	link := agenttest.Must(netlink.LinkByName("eth0"))
	if err := netlink.AddrAdd(link, agenttest.Must(netlink.ParseAddr("192.0.2.1/24"))); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, "cgroups")
	changed := map[string]bool{}
	r.Host.Changed = func(group string) { changed[group] = true }
	p := imported(t, r, "IPaddr2", map[string]string{"ip": "192.0.2.40"})
	has := func() bool {
		all := agenttest.Must(netlink.AddrList(link, netlink.FAMILY_V4))
		return slices.ContainsFunc(all, func(a netlink.Addr) bool { return a.IPNet.String() == "192.0.2.40/24" })
	}
	p.life()
	p.must(agent.Online)
	if !has() {
		t.Fatal("the address is not there")
	}
	p.want(agenttest.Online)
	// Guard can take it down, wherever it is.
	protect := agenttest.Must(r.Host.Protect(&v1.Group{Name: "web",
		Resources: []*v1.Resource{{Name: "app", Type: p.typ.GetName()}}}, nil))
	if !slices.Equal(protect.GetAddresses(), []string{"192.0.2.40/32 "}) || len(changed) != 0 {
		t.Errorf("guard is told %v, of changes in %v", protect, changed)
	}
	// A host that begins anew and finds it online has guard told.
	r.Reopen()
	r.Host.Changed = func(group string) { changed[group] = true }
	if p.want(agenttest.Online); !changed["web"] {
		t.Error("guard is not told")
	}
	if err := netlink.AddrDel(link, agenttest.Must(netlink.ParseAddr("192.0.2.40/24"))); err != nil {
		t.Fatal(err)
	}
	p.want(agenttest.Offline)
	p.must(agent.Clean)
	p.attributes = map[string]string{"ip": "not an address"}
	if r := p.ask(agent.Call{Entry: agent.Online}); !strings.Contains(r.Err, "IPaddr2 start: ") ||
		r.Verdict == v1.Verdict_VERDICT_UNSPECIFIED {
		t.Errorf("%+v", r)
	}
	p.attributes = nil
	if r := p.ask(agent.Call{Entry: agent.Online}); !strings.Contains(r.Err, "ip is missing") {
		t.Errorf("%+v", r)
	}
}

// A file system of the kernel: mounted, unmounted although somebody is in it, and taken away by others.
func TestOCFFilesystem(t *testing.T) {
	if !agenttest.InNamespaces(t, syscall.CLONE_NEWNS) {
		return
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, "cgroups")
	dir := t.TempDir()
	p := imported(t, r, "Filesystem", map[string]string{"device": "holdfast-test", "directory": dir, "fstype": "tmpfs"})
	mounted := func() bool {
		b := agenttest.Must(os.ReadFile("/proc/self/mounts"))
		return strings.Contains(string(b), "holdfast-test "+dir+" tmpfs")
	}
	p.life()
	p.must(agent.Online)
	if !mounted() {
		t.Fatal("it is not mounted")
	}
	user := exec.Command("/bin/sleep", "1000")
	user.Dir = dir
	if err := user.Start(); err != nil {
		t.Fatal(err)
	}
	p.must(agent.Offline)
	if err := user.Wait(); err == nil || mounted() {
		t.Fatalf("%v; mounted: %v", err, mounted())
	}
	p.must(agent.Online)
	p.want(agenttest.Online)
	if err := unix.Unmount(dir, 0); err != nil {
		t.Fatal(err)
	}
	p.want(agenttest.Offline)
	p.attributes["directory"] = "/proc/self/no"
	if r := p.ask(agent.Call{Entry: agent.Online}); r.Err == "" {
		t.Errorf("%+v", r)
	}
}

// Agents are told that they run on several nodes at once, as Pacemaker tells clones, and refuse what destroys data
// then.
func TestOCFClone(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	p := imported(t, r, "Filesystem", map[string]string{"device": agenttest.Disk(t), "directory": t.TempDir(),
		"fstype": "ext4"})
	several := agent.Call{Entry: agent.Online, Instances: 3, Instance: 1}
	res := p.ask(several)
	if !strings.Contains(res.Err, "NOT cluster-aware") || res.Verdict != v1.Verdict_VERDICT_NOWHERE {
		t.Fatalf("%+v", res)
	}
	p.want(agenttest.Offline)
	p.attributes["force_clones"] = "true"
	if res := p.ask(several); res.Err != "" {
		t.Fatalf("%+v", res)
	}
	p.must(agent.Offline)
	delete(p.attributes, "force_clones")
	p.life() // in a failover group

	clone := func(name string, c agent.Call) (env []string) {
		c.Definition = &v1.ResourceType{Agent: &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Provider: "heartbeat",
			Agent: name}}}
		o := ocfAgent{adapter: adapter{Place: host.Place{Host: r.Host, Group: "web", Resource: "app"}, call: c}}
		for _, v := range agenttest.Must(o.prepare("start", time.Minute, 0)).Env {
			if after, ok := strings.CutPrefix(v, "OCF_RESKEY_CRM_meta_clone"); ok {
				env = append(env, after)
			}
		}
		return env
	}
	if env := clone("Dummy", several); !slices.Equal(env, []string{"=1", "_max=3", "_node_max=1"}) {
		t.Errorf("%q", env)
	}
	if env := clone("Dummy", agent.Call{Instances: 1}); env != nil {
		t.Errorf("a failover group: %q", env)
	}
	if env := clone("IPaddr2", several); env != nil { // it would share one address among all
		t.Errorf("an address of each node's own: %q", env)
	}
}

// A daemon: it runs in the control group of its resource, its death is told, and its deep monitor asks it.
func TestOCFNginx(t *testing.T) {
	r := newRig(t, "cgroups")
	dir := t.TempDir()
	l := agenttest.Must(net.Listen("tcp", "127.0.0.1:0"))
	address := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(dir, "nginx.conf")
	text := fmt.Sprintf("daemon on;\npid %s/pid;\nerror_log %s/log;\nworker_processes 1;\nevents {}\nhttp {\n "+
		"access_log off;\n server {\n  listen %s;\n  location /nginx_status { stub_status; }\n }\n}\n", dir, dir,
		address)
	if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	_, port, _ := strings.Cut(address, ":")
	p := imported(t, r, "nginx", map[string]string{
		"configfile": config, "httpd": "/usr/sbin/nginx", "port": port,
		"status10url": "http://" + address + "/nginx_status",
	})
	p.life()
	p.must(agent.Online)
	p.want(agenttest.Online)
	m := r.Members()
	if len(m) < 2 {
		t.Fatalf("%d processes in its control group", len(m))
	}
	if res := p.ask(agent.Call{Entry: agent.Monitor, Deep: true, Watch: true}); res.State != agenttest.Online {
		t.Fatalf("%+v", res)
	}
	resp, err := http.Get("http://" + address + "/nginx_status")
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	main := host.Roots(m)
	if len(main) != 1 {
		t.Fatalf("%d processes lead the others", len(main))
	}
	if err := main[0].Signal(unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if n := r.Notice(); n.What != fmt.Sprintf("process %d has ended", main[0].Pid) {
		t.Fatalf("%+v", n)
	}
	agenttest.Until(t, "the agent sees it, once init has reaped it", func() bool {
		res := p.ask(agent.Call{Entry: agent.Monitor, Watch: true})
		return res.State == agenttest.Offline || res.State == isBroken
	})
	p.must(agent.Clean)
	if m := r.Members(); len(m) != 0 {
		t.Fatalf("clean left %v", m)
	}
	p.want(agenttest.Offline)
	if err := os.WriteFile(config, []byte("this is no configuration"), 0o644); err != nil {
		t.Fatal(err)
	}
	if res := p.ask(agent.Call{Entry: agent.Online}); res.Err == "" {
		t.Errorf("%+v", res)
	}
}

// Other agents of the package that need nothing of the machine.
func TestOCFOthers(t *testing.T) {
	r := newRig(t, "cgroups")
	for name, attributes := range map[string]map[string]string{
		"Delay":    {"startdelay": "0", "stopdelay": "0", "mondelay": "0"},
		"anything": {"binfile": "/bin/sleep", "cmdline_options": "1000", "pidfile": filepath.Join(t.TempDir(), "pid")},
		"symlink":  {"link": filepath.Join(t.TempDir(), "link"), "target": "/etc/hostname"},
	} {
		t.Run(name, func(t *testing.T) {
			p := imported(t, r, name, attributes)
			p.T = t
			p.life()
		})
	}
}

// Nothing is left in the control groups and on the machine, whatever was done.
func TestOCFLeavesNothing(t *testing.T) {
	r := newRig(t, "cgroups")
	p := imported(t, r, "anything", map[string]string{"binfile": "/bin/sleep", "cmdline_options": "1000",
		"pidfile": filepath.Join(t.TempDir(), "pid")})
	p.must(agent.Online)
	m := r.Members()
	p.must(agent.Offline)
	for _, m := range m {
		if m.Alive() {
			t.Errorf("process %d is still there", m.Pid)
		}
	}
	files := agenttest.Must(os.ReadDir(r.Host.RecordsDir()))
	if len(files) != 0 {
		t.Errorf("records are left: %v", files)
	}
	if len(adapterMemories.Of(r.Host).adapted) != 0 {
		t.Errorf("remembered: %v", adapterMemories.Of(r.Host).adapted)
	}
	p = imported(t, r, "IPaddr2", map[string]string{"ip": "192.0.2.9"})
	p.ask(agent.Call{Entry: agent.Monitor})
	if p.must(agent.Close); len(adapterMemories.Of(r.Host).adapted) != 0 {
		t.Errorf("remembered: %v", adapterMemories.Of(r.Host).adapted)
	}
}

// fakeOCF makes an agent of a shell script. The action is $1.
func fakeOCF(t *testing.T, r *agenttest.Rig, lines ...string) programmed {
	t.Helper()
	root := t.TempDir()
	dir := filepath.Join(root, "resource.d", "test")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "fake"), []byte("#!/bin/sh\n"+strings.Join(lines, "\n")+"\n"),
		0o755); err != nil {
		t.Fatal(err)
	}
	r.Host.OCFRoot = root
	t.Cleanup(func() { _ = os.RemoveAll(stateDir(r.Host)) })
	return programmed{Rig: r, typ: &v1.ResourceType{
		Name: "ocf-test-fake", Agent: &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Provider: "test", Agent: "fake"}},
		Attributes:       []*v1.Attribute{{Name: "a"}, {Name: "b"}, {Name: ocfCheckLevel, Default: "20"}},
		Limits:           &v1.Limits{MonitorInterval: attr.Seconds(7)},
		SupportedActions: []string{"validate-all", "reload"},
	}}
}

// What each exit status means, where the resource is expected online and where it is not.
func TestOCFStatuses(t *testing.T) {
	r := newRig(t, "sessions")
	status := filepath.Join(t.TempDir(), "status")
	p := fakeOCF(t, r, "test \"$1\" = stop && exit 0",
		"echo ocf-exit-reason:one >&2; echo noise; echo ocf-exit-reason:because >&2; exit $(cat "+status+")")
	set := func(n int) {
		if err := os.WriteFile(status, fmt.Append(nil, n), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const here, nowhere = v1.Verdict_VERDICT_NOT_HERE, v1.Verdict_VERDICT_NOWHERE
	for _, row := range []struct {
		status           int
		probe, monitored v1.ResourceState
		verdict          v1.Verdict
	}{
		{0, agenttest.Online, agenttest.Online, 0},
		{1, isBroken, isBroken, 0},
		{2, isUnknown, isBroken, here},
		{3, isUnknown, isBroken, here},
		{4, isUnknown, isBroken, here},
		{5, agenttest.Offline, isBroken, here},
		{6, isUnknown, isBroken, nowhere},
		{7, agenttest.Offline, agenttest.Offline, 0},
		{8, agenttest.Online, agenttest.Online, 0},
		{9, isBroken, isBroken, 0},
		{127, isBroken, isBroken, 0},
		{190, agenttest.Online, agenttest.Online, 0},
		{191, agenttest.Online, agenttest.Online, 0},
	} {
		for _, expected := range []bool{false, true} {
			set(0)
			if p.must(agent.Offline); expected {
				p.must(agent.Online)
			}
			set(row.status)
			res := p.ask(agent.Call{Entry: agent.Monitor})
			want := row.probe
			if expected {
				want = row.monitored
			}
			if res.State != want || res.Verdict != row.verdict || res.Err != "" {
				t.Errorf("%d, expected online %v: %+v", row.status, expected, res)
			}
			if row.status != 0 && !strings.HasSuffix(res.Message, fmt.Sprintf("(%d): because", row.status)) &&
				!strings.HasSuffix(res.Message, "status 127: because") {
				t.Errorf("%d: message %q", row.status, res.Message)
			}
		}
		set(row.status)
		p.must(agent.Offline)
		if res := p.ask(agent.Call{Entry: agent.Online}); (res.Err == "") != (row.status == 0) ||
			res.Verdict != row.verdict {
			t.Errorf("start %d: %+v", row.status, res)
		}
	}
}

// What an agent is given.
func TestOCFEnvironment(t *testing.T) {
	r := newRig(t, "sessions")
	dir := t.TempDir()
	p := fakeOCF(t, r, "env >"+dir+"/$1", "exit 0")
	p.attributes = map[string]string{"a": "x y'z", "b": ""}
	read := func(action string) map[string]string {
		out := map[string]string{}
		for _, line := range strings.Split(string(agenttest.Must(os.ReadFile(filepath.Join(dir, action)))), "\n") {
			name, value, _ := strings.Cut(line, "=")
			out[name] = value
		}
		return out
	}
	check := func(action string, want map[string]string, unset ...string) {
		t.Helper()
		have := read(action)
		for k, v := range want {
			if have[k] != v {
				t.Errorf("%s: %s is %q, not %q", action, k, have[k], v)
			}
		}
		for _, k := range unset {
			if v, set := have[k]; set {
				t.Errorf("%s: %s is set: %q", action, k, v)
			}
		}
	}
	p.ask(agent.Call{Entry: agent.Monitor, Timeout: 13 * time.Second})
	check("monitor", map[string]string{
		"OCF_ROOT": r.Host.OCFRoot, "OCF_RA_VERSION_MAJOR": "1", "OCF_RESOURCE_INSTANCE": "app",
		"OCF_RESOURCE_TYPE": "fake", "OCF_RESOURCE_PROVIDER": "test",
		"OCF_RESKEY_a": "x y'z", "OCF_CHECK_LEVEL": "0", "OCF_RESKEY_CRM_meta_timeout": "13000",
		"OCF_RESKEY_CRM_meta_interval": "0",
		"HA_RSCTMP":                    stateDir(r.Host), "OCF_RESKEY_CRM_meta_on_node": "n1", "HOLDFAST_GROUP": "web",
	}, "OCF_RESKEY_b", "OCF_RESKEY_OCF_CHECK_LEVEL", "LD_LIBRARY_PATH")
	p.ask(agent.Call{Entry: agent.Monitor, Deep: true})
	check("monitor", map[string]string{"OCF_CHECK_LEVEL": "20", "OCF_RESKEY_CRM_meta_interval": "7000"})
	p.ask(agent.Call{Entry: agent.Online})
	check("start", map[string]string{"OCF_RESKEY_CRM_meta_interval": "0", "OCF_RESKEY_CRM_meta_name": "start"},
		"OCF_CHECK_LEVEL")
	p.ask(agent.Call{Entry: agent.Migrate, Peer: "n2"})
	check("migrate_to", map[string]string{"OCF_RESKEY_CRM_meta_migrate_source": "n1",
		"OCF_RESKEY_CRM_meta_migrate_target": "n2"})
	p.ask(agent.Call{Entry: agent.Receive, Peer: "n2"})
	check("migrate_from", map[string]string{"OCF_RESKEY_CRM_meta_migrate_source": "n2",
		"OCF_RESKEY_CRM_meta_migrate_target": "n1"})
	p.ask(agent.Call{Entry: agent.AttrChanged})
	check("reload", nil)
	p.ask(agent.Call{Entry: agent.Clean, CleanReason: agent.UnexpectedOffline, Timeout: 20 * time.Second})
	check("stop", nil)
	if ms := read("stop")["OCF_RESKEY_CRM_meta_timeout"]; len(ms) != 4 {
		t.Errorf("clean gave stop %s ms of its 20 s", ms)
	}
	p.attributes["a"] = "a\x00b"
	if res := p.ask(agent.Call{Entry: agent.Offline}); !strings.Contains(res.Err, "zero byte") {
		t.Errorf("%+v", res)
	}
}

// Clean: the agent's word decides; where processes are in its way it is asked again without them.
func TestOCFClean(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		dir := t.TempDir()
		p := fakeOCF(t, r,
			"case $1 in",
			"start) setsid sleep 1000 </dev/null >/dev/null 2>&1 & echo $! >"+dir+"/pid",
			// setsid's arguments have that word too, and a process has no arguments in the middle of an exec.
			"  until grep -qsx sleep /proc/$!/comm && grep -qs sleep /proc/$!/cmdline; do :; done;;",
			"stop) echo x >>"+dir+"/stops; ! grep -qs sleep /proc/$(cat "+dir+"/pid)/cmdline || exit 1;;",
			"esac")
		begin := func() {
			t.Helper()
			if err := os.RemoveAll(dir + "/stops"); err != nil {
				t.Fatal(err)
			}
			p.must(agent.Online)
			if len(r.Members()) == 0 {
				t.Fatal("nothing runs")
			}
		}
		stops := func() int { return strings.Count(string(agenttest.Must(os.ReadFile(dir+"/stops"))), "x") }
		begin()
		if res := p.ask(agent.Call{Entry: agent.Clean, CleanReason: agent.UnexpectedOffline}); res.Err != "" ||
			stops() != 2 {
			t.Fatalf("%+v, %d stops", res, stops())
		}
		begin()
		if res := p.ask(agent.Call{Entry: agent.Clean, CleanReason: agent.OfflineHung}); res.Err != "" || stops() != 1 {
			t.Fatalf("%+v, %d stops", res, stops())
		}
		begin()
		if res := p.ask(agent.Call{Entry: agent.Offline}); !strings.Contains(res.Err, "fake stop: error (1)") ||
			len(r.Members()) == 0 {
			t.Fatalf("%+v", res)
		}
		p.must(agent.Clean)
		if m := r.Members(); len(m) != 0 {
			t.Fatalf("%v are left", m)
		}
	})
}

// A stop that fails for good, or hangs, is never called a success.
func TestOCFCleanFails(t *testing.T) {
	r := newRig(t, "sessions")
	p := fakeOCF(t, r, "test $1 != stop || exit 1")
	if res := p.ask(agent.Call{Entry: agent.Clean}); !strings.Contains(res.Err, "error (1)") {
		t.Fatalf("%+v", res)
	}
	p = fakeOCF(t, r, "test $1 != stop || sleep 1000")
	if res := p.ask(agent.Call{Entry: agent.Clean, CleanReason: agent.UnexpectedOffline,
		Timeout: 400 * time.Millisecond}); !res.TimedOut {
		t.Fatalf("%+v", res)
	}
}
