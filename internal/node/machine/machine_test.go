package machine

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newMachine has the groups mail and web.
func newMachine(t *testing.T) *Machine {
	dir := t.TempDir()
	st := &statepb.State{Groups: map[string]*v1.Group{
		"mail": {Resources: []*v1.Resource{{Name: "vm", Type: "VirtualMachine"}}},
		"web":  {Resources: []*v1.Resource{{Name: "app", Type: "Process"}}},
	}}
	return New(Options{
		State: func(context.Context) (*statepb.State, error) { return st, nil },
		Host:  &host.Host{Options: host.Options{Node: "n1", RunDir: dir, LogDir: dir}}})
}

func call[Q, R any](
	t *testing.T, f func(context.Context, *connect.Request[Q]) (*connect.Response[R], error), q *Q,
) (*R, error) {
	r, err := f(t.Context(), connect.NewRequest(q))
	if err != nil {
		return nil, err
	}
	return r.Msg, nil
}

func TestResourceLog(t *testing.T) {
	m := newMachine(t)
	text := "PASSWORD=" + strings.Repeat("x", logTail) + "\n\x1b[31m<b>red</b>\x1b]0;title\a PASSWORD=tiger\n"
	must(t, os.WriteFile(m.Host.LogDir+"/web.app.log", []byte(text), 0o600))
	r, err := call(t, m.ResourceLog, &v1.ResourceLogRequest{Group: "web", Resource: "app"})
	if must(t, err); r.Text != "<b>red</b>]0;title PASSWORD=HIDDEN-SECRET" {
		t.Errorf("%.200q", r.Text)
	}
	if _, err := call(t, m.ResourceLog, &v1.ResourceLogRequest{Group: "mail", Resource: "app"}); err == nil {
		t.Error("a role in one group reads the log of another")
	}
}

func TestSerialPort(t *testing.T) {
	m := newMachine(t)
	open := &v1.OpenGuestRequest{Group: "mail", Resource: "vm"}
	if _, err := call(t, m.OpenGuest, open); !strings.Contains(fmt.Sprint(err), "vm does not run on n1") {
		t.Error(err)
	}
	dir := filepath.Join(m.Host.RunDir, "guests", "vm")
	must(t, os.MkdirAll(dir, 0o700))
	t.Chdir(dir)
	echo, err := net.Listen("unix", "console")
	must(t, err)
	defer echo.Close()
	go func() {
		for conn, err := echo.Accept(); err == nil; conn, err = echo.Accept() { // one at a time, as QEMU
			_, _ = io.Copy(conn, conn)
			_ = conn.Close()
		}
	}()
	_, err = call(t, m.OpenGuest, &v1.OpenGuestRequest{Group: "mail", Resource: "vm", Screen: true})
	if !strings.Contains(fmt.Sprint(err), "has no screen") {
		t.Error(err)
	}
	first, err := call(t, m.OpenGuest, open)
	must(t, err)
	second, err := call(t, m.OpenGuest, open)
	must(t, err)
	defer m.drop(second.Token)
	for _, c := range []struct{ group, token, want string }{
		{"mail", first.Token, ""}, {"web", second.Token, ""}, {"mail", second.Token, "mail"},
	} {
		_, err = call(t, m.WriteGuest, &v1.WriteGuestRequest{Group: c.group, Token: c.token, Data: []byte(c.group)})
		must(t, err)
		r, err := call(t, m.ReadGuest, &v1.ReadGuestRequest{Group: c.group, Token: c.token})
		if must(t, err); string(r.Data) != c.want || r.Closed != (c.want == "") {
			t.Errorf("%v: %q, closed: %v", c, r.Data, r.Closed)
		}
	}
}

func TestReadingsOfTheKernel(t *testing.T) {
	before, err := parseProcessors("cpu  100 0 100 700 100 0 0 0 0 0\ncpu0 1\ncpu1 1\nintr 5\n")
	must(t, err)
	after, err := parseProcessors("cpu  200 0 150 740 110 0 0 0 0 0\ncpu0 1\ncpu1 1\nintr 5\n")
	if must(t, err); after.busySince(before) != 1.5 || before.busySince(before) != 0 {
		t.Errorf("%v processors are busy", after.busySince(before))
	}
	if all, used := parseMemory("MemTotal: 8 kB\nMemFree: 1 kB\nMemAvailable: 5 kB\n"); all != 8<<10 || used != 3<<10 {
		t.Errorf("%d of %d bytes", used, all)
	}
	if _, resident, ok := readProcess(os.Getpid()); !ok || resident < 1<<20 || resident > 1<<30 {
		t.Errorf("this process has %d bytes", resident)
	}
}

// The daemons' log is a file, or the journal where systemd has given them a socket.
func TestDaemonLog(t *testing.T) {
	m := newMachine(t)
	must(t, os.WriteFile(m.Host.RunDir+"/journalctl", []byte("#!/bin/sh\n"+`printf '%s\n' "$@"`), 0o700))
	t.Setenv("PATH", m.Host.RunDir)
	file, err := os.OpenFile(m.Host.LogDir+"/node.log", os.O_CREATE|os.O_WRONLY, 0o600)
	must(t, err)
	defer file.Close()
	_, err = file.WriteString("begun PASSWORD=tiger\n")
	must(t, err)
	other, err := os.Open(os.DevNull)
	must(t, err)
	defer other.Close()
	for log, want := range map[*os.File]string{
		file: "begun PASSWORD=HIDDEN-SECRET", other: "--unit=holdfast.service\n--unit=holdfast-volumes.service",
	} {
		m.Log = log
		r, err := call(t, m.DaemonLog, &v1.DaemonLogRequest{})
		if must(t, err); !strings.HasSuffix(r.Text, want) {
			t.Errorf("%q", r.Text)
		}
	}
}
