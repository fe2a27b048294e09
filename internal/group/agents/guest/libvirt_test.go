package guest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

const testDomain = `<domain type="qemu"><name>web</name><uuid>11111111-1111-4111-8111-111111111111</uuid>
<memory unit="MiB">192</memory><features><acpi/></features><on_crash>preserve</on_crash>
<os><type arch="x86_64" machine="q35">hvm</type>%s</os>
<devices><emulator>/usr/bin/qemu-system-x86_64</emulator>
<disk type="network" device="disk"><driver type="raw" cache="none"/><target dev="vda" bus="virtio"/>
<source protocol="nbd"><host name="10.9.0.1" port="10809"/></source></disk>
<disk type="file" device="disk"><driver type="raw"/><source file="%s"/><target dev="vdb" bus="virtio"/>
<readonly/></disk>
<interface type="bridge"><source bridge="br0"/><mac address="52:54:00:00:00:07"/><model type="virtio"/></interface>
<channel type="unix"><target type="virtio" name="org.qemu.guest_agent.0"/></channel>
<controller type="usb" model="none"/><memballoon model="none"/><panic model="isa"/>
</devices></domain>`

// A libvirtNode is a node with a real libvirtd.
type libvirtNode struct {
	*testGuest
	dir    string
	daemon *exec.Cmd
	// guarded are the states of the domain in which guard was asked.
	guarded []string
	refusal error
}

func (n *libvirtNode) uri() string {
	return "qemu+unix:///system?socket=" + n.a["RunDir"] + "/libvirt-sock"
}

func (n *libvirtNode) virsh(args ...string) {
	n.T.Helper()
	if out, err := exec.Command("virsh", append([]string{"-c", n.uri()}, args...)...).CombinedOutput(); err != nil {
		n.T.Fatalf("virsh %v: %v: %s", args, err, out)
	}
}

func (n *libvirtNode) startDaemon() {
	n.T.Helper()
	log := agenttest.Must(os.Create(n.dir + ".log"))
	defer log.Close()
	n.daemon = exec.Command("../../../guest/virt/testdata/private.sh", n.dir, "10.9.0.1")
	n.daemon.Stdout, n.daemon.Stderr = log, log
	n.check(n.daemon.Start())
}

func (n *libvirtNode) awaitDaemon() {
	n.T.Helper()
	ctx, cancel := context.WithTimeout(n.T.Context(), bootTime)
	defer cancel()
	for !errors.Is(domain{a: map[string]string{"RunDir": n.a["RunDir"], "Domain": "none"}}.with(ctx, nil),
		virt.ErrUndefined) {
		if st, err := host.ReadStat(n.daemon.Process.Pid); err != nil || st.Zombie ||
			!host.Rest(ctx, 50*time.Millisecond) {
			n.T.Fatalf("libvirtd does not start:\n%s", agenttest.Must(os.ReadFile(n.dir+".log")))
		}
	}
}

func (n *libvirtNode) stopDaemon() { _, _ = n.daemon.Process.Kill(), n.daemon.Wait() }

func newLibvirtNode(t *testing.T, dir, name string) *libvirtNode {
	n := &libvirtNode{dir: filepath.Join(dir, name)}
	t.Cleanup(n.stopDaemon)
	n.testGuest = newTestGuest(t, libvirtType, map[string]string{
		"Domain": "web", "RunDir": n.dir + "/run/libvirt", "HealthCommand": counterHealth, "HangWait": "4m",
		"RestartCommand": "/bin/httpd -h /www", "RestartWait": "0s",
		"MigrateURI": "qemu+unix:///system?socket=" + dir + "/%n/run/libvirt/libvirt-sock",
	})
	n.Options.Guard = func(ctx context.Context, _ string, _ int) error {
		state, _ := domain{a: n.a}.state(ctx)
		n.guarded = append(n.guarded, state)
		return n.refusal
	}
	n.Reopen()
	n.startDaemon()
	return n
}

// protected is the process group that guard would kill.
func (n *libvirtNode) protected() []int32 {
	group := &v1.Group{Name: "web", Resources: []*v1.Resource{{Name: "vm", Type: libvirtType}}}
	return agenttest.Must(n.Host.Protect(group, nil)).ProcessGroups
}

func TestLibvirt(t *testing.T) {
	kernel, initrd, inside := counterFiles(t, syscall.CLONE_NEWNS)
	if !inside {
		return
	}
	dir, disk := t.TempDir(), makeImage(t, "raw", "disk")
	// libvirt looks for cards in /sys, which must be that of this network.
	if err := errors.Join(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""),
		unix.Mount("sysfs", "/mnt", "sysfs", 0, ""),
		unix.Mount("/mnt/class/net", "/sys/class/net", "", unix.MS_BIND, ""),
		unix.Mount("/mnt/devices/virtual/net", "/sys/devices/virtual/net", "", unix.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}
	store := exec.Command("qemu-nbd", "--persistent", "--shared=0", "-f", "raw", "-b", "10.9.0.1",
		makeImage(t, "raw", "a"))
	if err := store.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = store.Process.Kill(), store.Wait() })
	a, b := newLibvirtNode(t, dir, "a"), newLibvirtNode(t, dir, "b")
	linux := fmt.Sprintf("<kernel>%s</kernel><initrd>%s</initrd><cmdline>%s</cmdline>", kernel, initrd,
		counterArguments)
	a.check(errors.Join(os.WriteFile(dir+"/web.xml", fmt.Appendf(nil, testDomain, linux, disk), 0o600),
		os.WriteFile(dir+"/other.xml", fmt.Appendf(nil, testDomain, "", makeImage(t, "raw", "other")), 0o600),
		os.WriteFile(dir+"/bare.xml", fmt.Appendf(nil, testDomain, "", disk), 0o600)))
	drill := agent.Call{Entry: agent.Action, Name: agent.DrillAction}
	for _, n := range []*libvirtNode{a, b} {
		n.awaitDaemon()
		n.becomes(agent.Call{}, agenttest.Offline, 0, "no such domain")
		if r := n.ask(drill); !strings.Contains(r.Err, "no such domain") {
			t.Errorf("the drill of an undefined domain: %+v", r)
		}
		n.virsh("define", dir+"/web.xml")
	}
	a.check(os.Rename(disk, disk+".away"))
	if r := a.ask(drill); !strings.Contains(r.Err, "this node has no "+disk) {
		t.Errorf("the drill without the disk: %+v", r)
	}
	a.check(os.Rename(disk+".away", disk))
	lacking := strings.Replace(fmt.Sprintf(testDomain, "<kernel>/no/kernel</kernel>", disk), "<channel",
		`<interface type="network"><source network="lan"/></interface>
		<disk type="volume"><source pool="images" volume="x"/><target dev="vdc"/></disk>
		<serial type="file"><source path="/no/logs/serial"/></serial><channel`, 1)
	a.check(os.WriteFile(dir+"/lacking.xml", []byte(lacking), 0o600))
	a.virsh("define", dir+"/lacking.xml")
	lacks := a.ask(drill).Err
	for _, want := range []string{"no /no/kernel", "no network lan", "no pool images", "no /no/logs"} {
		if !strings.Contains(lacks, want) {
			t.Errorf("the drill does not say %q: %s", want, lacks)
		}
	}
	writing := strings.Replace(fmt.Sprintf(testDomain, linux, disk), "<readonly/>", "", 1)
	a.check(os.WriteFile(dir+"/writing.xml", []byte(writing), 0o600))
	a.virsh("define", dir+"/writing.xml")
	if r := a.ask(drill); !strings.Contains(r.Disks[state.WrittenKey], disk) ||
		r.Disks[disk] != qemu.DiskIdentity(disk) {
		t.Errorf("the drill does not identify the disk that the guest writes: %+v", r)
	}
	a.virsh("pool-create-as", "images", "dir", "--target", filepath.Dir(disk))
	pooled := strings.Replace(fmt.Sprintf(testDomain, linux, "/dev/null"), "<channel", `<disk type="volume">
		<source pool="images" volume="`+filepath.Base(disk)+`"/><target dev="vdc"/></disk>
		<filesystem type="mount"><source dir="`+dir+`"/><target dir="share"/></filesystem><channel`, 1)
	a.check(os.WriteFile(dir+"/pooled.xml", []byte(pooled), 0o600))
	a.virsh("define", dir+"/pooled.xml")
	if r := a.ask(drill); r.Disks[disk] != qemu.DiskIdentity(disk) || r.Disks[dir] == "" {
		t.Errorf("the drill does not identify a disk in a pool and a shared directory: %+v", r)
	}
	withTPM := strings.Replace(fmt.Sprintf(testDomain, linux, disk), "<channel",
		`<tpm><backend type="emulator" version="2.0"/></tpm><channel`, 1)
	a.check(os.WriteFile(dir+"/tpm.xml", []byte(withTPM), 0o600))
	a.virsh("define", dir+"/tpm.xml")
	if r := a.ask(drill); !strings.Contains(r.Disks[state.LeftBehindKey], "swtpm/11111111-") {
		t.Errorf("the drill does not say that a failover loses the TPM: %+v", r)
	}
	a.virsh("define", dir+"/web.xml")
	if r := a.ask(drill); r.Disks[disk] != "" || r.Disks[state.MediaKey] != disk {
		t.Errorf("each node may have its own copy of a read-only disk, but must have one: %+v", r)
	}
	if r := a.ask(drill); r.Disks[state.HardwareKey] != "11111111-1111-4111-8111-111111111111" {
		t.Errorf("the drill does not note the UUID: %+v", r)
	}
	b.virsh("autostart", "web")
	if r := b.becomes(agent.Call{}, agenttest.Offline, 0, "shut off"); !strings.Contains(r.Unguarded, "autostart") {
		t.Errorf("autostart is not warned of: %+v", r)
	}

	t.Log("it does not run unless guard can end it")
	a.refusal = errors.New("no lease")
	if r := a.ask(agent.Call{Entry: agent.Online}); !strings.Contains(r.Err, "no lease") {
		t.Fatalf("%+v", r)
	}
	a.becomes(agent.Call{}, agenttest.Offline, 0, "")
	a.refusal = nil
	a.succeed(agent.Online)
	boot, _ := a.page()

	t.Log("it outlives libvirt and the engine, and its application is restarted")
	a.stopDaemon()
	a.Reopen()
	a.becomes(agent.Call{}, agenttest.Online, 20, "libvirt does not run")
	a.startDaemon()
	a.awaitDaemon()
	a.isHealthy()
	a.shell("killall httpd")
	a.becomes(agent.Call{MayRepair: true}, agenttest.Online, 50, "restarted (1 of 2)")
	a.isHealthy()
	if again, _ := a.page(); again != boot {
		t.Errorf("the guest has rebooted: %s, then %s", boot, again)
	}

	t.Log("the power button stops it")
	if r := a.succeed(agent.Offline); r.KilledAfter != "" {
		t.Errorf("it was killed: %+v", r)
	}
	a.becomes(agent.Call{}, agenttest.Offline, 0, "shut off")

	// Under emulation, QEMU 7.2 now and then damages the memory of a busy guest of this size when it migrates.
	t.Log("the cluster moves a guest without a system to b")
	for _, n := range []*libvirtNode{a, b} {
		n.a["HealthCommand"], n.a["RestartCommand"] = "", ""
		n.virsh("define", dir+"/bare.xml")
	}
	a.succeed(agent.Online)
	a.check(os.RemoveAll(dir + "/announced"))
	if r := a.ask(agent.Call{Entry: agent.Migrate, Peer: "nowhere"}); !strings.Contains(r.Err, "nowhere") {
		t.Errorf("a move to a node without libvirt: %+v", r)
	}
	a.isHealthy()
	a.virsh("define", dir+"/other.xml")
	a.Host.Cluster = members{}
	if r := a.ask(drill); !slices.Contains(strings.Split(r.Disks[state.MediaKey], "\n"), disk) {
		t.Errorf("the drill misses a file that only the running domain has: %+v", r)
	}
	a.virsh("define", dir+"/bare.xml")
	a.virsh("snapshot-create-as", "web", "s", "--memspec", "file="+dir+"/memory", "--diskspec", "vda,snapshot=no",
		"--diskspec", "vdb,snapshot=no")
	if r := a.ask(drill); !strings.Contains(r.Unready, state.CannotMigrateAsItIs+": it has snapshots") {
		t.Errorf("the drill misses a snapshot: %+v", r)
	}
	a.virsh("snapshot-delete", "web", "s", "--metadata")
	if r := a.ask(agent.Call{Entry: agent.Migrate, Peer: "b"}); r.Err != "" {
		t.Fatal(r.Err)
	}
	a.becomes(agent.Call{}, agenttest.Offline, 0, "moved")
	b.succeed(agent.Receive)
	b.isHealthy()
	if got := slices.Concat(a.guarded, b.guarded); !slices.Equal(got, slices.Repeat([]string{"paused"}, 4)) {
		t.Errorf("guard was asked in the states %q", got)
	}
	const announced = "b --api https://cluster:7946 node silence n7 --for 1m\n"
	if got := string(agenttest.Must(os.ReadFile(dir + "/announced"))); got != announced {
		t.Errorf("the hooks have run:\n%s", got)
	}

	t.Log("a person moves it back")
	b.virsh("migrate", "--live", "--p2p", "web", a.uri())
	if r := b.becomes(agent.Call{}, agenttest.Offline, 0, "moved"); !r.Intentional || len(b.protected()) > 0 {
		t.Errorf("%+v, with process groups %v", r, b.protected())
	}
	a.isHealthy()

	t.Log("from here on, a firewall lacks libvirt's ports for the memory")
	agenttest.Runs(t, "nft", "add table inet test; add chain inet test in { type filter hook input priority 0; }; "+
		"add rule inet test in tcp dport 49152-49215 tcp flags syn / syn,ack reject")

	t.Log("a guest that a person has paused stays so, and no longer than that")
	moves := func(from, to *libvirtNode, want string) {
		t.Helper()
		if r := from.ask(agent.Call{Entry: agent.Migrate, Peer: filepath.Base(to.dir)}); r.Err != "" {
			t.Fatal(r.Err)
		}
		from.becomes(agent.Call{}, agenttest.Offline, 0, "moved")
		to.succeed(agent.Receive)
		if state, err := (domain{a: to.a}).state(t.Context()); state != want {
			t.Errorf("it has arrived %s, not %s: %v", state, want, err)
		}
	}
	a.virsh("suspend", "web")
	moves(a, b, "paused")
	b.becomes(agent.Call{}, agenttest.Online, 20, "paused")
	b.virsh("resume", "web")
	moves(b, a, "running")
	a.isHealthy()

	t.Log("a local file that only the running domain writes keeps it from migrating")
	extra := makeImage(t, "raw", "extra")
	a.virsh("attach-disk", "web", extra, "vdz", "--live")
	drill.Nodes = []string{"n2"}
	if r := a.ask(drill); !strings.Contains(r.Unready, state.CannotMigrateTo("n2")+": it runs with "+extra) {
		t.Errorf("the drill misses it: %+v", r)
	}

	t.Log("what guard would kill is the domain, and not libvirt")
	a.check(unix.Kill(-int(a.protected()[0]), unix.SIGKILL))
	if r := a.becomes(agent.Call{}, agenttest.Offline, 0, "crashed"); r.Intentional {
		t.Errorf("%+v", r)
	}
}
