//go:build linux

package supervise

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The test binary is the daemon, too: it locks the file that the variable names, says so in a pipe, and waits.
const daemonVariable = "HOLDFAST_TEST_DAEMON"

func TestMain(m *testing.M) {
	if path := os.Getenv(daemonVariable); path != "" {
		lock, err := Lock(path)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		defer lock.Close()
		pipe, err := os.OpenFile(path+".pipe", os.O_WRONLY, 0)
		if err != nil {
			os.Exit(1)
		}
		fmt.Fprintln(pipe, os.Getpid())
		time.Sleep(time.Hour)
	}
	os.Exit(m.Run())
}

// daemon that tells its process number each time it starts.
func daemon(t *testing.T) (Daemon, func() int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "lock")
	if err := unix.Mkfifo(path+".pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	pipe, err := os.OpenFile(path+".pipe", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { pipe.Close() })
	t.Setenv(daemonVariable, path)
	started := func() (pid int) {
		t.Helper()
		_ = pipe.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := fmt.Fscanln(pipe, &pid); err != nil {
			t.Fatal(err)
		}
		return pid
	}
	return Daemon{Name: "daemon", Argv: []string{"/proc/self/exe"}, Lock: path, Log: slog.New(slog.NewTextHandler(io.Discard, nil))}, started
}

func kill(t *testing.T, pid int) {
	t.Helper()
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
}

func TestStartsAgain(t *testing.T) {
	d, started := daemon(t)
	s := New(d)
	s.Start()
	for range 2 {
		kill(t, started())
	}
	started()
	s.End(-1, 0)
	if _, runs := Running(d.Lock); runs {
		t.Error("it has survived the end")
	}
}

// TestAdopts: a daemon that the former supervisor has left is found, not started twice, started again after its death, and ended.
func TestAdopts(t *testing.T) {
	d, started := daemon(t)
	orphan := exec.Command(d.Argv[0])
	if err := orphan.Start(); err != nil {
		t.Fatal(err)
	}
	first := started()
	ended := make(chan struct{})
	go func() { _ = orphan.Wait(); close(ended) }()
	if _, err := Lock(d.Lock); !errors.Is(err, ErrRunning) || !strings.Contains(err.Error(), fmt.Sprint(first)) {
		t.Errorf("locked twice: %v", err)
	}
	s := New(d)
	s.Start()
	kill(t, first)
	<-ended
	second := started()
	s.Leave()
	next := New(d)
	next.Start()
	next.End(-1, 0)
	if _, runs := Running(d.Lock); runs {
		t.Errorf("process %d has survived the end of the next supervisor", second)
	}
}

// TestRenews a daemon whose program was replaced while nobody supervised it, and no other.
func TestRenews(t *testing.T) {
	d, started := daemon(t)
	program := filepath.Join(t.TempDir(), "program")
	install := func() {
		t.Helper()
		data, err := os.ReadFile(d.Argv[0])
		if err = errors.Join(err, os.WriteFile(program+".new", data, 0o700), os.Rename(program+".new", program)); err != nil {
			t.Fatal(err)
		}
	}
	install()
	renewing := d
	renewing.Argv, renewing.Renew = []string{program}, true
	s := New(renewing)
	s.Start()
	first := started()
	s.Leave()
	for _, replaced := range []bool{false, true} {
		if replaced {
			install()
		}
		s = New(renewing)
		s.Start()
		if replaced {
			if second := started(); second == first {
				t.Error("the old program goes on")
			}
		} else if Holder(d.Lock) != first {
			t.Error("a daemon was started anew for nothing")
		}
		if !replaced {
			s.Leave()
		}
	}
	s.End(-1, 0)
}

// A daemon that starts its successor from its own path gets SIGTERM only once.
func TestRenewalEnds(t *testing.T) {
	d, started := daemon(t)
	old := exec.Command(d.Argv[0])
	if err := old.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = old.Process.Kill(); _ = old.Wait() }()
	started()
	self, _ := os.Executable()
	if err := CheckSuccessor(d.Lock, self); err != nil {
		t.Error(err)
	}
	if err := CheckSuccessor(d.Lock, "/bin/sh"); err == nil || !strings.Contains(err.Error(), self) {
		t.Errorf("from another path: %v", err)
	}
	told := false
	d.NotRenewed = func() { told = true }
	s := New(d)
	s.renew(-1)
	if told {
		t.Error("it is given up before it was tried")
	}
	if s.renew(-1); !told {
		t.Error("it is tried again")
	}
}
