package p2v

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Machine has the source: this one, or one behind ssh. It needs only a shell, coreutils and util-linux.
type Machine struct {
	// Host is empty for this machine.
	Host string
	ssh  []string
}

var sshHost = regexp.MustCompile(`^(\w[\w.-]*@)?(\w[\w.-]*|\[[0-9a-fA-F:]+\])(:\d+)?$`)

// Locate reads PATH or ssh://[USER@]HOST[:PORT]/PATH. options are those of ssh -o.
func Locate(text string, options []string) (m Machine, path string, err error) {
	if !strings.Contains(text, "://") {
		path, err = filepath.Abs(text)
		return m, path, err
	}
	m.Host, path, _ = strings.Cut(strings.TrimPrefix(text, "ssh://"), "/")
	u, err := url.Parse("ssh://" + m.Host)
	if err != nil || !sshHost.MatchString(m.Host) || path == "" {
		return m, "", fmt.Errorf("%q is not a source; write a path, or ssh://[USER@]HOST[:PORT]/dev/DISK", text)
	}
	m.ssh = []string{"ssh", "-T"}
	for _, o := range slices.Concat(options, []string{"BatchMode=yes", "ConnectTimeout=20", "ServerAliveInterval=20"}) {
		m.ssh = append(m.ssh, "-o", o)
	}
	if u.Port() != "" {
		m.ssh = append(m.ssh, "-p", u.Port())
	}
	if u.User != nil {
		m.ssh = append(m.ssh, "-l", u.User.Username())
	}
	m.ssh = append(m.ssh, "--", u.Hostname())
	return m, "/" + path, nil
}

// command runs a script, to which args are $1 and so on.
func (m Machine) command(ctx context.Context, script string, args ...string) *exec.Cmd {
	argv := append([]string{"sh", "-c", "PATH=$PATH:/usr/sbin:/sbin; " + script, "sh"}, args...)
	if m.Host != "" {
		for i, word := range argv {
			argv[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		argv = slices.Concat(m.ssh, argv)
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.WaitDelay = 5 * time.Second
	return cmd
}

// Run a script there, and return what it prints.
func (m Machine) Run(ctx context.Context, script string, args ...string) (string, error) {
	return output(m.command(ctx, script, args...))
}

func output(cmd *exec.Cmd) (string, error) {
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), explained(err, &said)
}

// explained puts the end of what a program said before its error.
func explained(err error, said *bytes.Buffer) error {
	if text := bytes.TrimSpace(said.Bytes()); err != nil && len(text) > 0 {
		return fmt.Errorf("%s (%w)", text[max(0, len(text)-1000):], err)
	}
	return err
}

// A session is a script that answers requests, and ends with its input.
type session struct {
	in  io.WriteCloser
	out *bufio.Reader
	// end waits for the script, and returns why it has failed.
	end func() error
}

// open a session whose script prints "ready" first. Sessions are opened early: nobody can log in to a frozen machine.
func (m Machine) open(ctx context.Context, script string, args ...string) (*session, error) {
	cmd, said := m.command(ctx, script, args...), &bytes.Buffer{}
	cmd.Stderr = said
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := cmp.Or(err1, err2); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s := &session{in: in, out: bufio.NewReader(out), end: sync.OnceValue(func() error {
		in.Close()
		out.Close()
		return explained(cmd.Wait(), said)
	})}
	for { // a login script may print before
		if line, err := s.line(); line == "ready" || err != nil {
			return s, err
		}
	}
}

func (s *session) line() (string, error) {
	line, err := s.out.ReadSlice('\n')
	return strings.TrimSpace(string(line)), s.failed(err)
}

// failed replaces an error of a pipe with that of the script.
func (s *session) failed(err error) error {
	if err == nil {
		return nil
	}
	return cmp.Or(s.end(), err)
}
