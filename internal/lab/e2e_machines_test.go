package lab

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

// A hostSite is a lab for virtual machines, with time for emulated boots.
type hostSite struct{ *site }

func newHostSite(t *testing.T, limit time.Duration) hostSite {
	s := hostSite{newSite(t, Options{Nodes: 3, Sample: "volumes", Tune: Tuning{PeerInact: 2 * time.Second}})}
	var cancel func()
	s.ctx, cancel = context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return s
}

func (s hostSite) file(name string) string { return filepath.Join(s.Dir(), name) }

// on runs a command inside of a node; holdfast is the lab's.
func (s hostSite) on(node string, argv ...string) string {
	s.t.Helper()
	if argv[0] == "holdfast" {
		argv[0] = s.rec.Binary
	}
	out, err := s.Output(s.ctx, node, argv...)
	s.must(err)
	return string(out)
}

// refused runs holdfast, which must fail and say why.
func (s hostSite) refused(why string, args ...string) {
	s.t.Helper()
	_, err := s.Output(s.ctx, "n1", append([]string{s.rec.Binary}, args...)...)
	if !strings.Contains(fmt.Sprint(err), why) {
		s.t.Errorf("holdfast %v: want %q, got %v", args, why, err)
	}
}

// makeDiskGroup data, over n1 and n2.
func (s hostSite) makeDiskGroup(size string) {
	for _, node := range []string{"n1", "n2"} {
		s.on(node, "holdfast", "disk", "init", "--create", size, s.file("disk-"+node))
		s.on(node, "holdfast", "disk", "share", s.file("disk-"+node))
	}
	s.on("n1", "holdfast", "dg", "create", "data", "--shared", s.file("disk-n1"), "n2:"+s.file("disk-n2"))
}

func isQEMU(guest string) func([]string) bool {
	return func(argv []string) bool {
		return slices.ContainsFunc(argv, func(word string) bool {
			return strings.HasPrefix(word+",", "guest="+guest+",")
		})
	}
}

// qemuOn waits until a guest is online on a node, in another process than before, and returns that.
func (s hostSite) qemuOn(guest, node string, before int) int {
	s.t.Helper()
	for {
		pids, err := s.find(node, isQEMU(guest))
		s.must(err)
		c, err := s.Client(node)
		s.must(err)
		m, err := c.groups.Show(s.ctx, &v1.ShowGroupRequest{Group: guest})
		if err == nil && len(pids) == 1 && pids[0] != before &&
			slices.ContainsFunc(m.Resources[0].Nodes, func(on *v1.ResourceOnNode) bool {
				st := on.GetStatus()
				return on.Node == node && st.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE &&
					st.Confidence == 100
			}) {
			return pids[0]
		}
		if retry.Sleep(s.ctx, 200*time.Millisecond) != nil {
			out, _ := s.Output(s.t.Context(), node, s.rec.Binary, "events")
			s.t.Fatalf("%s does not come online on %s: %v\n%s", guest, node, err, out)
		}
	}
}

// inGuest runs a line in the guest of a QEMU, and returns its output.
func (s hostSite) inGuest(pid int, line string) string {
	s.t.Helper()
	c, err := qmp.DialAgent(s.ctx, fmt.Sprintf("/proc/%d/cwd/%s", pid, qemu.AgentSocket))
	s.must(err)
	defer c.Close()
	exit, err := qmp.Run(s.ctx, c, []string{"/bin/sh", "-c", line}, true)
	if err = errors.Join(err, exit.Err()); err != nil {
		s.t.Fatalf("%s in the guest: %v: %s%s", line, err, exit.Stdout, exit.Stderr)
	}
	return string(exit.Stdout)
}

// An imported image and its clone boot from volumes. The cluster restarts the application, then the guest, and then
// moves it.
func TestImportedGuest(t *testing.T) {
	s := newHostSite(t, 12*time.Minute)
	s.makeDiskGroup("64M")
	kernel, err := bootimage.Counter(s.ctx, s.file("initrd"))
	s.must(err)
	s.on("n1", "sh", "-ec",
		`cd "$1"; echo 700000 >count; truncate -s 4M count; qemu-img convert -O qcow2 count old.qcow2`,
		"-", s.Dir())
	hardware := []string{
		"--memory", "192M", "--nodes", "n1,n2", "--start", "--set", "Kernel=" + kernel, "--set",
		"Initrd=" + s.file("initrd"),
		"--set", "KernelArguments=" + bootimage.CounterArguments, "--set", "HealthCommand=/bin/pidof httpd",
		"--set", "RestartCommand=/bin/httpd -h /www", "--set", "RestartAttempts=1", "--set", "RestartWait=0s",
	}
	s.refused("not a disk image", "guest", "import", "web", "--from", kernel, "--dg", "data")
	s.refused("could not start on n1: Memory: the guest needs", "guest", "import", "web", "--from", s.file("old.qcow2"),
		"--dg", "data", "--cut-over", "--start", "--memory", "900T", "--out", s.file("web.yaml"))
	s.on("n1", append([]string{"holdfast", "guest", "import", "web", "--from", s.file("old.qcow2"), "--dg", "data",
		"--cut-over", "--as-is", "--out", s.file("web.yaml")}, hardware...)...)
	first := s.qemuOn("web", "n1", 0)
	count := func(pid int) (n int) {
		t.Helper()
		if _, err := fmt.Sscan(s.inGuest(pid, "cut -d: -f2 /www/index.html"), &n); err != nil || n < 700000 {
			t.Fatalf("UNSAFE: the guest does not count on from its disk: %d, %v", n, err)
		}
		return n
	}
	count(first)
	if out := s.cli("n2", "map", "web"); !strings.Contains(out, "guest web") ||
		!strings.Contains(out, "volume data/web") {
		t.Errorf("the map:\n%s", out)
	}

	t.Log("a switch to a node that lacks a file is refused")
	s.must(os.Rename(s.file("initrd"), s.file("away")))
	s.refused("Initrd: this node has no", "group", "switch", "web", "--to", "n2")
	s.must(os.Rename(s.file("away"), s.file("initrd")))

	t.Log("the application is restarted, then the guest, and then it moves")
	sicken := func(pid int) {
		s.inGuest(pid, "killall httpd; while pidof httpd; do :; done")
		s.cli("n1", "resource", "probe", "web", "--node", "n1")
	}
	sicken(first)
	s.awaitCLI("n1", "its application is restarted (1 of 1)", "events")
	if s.qemuOn("web", "n1", 0) != first {
		t.Error("the guest was restarted with its application")
	}
	sicken(first)
	second := s.qemuOn("web", "n1", first)
	before := count(second)
	s.must(unix.Kill(second, unix.SIGKILL))
	if after := count(s.qemuOn("web", "n2", 0)); after < before {
		t.Errorf("UNSAFE: the guest had counted %d, and counts %d", before, after)
	}

	t.Log("its disk is the template of another guest")
	s.on("n1", "holdfast", "guest", "revert", "web")
	s.on("n1", append([]string{"holdfast", "guest", "create", "web3", "--from", "data/web", "--out",
		s.file("web3.yaml")},
		hardware...)...)
	clone := s.qemuOn("web3", "n1", 0)
	if count(clone) < before {
		t.Error("the clone lacks what the template has")
	}
	s.inGuest(clone, `grep -q '"local-hostname":"web3"' /dev/vdb`)
}

// Guard ends a domain that libvirt has started, before the next node starts it.
func TestLibvirtDomainEndsWithTheLease(t *testing.T) {
	s := newHostSite(t, 6*time.Minute)
	script, err := filepath.Abs("../guest/virt/testdata/private.sh")
	s.must(err)
	s.must(os.WriteFile(s.file("box.xml"), []byte(`<domain type="qemu"><name>box</name><memory unit="MiB">32</memory>
<os><type arch="x86_64">hvm</type></os></domain>`), 0o600))
	group := "kind: Group\nname: box\nsystemList: [n1, n2]\nautoStartList: [n1]\ntakeover: time\nresources:\n" +
		"- name: box\n  type: Libvirt\n  attributes: {Domain: box, StopWait: 0s}\n  nodeAttributes:\n"
	for _, node := range []string{"n1", "n2"} {
		daemon := s.Command(s.ctx, script, s.file("libvirt-"+node), "192.0.2.1")
		s.must(s.StartOn(node, daemon))
		go daemon.Wait()
		group += fmt.Sprintf("    %s: {RunDir: %q}\n", node, s.file("libvirt-"+node+"/run/libvirt"))
	}
	for _, node := range []string{"n1", "n2"} {
		uri := "qemu+unix:///system?socket=" + s.file("libvirt-"+node+"/run/libvirt/libvirt-sock")
		s.on(node, "sh", "-c", `until virsh -c "$1" define "$2"; do sleep 0.2; done`, "-", uri, s.file("box.xml"))
	}
	s.must(os.WriteFile(s.file("box.yaml"), []byte(group), 0o600))
	s.on("n1", "holdfast", "apply", "-f", s.file("box.yaml"))
	s.qemuOn("box", "n1", 0)

	// With clusterd stopped, nobody but guard can end it.
	engines, err := s.find("n1", func(argv []string) bool { return slices.Contains(argv, "clusterd") })
	s.must(err)
	_, err = s.Cut("n1")
	s.must(errors.Join(err, unix.Kill(engines[0], unix.SIGSTOP)))
	s.qemuOn("box", "n2", 0)
	if left, err := s.find("n1", isQEMU("box")); len(left) > 0 || err != nil {
		t.Errorf("UNSAFE: the domain runs on n1 too: %v, %v", left, err)
	}
}

// The hooks of a hypervisor announce the silence of a node that it migrates.
func TestHooksAnnounceSilence(t *testing.T) {
	s := newHostSite(t, 4*time.Minute)
	api := func(node int) string { return apiAddress(&s.rec.Plan.Nodes[node-1]) }
	hook := func(settings string, args ...string) error {
		s.must(os.WriteFile(s.file("n2"), []byte(settings), 0o600))
		cmd := exec.CommandContext(s.ctx, "../../packaging/hooks/libvirt-qemu", args...)
		cmd.Env = []string{"HOLDFAST_SILENCE_DIR=" + s.Dir(), "PATH=/usr/bin:/bin:" + filepath.Dir(s.rec.Binary)}
		out, err := cmd.Output()
		if len(out) > 0 {
			t.Errorf("libvirt would take this for a domain: %s", out)
		}
		return err
	}
	nowhere := "API=" + s.file("gone.sock")
	if hook(nowhere, "n2", "migrate", "begin", "-") == nil ||
		hook("API="+api(1), "n2", "migrate", "begin", "-") == nil {
		t.Error("a migration may begin without its silence")
	}
	s.must(hook(nowhere, "stranger", "migrate", "begin", "-"))
	s.must(hook(nowhere, "n2", "start", "begin", "-"))
	s.must(hook("FOR=55s API="+api(2), "n2", "migrate", "begin", "-"))
	s.awaitCLI("n1", "n2 may be silent for 55s", "events")

	machine := exec.CommandContext(s.ctx, "qemu-system-x86_64", "-S", "-m", "32", "-nodefaults", "-display", "none",
		"-qmp", "unix:hook,server=on,wait=off", "-qmp", "unix:admin,server=on,wait=off")
	machine.Dir = s.Dir()
	s.must(machine.Start())
	defer func() { _, _ = machine.Process.Kill(), machine.Wait() }()
	admin, err := qmp.Dial(s.ctx, s.file("admin"))
	for ; err != nil; admin, err = qmp.Dial(s.ctx, s.file("admin")) {
		s.must(retry.Sleep(s.ctx, 20*time.Millisecond))
	}
	defer admin.Close()
	s.refused("only n3 can announce", "node", "silence", "n3", "--for", "1m", "--qmp", s.file("hook"))
	follower := exec.CommandContext(s.ctx, s.rec.Binary, "--api", api(3), "node", "silence", "n3", "--for", "1m",
		"--qmp", s.file("hook"))
	follower.Stderr = os.Stderr
	said, err := follower.StdoutPipe()
	s.must(errors.Join(err, follower.Start()))
	lines := bufio.NewScanner(said)
	expect := func(want string) {
		t.Helper()
		if lines.Scan(); lines.Text() != want {
			t.Fatalf("node silence --qmp says %q, not %q", lines.Text(), want)
		}
	}
	expect("waiting for migrations of n3")
	s.must(admin.Execute(s.ctx, "migrate", map[string]string{"uri": "exec:cat >/dev/null"}, nil))
	expect("n3 may be silent for 1m0s")
	s.must(errors.Join(machine.Process.Kill(), follower.Wait()))
	s.awaitCLI("n1", "n3 may be silent for 1m", "events")
}
