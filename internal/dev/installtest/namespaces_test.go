//go:build machines

package installtest

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// namespaces are a machine on the host's kernel.
type namespaces struct {
	m *machine
	// image is the root directory that the machine begins with.
	image             string
	dir, disk, cgroup string
	init              *exec.Cmd
	// mounts keeps the mount namespace until all processes have ended. If iod were the last one in it, the kernel would
	// unmount iod's own volumes in its exit, and wait for iod for ever.
	mounts *os.File
}

// newSite boots three fresh machines on the host's kernel. They have the packages in root's home.
func newSite(t *testing.T, system *system) *site {
	s := newEmptySite(t, system)
	s.n1, s.n2, s.n3 = s.boot("n1", system), s.boot("n2", system), s.boot("n3", system)
	t.Cleanup(s.report)
	return s
}

// boot a fresh machine, whose name is n and a digit.
func (s *site) boot(name string, system *system) *machine {
	dist, err := packages()
	check(s.t, err)
	image, err := system.image()
	check(s.t, err)
	m := &machine{site: s, name: name}
	n := newNamespaces(m, image)
	m.hardware = n
	m.powerOn()
	onHost(s.t, `cp -r "$1"/*.deb "$1"/*.rpm internal/dev/installtest/testdata/* "/proc/$2/root/root"`, dist, n.pid())
	return m
}

func newNamespaces(m *machine, image string) *namespaces {
	t := m.t
	_, cgroups := supervise.CgroupMount()
	if cgroups == "" {
		t.Fatal("this machine has no control groups of version 2")
	}
	n := &namespaces{m: m, image: image, dir: t.TempDir(), cgroup: filepath.Join(cgroups, m.domain+"-"+m.name)}
	n.disk = onHost(t, `truncate -s 1G "$1"; losetup --find --show "$1"`, filepath.Join(n.dir, "disk"))
	// A loop device that is detached while it is open goes with its last user, also if this test is killed.
	disk, err := os.Open(n.disk)
	check(t, err)
	onHost(t, `losetup --detach "$1"`, n.disk)
	t.Cleanup(func() {
		defer disk.Close()
		if n.isOn() {
			_ = n.init.Process.Kill()
			n.awaitOff()
		}
	})
	return n
}

func (n *namespaces) pid() string { return strconv.Itoa(n.init.Process.Pid) }

func (n *namespaces) isOn() bool { return n.init != nil }

func (n *namespaces) powerOn() {
	m, t := n.m, n.m.t
	check(t, os.Mkdir(n.cgroup, 0o755))
	cgroup, err := os.Open(n.cgroup)
	check(t, err)
	defer cgroup.Close()
	boot := exec.Command("unshare", "--cgroup", "testdata/boot", n.image, n.dir, m.name, m.domain, n.disk)
	boot.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS |
			syscall.CLONE_NEWIPC,
		UseCgroupFD: true, CgroupFD: int(cgroup.Fd()), Setsid: true, Pdeathsig: syscall.SIGKILL,
	}
	boot.Stderr = os.Stderr
	plugged, err := boot.StdinPipe()
	check(t, err)
	console, err := boot.StdoutPipe()
	check(t, err)
	check(t, boot.Start())
	n.init = boot
	n.mounts, err = os.Open(filepath.Join("/proc", n.pid(), "ns/mnt"))
	check(t, err)
	onHost(t, `for i in 0 1; do
		nsenter -t "$1" -n ip link add "$2-$i" up master switch$i type veth \
			peer name eth$i address "02:00:00:00:0$i:0${2#n}" netns "$3"
	done`, m.switches, m.name, n.pid())
	fmt.Fprintln(plugged)
	// Until then a command would see the host's files.
	if line, err := bufio.NewReader(console).ReadString('\n'); line != "booting\n" {
		t.Fatalf("%s does not boot: %q, %v", m.name, line, err)
	}
	m.await("systemctl is-active basic.target", "active")
}

// awaitOff waits until the machine's processes have ended, and frees what the shared kernel still has of it.
func (n *namespaces) awaitOff() {
	m := n.m
	hung := time.AfterFunc(m.patience, func() { panic(m.name + " does not power off") })
	_ = n.init.Wait()
	n.mounts.Close()
	hung.Stop()
	n.init = nil
	// The kernel may have removed the cables already.
	onHost(m.t, `for i in 0 1; do nsenter -t "$1" -n ip link delete "$2-$i" || true; done`, m.switches, m.name)
	loops, err := blockdev.Loops()
	check(m.t, err)
	for _, l := range loops {
		if strings.Contains(l.Backing, m.domain) && strings.Contains(l.Backing, "volumes-"+m.name) {
			check(m.t, l.Remove(true))
		}
	}
	m.eventually(func() error {
		_, err := host(`find "$1" -depth -type d -delete`, n.cgroup)
		return err
	})
}

func (n *namespaces) bash(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "-t", n.pid(), "-m", "-u", "-i", "-n", "-p", "-C", "bash", "-ec", script)
	cmd.Env = rootsEnvironment
	return cmd
}
