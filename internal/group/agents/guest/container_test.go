package guest

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/lab/busybox"
)

const idleShell = `/bin/sh -c 'trap "echo bye; exit" TERM; touch /data/up; sleep 1000 & wait'`

// A box is a container under test. Its /data is a directory of the test.
type box struct {
	*agenttest.Rig
	a    map[string]string
	data string
}

func newBox(t *testing.T, more map[string]string) *box {
	if os.Geteuid() != 0 {
		t.Skip("containers need root")
	}
	b := &box{Rig: newRig(t, "cgroups"), data: t.TempDir()}
	b.a = map[string]string{"RootFS": t.TempDir(), "Command": idleShell, "Mounts": b.data + ":/data",
		"Network": "none", "HealthCommand": "/bin/ls /data/up"}
	b.check(errors.Join(busybox.Install(b.a["RootFS"]), os.Chmod(b.data, 0o777)))
	maps.Copy(b.a, more)
	t.Cleanup(func() { b.succeed(agent.Clean); b.nothingLeft() })
	return b
}

func (b *box) check(err error) {
	b.T.Helper()
	if err != nil {
		b.T.Fatal(err)
	}
}

func (b *box) ask(c agent.Call) agent.Result {
	c.Type, c.Resource, c.Attributes, c.Watch, c.Timeout = containerType, "box", b.a, true, 50*time.Second
	return b.Call(c)
}

func (b *box) succeed(e agent.EntryPoint) agent.Result {
	b.T.Helper()
	r := b.ask(agent.Call{Entry: e})
	if r.Err != "" {
		b.T.Fatalf("%s: %+v", e, r)
	}
	return r
}

func (b *box) start() {
	b.T.Helper()
	b.check(os.RemoveAll(b.data + "/up"))
	b.succeed(agent.Online)
	b.is(agenttest.Online, "")
}

func (b *box) is(state v1.ResourceState, message string) {
	b.T.Helper()
	if r := b.succeed(agent.Monitor); r.State != state || !strings.Contains(r.Message, message) {
		b.T.Fatalf("want %s and %q: %+v", state, message, r)
	}
}

func (b *box) logged(want string) {
	b.T.Helper()
	if got := b.ask(agent.Call{Entry: agent.Action, Name: "logs"}).Output; !strings.Contains(got, want) {
		b.T.Errorf("the log lacks %q:\n%s", want, got)
	}
}

func (b *box) record() host.Record {
	return host.Place{Host: b.Host, Group: "web", Resource: "box"}.Record()
}

func (b *box) nothingLeft() {
	b.T.Helper()
	for _, pattern := range []string{
		b.Host.Bundle("box"), b.Host.ContainerDir("box"), b.Host.RunDir + "/containers/*/box",
		"/sys/fs/cgroup/*" + b.Host.ContainerCgroup("box"),
	} {
		if left := agenttest.Must(filepath.Glob(pattern)); len(left) > 0 {
			b.T.Errorf("left behind: %v", left)
		}
	}
}

// withBothRuntimes shows crun only version 2 of control groups, since it refuses most machines that have both. Its
// containers have no device filter: crun 1.8 needs CAP_SYS_RESOURCE to load one, which test machines may lack.
func withBothRuntimes(t *testing.T, test func(*testing.T, *box)) {
	crun := agenttest.Script(t, `test "$3" != run || sed -i 's/"devices":[^]]*]//' "$5/config.json"`,
		`test -e /sys/fs/cgroup/unified || exec crun "$@"`,
		`exec unshare -m sh -c 'mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup && exec crun "$@"' - "$@"`)
	t.Run("runc", func(t *testing.T) { test(t, newBox(t, nil)) })
	t.Run("crun", func(t *testing.T) { test(t, newBox(t, map[string]string{"Runtime": crun})) })
}

func TestContainerLife(t *testing.T) {
	withBothRuntimes(t, func(t *testing.T, b *box) {
		b.is(agenttest.Offline, "does not run")
		b.start()
		b.check(b.record().Init.Signal(unix.SIGKILL))
		b.Notice()
		b.is(agenttest.Offline, "status 137")

		b.start()
		before := b.record()
		b.Reopen()
		b.succeed(agent.Online)
		if b.is(agenttest.Online, ""); b.record() != before {
			t.Error("a new engine has restarted it")
		}
		b.check(os.Remove(b.data + "/up"))
		b.is(agenttest.Faulted, "No such file")
		if r := b.succeed(agent.Offline); r.KilledAfter != "" {
			t.Errorf("%+v", r)
		}
		b.logged("bye")
		b.nothingLeft()
	})
}

// H7, and H3.
func TestContainerIsGuarded(t *testing.T) {
	withBothRuntimes(t, func(t *testing.T, b *box) {
		p := agenttest.Must(b.Host.Protect(&v1.Group{Name: "web",
			Resources: []*v1.Resource{{Name: "box", Type: "Container"}}}, nil))
		b.start()
		b.Do("Process", agent.Online, map[string]string{"Inside": "box", "PathName": "/bin/sleep", "Arguments": "999"})
		first := b.record().Init
		for _, dir := range append([]string{p.Cgroup}, p.OtherCgroups...) {
			b.check(host.KillCgroup(t.Context(), dir))
		}
		if first.Running() {
			t.Fatal("UNSAFE: the container has survived what guard does")
		}
		b.is(agenttest.Offline, "")

		b.start()
		r := b.record()
		r.Starting = true
		b.check(host.Place{Host: b.Host, Group: "web", Resource: "box"}.Save(r))
		if b.Reopen(); r.Init.Running() {
			t.Error("an unfinished start was not undone")
		}
	})
}

func TestPausedContainerStopsInTime(t *testing.T) {
	b := newBox(t, map[string]string{"StopWait": "10ms"})
	b.start()
	b.check(exec.Command("runc", "--root", b.Host.RunDir+"/containers/runc", "pause", "box").Run())
	b.is(agenttest.Online, "paused")
	if r := b.succeed(agent.Offline); r.KilledAfter != "StopWait (10ms)" {
		t.Errorf("%+v", r)
	}
	b.nothingLeft()
}

func TestContainerLimits(t *testing.T) {
	b := newBox(t, map[string]string{"Memory": "32M", "CPUs": "0.5", "Tasks": "77", "ReadOnly": "true"})
	b.start()
	said := b.Call(agent.Call{Type: "Application", Entry: agent.Online, Attributes: map[string]string{
		"Inside": "box", "PidFiles": "/run/none", "WorkDir": "/sys/fs/cgroup",
		"StartProgram": `/bin/sh -c 'echo $(cat pids.max */pids.max cpu.max cpu/cpu.cfs_quota_us 2>/dev/null) ` +
			`$(cat memory.max memory/memory.limit_in_bytes 2>/dev/null) $(touch /new 2>&1) ` +
			`$(grep -c -e "memory:.*/box-" -e "0::.*/box-" /proc/self/cgroup) groups; exit 1'`,
	}}).Err
	groups := "2 groups"
	if host.Missing("/sys/fs/cgroup/memory") {
		groups = "1 groups"
	}
	for _, want := range []string{"77", "50000", "33554432", "Read-only", groups} {
		if !strings.Contains(said, want) {
			t.Errorf("no %q in: %s", want, said)
		}
	}
}

func TestServicesInsideOfAContainer(t *testing.T) {
	b := newBox(t, map[string]string{"Environment": "COLOUR=red", "Capabilities": "KILL DAC_OVERRIDE"})
	const report = `echo $(hostname) $(id -u) $COLOUR $(grep CapBnd /proc/self/status) >/data/said`
	const daemon = `sleep 1000 & echo $! >/data/pid; ` + report
	b.check(os.WriteFile(b.a["RootFS"]+"/control", []byte("#!/bin/sh\n"+report), 0o755))
	for kind, a := range map[string]map[string]string{
		"Process":        {"PathName": "/bin/sh", "Arguments": "-c '" + daemon + "'", "PidFile": "/data/pid"},
		"PackageService": {"Command": "/bin/sh -c '" + daemon + "; wait'"},
		"PackageScript":  {"Script": "/control"},
		"Application": {"StartProgram": "/bin/sh -c '" + daemon + "'", "PidFiles": "/data/pid", "User": "www",
			"MonitorProgram": "/bin/ls /data/pid", "StopProgram": "/bin/sh -c 'kill $(cat /data/pid)'"},
	} {
		t.Log(kind)
		a["Inside"] = "box"
		want := fmt.Sprintf("box %d red CapBnd: 0000000000000022\n", map[string]int{"www": 33}[a["User"]])
		online := func() {
			b.check(errors.Join(os.RemoveAll(b.data+"/said"), os.RemoveAll(b.data+"/pid")))
			b.Do(kind, agent.Online, a)
			var said []byte
			agenttest.Until(t, "it reports", func() bool {
				said,
					_ = os.ReadFile(b.data + "/said")
				return len(said) > 0
			})
			if b.WantState(kind, a, agenttest.Online); string(said) != want {
				t.Errorf("it says %q, want %q", said, want)
			}
		}
		b.WantState(kind, a, agenttest.Offline)
		b.start()
		online()
		b.Do(kind, agent.Offline, a)
		b.WantState(kind, a, agenttest.Offline)
		b.is(agenttest.Online, "")
		online()
		b.succeed(agent.Clean)
		b.WantState(kind, a, agenttest.Offline)
	}
	r := b.Call(agent.Call{Type: "Process", Entry: agent.Online, Timeout: time.Second,
		Attributes: map[string]string{"Inside": "box", "PathName": "/bin/true"}})
	if r.Err != "container box does not run" {
		t.Errorf("without its container: %+v", r)
	}
}

func TestContainerFromAnImage(t *testing.T) {
	usual := podmanCommand
	store := agenttest.Must(os.MkdirTemp("", "images")) // podman refuses long paths
	podmanCommand = append(slices.Clip(usual), "--root", store+"/root", "--runroot", store+"/run",
		"--tmpdir", store+"/tmp", "--events-backend=none", "--storage-driver=vfs")
	t.Cleanup(func() { podmanCommand = usual; os.RemoveAll(store) })
	b := newBox(t, nil)
	podman := func(args ...string) string {
		return agenttest.Must(container{Place: host.Place{Host: b.Host, Group: "web",
			Resource: "test"}}.podman(t.Context(), args...))
	}
	root := b.a["RootFS"]
	b.check(os.WriteFile(root+"/entry", []byte(`#!/bin/sh
trap "echo $1 $COLOUR $PWD $(ls /written 2>/dev/null | wc -l); exit" USR1
touch /written /data/up; sleep 1000 & wait`), 0o755))
	b.check(exec.Command("tar", "-C", root, "-cf", store+"/image.tar", ".").Run())
	for command, lacks := range map[string]bool{"/entry": false, "/other": true} {
		b.a["Command"] = command
		if r := b.ask(agent.Call{Entry: agent.Action, Name: agent.DrillAction}); (r.Err != "") != lacks {
			t.Errorf("drill with %s: %+v", command, r)
		}
	}
	b.a["Command"], b.a["User"] = "/entry", "stranger"
	if r := b.ask(agent.Call{Entry: agent.Action, Name: agent.DrillAction}); !strings.Contains(r.Err, "User: ") {
		t.Errorf("drill with a user that the container lacks: %+v", r)
	}
	b.a["User"] = ""
	b.a["RootFS"], b.a["Command"], b.a["Image"] = "", "", "localhost/small:1"
	if r := b.ask(agent.Call{Entry: agent.Action, Name: agent.DrillAction}); !strings.Contains(r.Err, "load or pull") {
		t.Errorf("drill without the image: %+v", r)
	}
	podman("import", "-c", `ENTRYPOINT ["/entry"]`, "-c", `CMD ["hello"]`, "-c", "ENV COLOUR=blue",
		"-c", "WORKDIR /etc", "-c", "STOPSIGNAL SIGUSR1", store+"/image.tar", b.a["Image"])
	for range 2 {
		b.start()
		b.succeed(agent.Offline)
		b.logged("hello blue /etc 0")
	}
	b.start()
	podman("container", "prune", "--force")
	if r := b.ask(agent.Call{Entry: agent.Monitor}); r.State != agenttest.Faulted {
		t.Errorf("after a prune: %+v", r)
	}
	b.succeed(agent.Clean)
	if left := podman("ps", "--all", "--quiet"); left != "" {
		t.Errorf("podman still has %s", left)
	}
}

func TestBadContainers(t *testing.T) {
	b := newBox(t, nil)
	good := b.a
	astray := agenttest.Script(t, `test "$3" != run || sed -i s,/box-,/astray-, "$5/config.json"`, `exec runc "$@"`)
	for _, c := range [][3]string{
		{"RootFS", "", "either RootFS or Image"}, {"Image", "-x", "name of an image"}, {"Command", "", "needs Command"},
		{"Memory", "512", "such as 512M"}, {"CPUs", "NaN", "a number"}, {"Tasks", "1", "a number"},
		{"Mounts", "/a", "not a mount"}, {"Capabilities", "FLY", "not a capability"}, {"StopSignal", "X", "a signal"},
		{"RootFS", t.TempDir(), "missing or empty"}, {"Mounts", b.data + "/gone:/data", "this node has no"},
		{"User", "db", `no user "db"`}, {"Runtime", b.data + "/runc", "does not exist"},
		{"Runtime", astray, "outside of its control group"},
		{"Command", "/bin/none", "/bin/none"}, {"Command", "/bin/sh -c 'exit 3'", "status 3"},
	} {
		b.check(os.RemoveAll(b.data + "/up")) // an earlier container may have left it, and this one would seem healthy
		b.a = maps.Clone(good)
		b.a[c[0]] = c[1]
		if r := b.ask(agent.Call{Entry: agent.Online}); r.Err == "" || !strings.Contains(r.Err+r.LastWords, c[2]) {
			t.Errorf("%s: %q: %+v", c[0], c[1], r)
		}
		b.nothingLeft()
	}
}
