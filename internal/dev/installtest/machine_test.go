//go:build machines

package installtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// rootsEnvironment is that of all commands.
var rootsEnvironment = []string{
	"PATH=/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive", "PGCONNECT_TIMEOUT=2",
}

// A site has the machines n1, n2 and n3, and two switches.
type site struct {
	t          *testing.T
	n1, n2, n3 *machine
	postgres   string
	// patience is how long anything may take before it counts as hung.
	patience time.Duration
	// peerinact is a timer that the machines can keep when the host is busy.
	peerinact string
	// firewalld runs on its machines.
	firewalld bool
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
	hardware
	name string
	// busy is a command of a page that was left running.
	busy *terminal
}

// The hardware of a machine is a set of namespaces, or QEMU.
type hardware interface {
	// powerOn returns when the machine takes commands.
	powerOn()
	// awaitOff waits until the machine has switched itself off.
	awaitOff()
	isOn() bool
	// bash prepares a script for root's shell.
	bash(ctx context.Context, script string) *exec.Cmd
}

// machines are those that the site has. Some tests need only n1.
func (s *site) machines() []*machine {
	return slices.DeleteFunc([]*machine{s.n1, s.n2, s.n3}, func(m *machine) bool { return m == nil })
}

// newEmptySite has its switches, and no machine yet.
func newEmptySite(t *testing.T, system *system) *site {
	s := &site{t: t, postgres: system.postgres, patience: 3 * time.Minute, peerinact: "5s",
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
	return s
}

// upload a file of the host, and make it executable.
func (m *machine) upload(from, to string) {
	m.t.Helper()
	file, err := os.Open(from)
	check(m.t, err)
	defer file.Close()
	cmd := m.shell(m.t.Context(), fmt.Sprintf("cat >%s; chmod 755 %[1]s", shellwords.Quote(to)))
	cmd.Stdin = file
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("%s does not take %s: %v\n%s", m.name, from, err, out)
	}
}

// shell prepares a command of root's on the machine.
func (m *machine) shell(ctx context.Context, script string) *exec.Cmd {
	// The first line makes sure that a command such as poweroff never runs anywhere else.
	script = fmt.Sprintf("grep -qx %s /proc/sys/kernel/domainname && cd || exit 99\n%s", m.domain, script)
	cmd := m.bash(ctx, script)
	cmd.WaitDelay = time.Second
	return cmd
}

func (m *machine) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), m.patience)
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

// onAll runs a command on all machines at once.
func (s *site) onAll(script string) {
	s.t.Helper()
	errs := make([]error, len(s.machines()))
	var all sync.WaitGroup
	for i, m := range s.machines() {
		all.Go(func() { _, errs[i] = m.try(script) })
	}
	all.Wait()
	check(s.t, errors.Join(errs...))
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
	limit := time.After(s.patience)
	for err := f(); err != nil; err = f() {
		select {
		case <-limit:
			s.t.Fatal(err)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// step logs what the test does now, with the time since its start.
func (s *site) step(what string) {
	s.t.Helper()
	s.t.Logf("%4.0fs %s", time.Since(s.begun).Seconds(), what)
}

// report the machines' logs after a failure.
func (s *site) report() {
	for _, m := range s.machines() {
		if s.t.Failed() && m.isOn() {
			out, _ := m.try("journalctl -u 'holdfast*' -n 100 -o cat; holdfast status")
			s.t.Logf("log of %s:\n%s", m.name, out)
		}
	}
}
