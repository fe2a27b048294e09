package guest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// bootTime is for an emulated guest on a busy machine.
const bootTime = 4 * time.Minute

// A testGuest is a resource of type VirtualMachine or Libvirt.
type testGuest struct {
	*agenttest.Rig
	typ string
	a   map[string]string
}

func newTestGuest(t *testing.T, typ string, a map[string]string) *testGuest {
	mode := "cgroups"
	if typ == libvirtType {
		mode = "sessions" // libvirt starts it, and one test has two nodes
	}
	g := &testGuest{Rig: newRig(t, mode), typ: typ, a: a}
	t.Cleanup(func() { g.succeed(agent.Clean) })
	return g
}

func (g *testGuest) check(err error) {
	g.T.Helper()
	if err != nil {
		g.T.Fatal(err)
	}
}

func (g *testGuest) ask(c agent.Call) agent.Result {
	c.Type, c.Resource, c.Attributes, c.Watch, c.Timeout = g.typ, "vm", g.a, true, bootTime
	return <-g.Begin(c)
}

func (g *testGuest) succeed(e agent.EntryPoint) agent.Result {
	g.T.Helper()
	r := g.ask(agent.Call{Entry: e})
	if r.Err != "" {
		g.T.Fatalf("%s: %+v", e, r)
	}
	return r
}

// becomes monitors until the result has that state and text. On the way, the guest must stay online.
func (g *testGuest) becomes(c agent.Call, state v1.ResourceState, confidence int, text string) agent.Result {
	g.T.Helper()
	c.Entry = agent.Monitor
	for end := time.Now().Add(bootTime); ; {
		r := g.ask(c)
		if r.State == state && r.Confidence == confidence && strings.Contains(r.Message+r.Repaired, text) {
			return r
		}
		if r.State != agenttest.Online || time.Now().After(end) {
			g.T.Fatalf("want %s, %d and %q: %+v", state, confidence, text, r)
		}
		select {
		case <-g.Host.Notices():
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (g *testGuest) isHealthy() { g.T.Helper(); g.becomes(agent.Call{}, agenttest.Online, 100, "") }

func (g *testGuest) machine() machine {
	return machineOf(g.Host, host.Key{Group: "web", Resource: "vm"}, g.a)
}

// shell starts a line in the guest, and does not wait for it.
func (g *testGuest) shell(line string) {
	g.T.Helper()
	ctx, cancel := context.WithTimeout(g.T.Context(), bootTime)
	defer cancel()
	inside := g.machine().guest()
	if g.typ == libvirtType {
		inside = domain{a: g.a}.guest()
	}
	c, err := inside.dial(ctx)
	g.check(err)
	defer c.Close()
	g.check(c.Execute(ctx, "guest-exec", map[string]any{"path": "/bin/sh", "arg": []string{"-c", line}}, nil))
}

// admin gives QEMU a command, as a person would.
func (g *testGuest) admin(command string) {
	g.T.Helper()
	c, err := qmp.Dial(g.T.Context(), g.machine().socket(qemu.AdminSocket))
	g.check(err)
	defer c.Close()
	g.check(c.Execute(g.T.Context(), command, nil, nil))
}

// counterFiles makes the counting guest, while this process still reaches the network, and hands it to the test's
// process in a network of its own. That has the bridge br0. false: this is the outer process, and all is done.
func counterFiles(t *testing.T, flags uintptr) (kernel, initrd string, inside bool) {
	if os.Geteuid() != 0 {
		t.Skip("guests need root")
	}
	const variable = "HOLDFAST_TEST_GUEST"
	if os.Getenv(variable) == "" {
		initrd := filepath.Join(t.TempDir(), "initrd")
		t.Setenv(variable, agenttest.Must(bootimage.Counter(t.Context(), initrd))+"\n"+initrd)
	}
	if !agenttest.InNamespaces(t, syscall.CLONE_NEWNET|flags) {
		return "", "", false
	}
	lines := "ip link set lo up && " +
		"ip link add br0 type bridge && ip address add 10.9.0.1/24 dev br0 && ip link set br0 up"
	if out, err := exec.Command("sh", "-c", lines).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	kernel, initrd, _ = strings.Cut(os.Getenv(variable), "\n")
	return kernel, initrd, true
}

const (
	counterArguments = bootimage.CounterArguments + " address=10.9.0.2/24"
	counterHealth    = "/bin/pidof httpd"
)

// page of the counting guest: which boot it is, and its count.
func (g *testGuest) page() (boot string, count int) {
	g.T.Helper()
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get("http://10.9.0.2/")
	g.check(err)
	defer r.Body.Close()
	_, err = fmt.Sscan(strings.Replace(string(agenttest.Must(io.ReadAll(r.Body))), ":", " ", 1), &boot, &count)
	g.check(err)
	return boot, count
}

func makeImage(t *testing.T, format, name string) string {
	path := filepath.Join(t.TempDir(), name)
	if out, err := exec.Command("qemu-img", "create", "-f", format, path, "1M").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return path
}

// One guest goes through all that can happen to it, since each boot takes long.
func TestVirtualMachineLife(t *testing.T) {
	kernel, initrd, inside := counterFiles(t, 0)
	if !inside {
		return
	}
	g := newTestGuest(t, machineType, map[string]string{
		"Memory": "192M", "Disks": "'" + makeImage(t, "qcow2", "a disk,with=comma.qcow2") + "'",
		"Networks": "bridge=br0,queues=2", "Kernel": kernel, "Initrd": initrd, "KernelArguments": counterArguments,
		"HealthCommand": counterHealth, "RestartCommand": "/bin/httpd -h /www", "RestartAttempts": "1",
		"RestartWait": "0s", "HangWait": "4m", "StopWait": "40s",
	})
	repair := agent.Call{MayRepair: true}
	g.becomes(repair, agenttest.Offline, 0, "does not run")
	g.succeed(agent.Online)
	boot, _ := g.page()

	t.Log("a new engine adopts it")
	g.Reopen()
	g.isHealthy()
	g.succeed(agent.Online)

	t.Log("a person pauses it")
	g.admin("stop")
	g.becomes(repair, agenttest.Online, 20, "paused")
	if r := g.ask(agent.Call{Entry: agent.Action, Name: agent.DrillAction}); !strings.Contains(r.Unready, "is paused") {
		t.Errorf("the drill does not say that a paused guest can't migrate: %+v", r)
	}
	g.admin("cont")

	t.Log("its application dies, and is restarted only when that is allowed")
	g.shell("killall httpd")
	if r := g.becomes(agent.Call{}, agenttest.Online, 50, "exited with status 1"); r.Repaired != "" {
		t.Errorf("it was repaired without leave: %+v", r)
	}
	g.becomes(repair, agenttest.Online, 50, "restarted (1 of 1)")
	g.isHealthy()
	again, count := g.page()
	if again != boot {
		t.Errorf("the guest has rebooted: %s, then %s", boot, again)
	}

	t.Log("a person gives it an overlay, which no other node has")
	g.check(g.machine().checkDisks(t.Context()))
	monitor := agenttest.Must(qmp.Dial(t.Context(), g.machine().socket(qemu.AdminSocket)))
	g.check(monitor.Execute(t.Context(), "blockdev-snapshot-sync", map[string]any{
		"node-name": "disk0", "snapshot-node-name": "top", "snapshot-file": t.TempDir() + "/overlay",
	}, nil))
	monitor.Close()
	if r := g.ask(agent.Call{Entry: agent.Monitor}); !strings.Contains(r.Warning, "/overlay") {
		t.Errorf("no warning of the overlay: %+v", r)
	}

	t.Log("the next engine knows that the attempts are used up")
	g.Reopen()
	g.shell("killall httpd")
	g.becomes(repair, agenttest.Faulted, 0, "used up")

	t.Log("the power button stops it")
	if r := g.succeed(agent.Offline); r.KilledAfter != "" {
		t.Errorf("it was killed: %+v", r)
	}
	if r := g.becomes(repair, agenttest.Offline, 0, ""); !r.NothingLeft || len(agenttest.Must(net.Interfaces())) != 2 {
		t.Errorf("something is left: %+v, %v", r, agenttest.Must(net.Interfaces()))
	}
	g.succeed(agent.Online)
	if again, later := g.page(); again == boot || later < count {
		t.Errorf("boot %s counted %d, and boot %s counts %d", boot, count, again, later)
	}

	t.Log("it falls silent, and then panics")
	g.shell("sleep 1; killall -STOP qemu-ga; head -c 1 /dev/ttyS0; echo c >/proc/sysrq-trigger")
	g.becomes(repair, agenttest.Online, 50, "")
	g.a["HangWait"] = "1s"
	g.becomes(repair, agenttest.Faulted, 0, "the guest hangs")
	g.a["HangWait"] = "4m"
	console := agenttest.Must(qmp.Connect(t.Context(), g.machine().socket(qemu.ConsoleSocket)))
	defer console.Close()
	go io.Copy(io.Discard, console)
	agenttest.Must(console.Write([]byte("\n")))
	for n := range g.Host.Notices() {
		if strings.Contains(n.What, "panicked") {
			break
		}
	}
	g.becomes(repair, agenttest.Faulted, 0, "panicked")
	if log := g.ask(agent.Call{Entry: agent.Action, Name: "logs"}).Output; !strings.Contains(log, "Kernel panic") {
		t.Errorf("the log lacks the panic:\n%s", log)
	}
}

// A guest without a system ignores the power button, and costs no boot.
func TestVirtualMachineThatDoesNotListen(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("guests need root")
	}
	g := newTestGuest(t, machineType, map[string]string{
		"Memory": "32M", "Disks": makeImage(t, "raw", "disk"), "DiskBus": "sata", "StopWait": "1s",
	})
	g.succeed(agent.Online)
	g.isHealthy()
	g.changesCD()
	if r := g.succeed(agent.Offline); r.KilledAfter != "StopWait (1s)" {
		t.Errorf("its kill is not told: %+v", r)
	}

	g.succeed(agent.Online)
	g.check(g.machine().Record().Main.Signal(unix.SIGSTOP))
	g.a["HangWait"] = "0s"
	g.becomes(agent.Call{}, agenttest.Faulted, 0, "QEMU hangs")
	g.succeed(agent.Clean)

	g.a["HangWait"] = "4m"
	g.succeed(agent.Online)
	g.check(g.machine().Record().Main.Signal(unix.SIGKILL))
	g.becomes(agent.Call{}, agenttest.Offline, 0, "QEMU was killed by signal 9")
}

// changesCD inserts and ejects an image while the guest runs.
func (g *testGuest) changesCD() {
	iso, image := filepath.Join(g.T.TempDir(), "cd.iso"), make([]byte, 1<<20)
	copy(image[0x8001:], "CD001")
	g.check(os.WriteFile(iso, image, 0o600))
	for _, want := range []string{iso, "", iso} {
		g.a["ISO"] = want
		r := g.ask(agent.Call{Entry: agent.Monitor, MayRepair: true})
		if strings.Contains(r.Warning, "ISO") || strings.Contains(r.Warning, "emulated") == qemu.HasKVM() {
			g.T.Fatalf("with ISO %q: %+v", want, r)
		}
		var drives any
		g.check(agenttest.Must(g.machine().qmp(g.T.Context())).Execute(g.T.Context(), "query-block", nil, &drives))
		if strings.Contains(fmt.Sprint(drives), iso) != (want != "") {
			g.T.Fatalf("with ISO %q: %v", want, drives)
		}
	}
}

// What a node lacks is said by the drill, and a start changes nothing.
func TestVirtualMachineBadInput(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("guests need root")
	}
	dir, disk := t.TempDir(), makeImage(t, "raw", "disk")
	g := newTestGuest(t, machineType, nil)
	g.check(errors.Join(os.WriteFile(dir+"/notes", []byte("hello\n"), 0o600), os.Link(dir+"/notes", dir+"/no.qcow2"),
		os.WriteFile(dir+"/empty", nil, 0o600), unix.Mkfifo(dir+"/pipe", 0o600)))
	for _, c := range [][3]string{
		{"Memory", "900T", "needs 943718400 MiB of memory"},
		{"ISO", dir + "/gone.iso", "ISO: this node has no " + dir + "/gone.iso"},
		{"ISO", disk, "not an image of a CD"},
		{"Machine", "pc-q35-99.0", "does not know pc-q35-99.0"},
		{"CPUModel", "Abacus,+sse", "does not know Abacus"},
		{"Disks", dir + "/notes", "not whole sectors"},
		{"Disks", dir + "/no.qcow2", "not an image of format qcow2"},
		{"Disks", dir + "/empty", "is empty"},
		{"Disks", dir + "/pipe", "neither a file nor"},
		{"Disks", makeImage(t, "qcow2", "cloud.img"), "add ,format=qcow2"},
		{"Disks", "nbd+unix:///x?socket=" + dir + "/gone", "does not reach"},
		{"Volumes", "data/web", "vold does not run"},
		{"Networks", "bridge=nowhere0", "no bridge nowhere0"},
		{"Kernel", dir + "/gone", "Kernel: this node has no"},
		{"Emulator", dir + "/gone", "Emulator: "},
	} {
		g.a = map[string]string{"Memory": "32M", "Disks": disk}
		maps.Copy(g.a, map[string]string{c[0]: c[1]})
		for _, call := range []agent.Call{{Entry: agent.Action, Name: agent.DrillAction}, {Entry: agent.Online}} {
			if r := g.ask(call); !strings.Contains(r.Err, c[2]) || !host.Missing(g.machine().dir()) {
				t.Errorf("%s with %s=%s: want %q, and nothing made: %+v", call.Entry, c[0], c[1], c[2], r)
			}
		}
	}
	g.a = map[string]string{"Memory": "32M", "Disks": disk, "Arguments": "-device abacus"}
	if r := g.ask(agent.Call{Entry: agent.Online}); !strings.Contains(r.Err, "abacus") ||
		!host.Missing(g.machine().dir()) {
		t.Errorf("QEMU's own refusal is not told: %+v", r)
	}
}
