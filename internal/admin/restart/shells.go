package restart

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

// DefaultSSH gives up on a machine that does not answer for a minute.
const DefaultSSH = "ssh -o ConnectTimeout=20 -o ServerAliveInterval=20"

const (
	// asRoot runs holdfast with the script's arguments. sudo must not ask: the command has no terminal.
	asRoot = `if [ "$(id -u)" = 0 ]; then exec holdfast "$@"; else exec sudo -n holdfast "$@"; fi`
	// sshFailed is the exit status of ssh itself.
	sshFailed = 255
	// reportLimit leaves somebody the time to type a password.
	reportLimit = 2 * time.Minute
)

// shells are the fleet of a real cluster. They reach other machines by SSH, because the daemons that are to be
// replaced can't start their successor, and an arbiter takes no orders from a cluster.
type shells struct {
	// node is this machine, and program its holdfast.
	node, program string
	ssh           []string
	hosts         map[string]string
}

func newShells(o ClusterOptions, node string) (*shells, error) {
	ssh, err := shellwords.Split(o.SSH)
	if err != nil || len(ssh) == 0 {
		return nil, failure.Usage("--ssh %q: give a command, such as 'ssh -l admin'", o.SSH)
	}
	for name, host := range o.Hosts {
		if host == "" || strings.HasPrefix(host, "-") {
			return nil, failure.Usage("--host %s=%s: give NAME=HOST or NAME=USER@HOST", name, host)
		}
	}
	program, err := os.Executable()
	return &shells{node: node, program: program, ssh: ssh, hosts: o.Hosts}, err
}

// destination prefers a node's name, under which people keep its settings and host key. An arbiter's name is only
// a label of the cluster.
func (s *shells) destination(ctx context.Context, m upgrade.Machine) string {
	if host, given := s.hosts[m.Name]; given {
		return host
	}
	if m.IsArbiter() {
		return m.Address
	}
	if _, err := net.DefaultResolver.LookupHost(ctx, m.Name); err != nil {
		return m.Address
	}
	return m.Name
}

func (s *shells) isLocal(m upgrade.Machine) bool { return m.Name == s.node && !m.IsArbiter() }

// commandLine runs holdfast upgrade on a machine.
func (s *shells) commandLine(ctx context.Context, m upgrade.Machine, flags ...string) []string {
	arguments := append([]string{"upgrade"}, flags...)
	if s.isLocal(m) {
		return append([]string{s.program}, arguments...)
	}
	remote := shellwords.Join(append([]string{"sh", "-c", asRoot, "sh"}, arguments...)...)
	return slices.Concat(s.ssh, []string{s.destination(ctx, m), remote})
}

func (s *shells) report(ctx context.Context, m upgrade.Machine) (r upgrade.Report, _ error) {
	ctx, cancel := context.WithTimeout(ctx, reportLimit)
	defer cancel()
	line := s.commandLine(ctx, m, "--report")
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	var complaint strings.Builder
	cmd.Stderr, cmd.WaitDelay = &complaint, time.Second
	out, err := cmd.Output()
	said := printable.Line(strings.Join(strings.Fields(complaint.String()), " "))
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return r, fmt.Errorf("%s is not installed here: install it, or upgrade each machine by itself", line[0])
	case ctx.Err() != nil:
		return r, fmt.Errorf("no answer: %w", ctx.Err())
	case cmd.ProcessState.ExitCode() == sshFailed:
		return r, fmt.Errorf("can't log in at %s (%s): allow that, or give --host %s=USER@HOST",
			s.destination(ctx, m), said, m.Name)
	case cmd.ProcessState.ExitCode() == errcode.Of(errcode.Usage).Exit: // it does not know the flag
		return r, errors.New("it has an older package: install the new one there")
	case err != nil && !errors.Is(err, exec.ErrWaitDelay): // a shared connection of ssh keeps the pipe open
		return r, fmt.Errorf("%w: %s", err, said)
	}
	// The files that a shell reads at its start may print something first.
	start := max(0, bytes.Index(out, []byte(`{"version":`)))
	if err := json.NewDecoder(bytes.NewReader(out[start:])).Decode(&r); err != nil || r.Version == "" {
		return r, fmt.Errorf("its answer %.80q is not that of holdfast upgrade: check --ssh and --host", out)
	}
	return r, nil
}

func (s *shells) upgrade(ctx context.Context, m upgrade.Machine, out io.Writer, flags ...string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	line := s.commandLine(ctx, m, flags...)
	cmd := exec.Command(line[0], line[1:]...)
	named := &namedLines{name: m.Name, out: out}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = named, named, time.Second
	// Ctrl-C must not leave a node stopped. Elsewhere it ends only ssh; here the command gets a session of its own.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: s.isLocal(m)}
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case <-ctx.Done():
		named.Close()
		return ctx.Err()
	case err := <-ended:
		named.Close()
		switch code := cmd.ProcessState.ExitCode(); {
		case code == 0:
			return nil
		case code == sshFailed, code < 0 && !s.isLocal(m):
			return errCutOff
		}
		return fmt.Errorf("holdfast upgrade has failed there (%w)", err)
	}
}
