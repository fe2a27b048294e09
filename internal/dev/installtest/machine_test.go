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

// patience is how long anything may take before it counts as hung.
const patience = 3 * time.Minute

// A site has the machines n1, n2 and n3, and two switches.
type site struct {
	t          *testing.T
	n1, n2, n3 *machine
	// image is the root directory that each machine begins with.
	image    string
	postgres string
	// domain tells this site's control groups and loop devices from those of others.
	domain string
	// switches is the process whose network namespace has the bridges.
	switches string
	// clipboard has the words that commands of pages have printed, and that were not pasted yet.
	clipboard []string
	begun     time.Time
}

type machine struct {
	*site
	name, dir, disk, cgroup string
	init                    *exec.Cmd
	// mounts keeps the mount namespace until all processes have ended. If iod were the last one in it, the kernel would
	// unmount iod's own volumes in its exit, and wait for iod for ever.
	mounts *os.File
	// busy is a command of a page that was left running.
	busy *terminal
}

func (s *site) machines() []*machine { return []*machine{s.n1, s.n2, s.n3} }

// newSite boots three fresh machines that have the packages in root's home.
func newSite(t *testing.T, system *system) *site {
	dist, err := packages()
	check(t, err)
	image, err := system.image()
	check(t, err)
	s := &site{t: t, image: image, postgres: system.postgres,
		domain: fmt.Sprintf("install%d", time.Now().UnixNano()), begun: time.Now()}
	holder := exec.Command("sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	check(t, holder.Start())
	t.Cleanup(func() {
		_ = holder.Process.Kill()
		_ = holder.Wait()
	})
	s.switches = strconv.Itoa(holder.Process.Pid)
	onHost(t, `for i in 0 1; do nsenter -t "$1" -n ip link add switch$i up type bridge; done`, s.switches)
	s.n1, s.n2, s.n3 = s.newMachine("n1"), s.newMachine("n2"), s.newMachine("n3")
	for _, m := range s.machines() {
		m.powerOn()
		onHost(t, `cp -r "$1"/*.deb "$1"/*.rpm internal/dev/installtest/testdata/* "$2"`, dist, m.path("/root"))
	}
	t.Cleanup(s.report)
	return s
}

func (s *site) newMachine(name string) *machine {
	t := s.t
	_, cgroups := supervise.CgroupMount()
	if cgroups == "" {
		t.Fatal("this machine has no control groups of version 2")
	}
	m := &machine{site: s, name: name, dir: t.TempDir(), cgroup: filepath.Join(cgroups, s.domain+"-"+name)}
	m.disk = onHost(t, `truncate -s 1G "$1"; losetup --find --show "$1"`, filepath.Join(m.dir, "disk"))
	// A loop device that is detached while it is open goes with its last user, also if this test is killed.
	disk, err := os.Open(m.disk)
	check(t, err)
	onHost(t, `losetup --detach "$1"`, m.disk)
	t.Cleanup(func() {
		defer disk.Close()
		if m.init != nil {
			_ = m.init.Process.Kill()
			m.awaitOff()
		}
	})
	return m
}

func (m *machine) pid() string { return strconv.Itoa(m.init.Process.Pid) }

// path is where the host finds a file of the machine.
func (m *machine) path(name string) string { return filepath.Join("/proc", m.pid(), "root", name) }

func (m *machine) powerOn() {
	t := m.t
	check(t, os.Mkdir(m.cgroup, 0o755))
	cgroup, err := os.Open(m.cgroup)
	check(t, err)
	defer cgroup.Close()
	boot := exec.Command("unshare", "--cgroup", "testdata/boot", m.image, m.dir, m.name, m.domain, m.disk)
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
	m.init = boot
	m.mounts, err = os.Open(filepath.Join("/proc", m.pid(), "ns/mnt"))
	check(t, err)
	onHost(t, `for i in 0 1; do
		nsenter -t "$1" -n ip link add "$2-$i" up master switch$i type veth \
			peer name eth$i address "02:00:00:00:0$i:0${2#n}" netns "$3"
	done`, m.switches, m.name, m.pid())
	fmt.Fprintln(plugged)
	// Until then a command would see the host's files.
	if line, err := bufio.NewReader(console).ReadString('\n'); line != "booting\n" {
		t.Fatalf("%s does not boot: %q, %v", m.name, line, err)
	}
	m.await("systemctl is-active basic.target", "active")
}

// awaitOff waits until the machine's processes have ended, and frees what the shared kernel still has of it.
func (m *machine) awaitOff() {
	hung := time.AfterFunc(patience, func() { panic(m.name + " does not power off") })
	_ = m.init.Wait()
	m.mounts.Close()
	hung.Stop()
	m.init = nil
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
		_, err := host(`find "$1" -depth -type d -delete`, m.cgroup)
		return err
	})
}

// shell prepares a command of root's on the machine.
func (m *machine) shell(ctx context.Context, script string) *exec.Cmd {
	// The first line makes sure that a command such as poweroff never runs anywhere else.
	script = fmt.Sprintf("grep -qx %s /proc/sys/kernel/domainname && cd || exit 99\n%s", m.domain, script)
	cmd := exec.CommandContext(ctx, "nsenter", "-t", m.pid(), "-m", "-u", "-i", "-n", "-p", "-C", "bash", "-ec", script)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive", "PGCONNECT_TIMEOUT=2"}
	cmd.WaitDelay = time.Second
	return cmd
}

func (m *machine) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	out, err := m.shell(ctx, script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s# %s: %w\n%s", m.name, script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// run a command that must succeed and print these lines.
func (m *machine) run(script string, want ...string) string {
	m.t.Helper()
	out, err := m.try(script)
	check(m.t, err)
	check(m.t, shows(out, want))
	return out
}

// refuses runs a command that must fail and print these lines.
func (m *machine) refuses(script string, want ...string) {
	m.t.Helper()
	out, err := m.try(script)
	if err == nil {
		m.t.Fatalf("%s# %s has succeeded:\n%s", m.name, script, out)
	}
	check(m.t, shows(out, want))
}

// await repeats a command until it succeeds and prints these lines.
func (m *machine) await(script string, want ...string) {
	m.t.Helper()
	m.eventually(func() error {
		out, err := m.try(script)
		if err != nil {
			return err
		}
		return shows(out, want)
	})
}

func (s *site) eventually(f func() error) {
	s.t.Helper()
	limit := time.After(patience)
	for err := f(); err != nil; err = f() {
		select {
		case <-limit:
			s.t.Fatal(err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// report the machines' logs after a failure.
func (s *site) report() {
	for _, m := range s.machines() {
		if s.t.Failed() && m.init != nil {
			out, _ := m.try("journalctl -u 'holdfast*' -n 100 -o cat; holdfast status")
			s.t.Logf("log of %s:\n%s", m.name, out)
		}
	}
}
