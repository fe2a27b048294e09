package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A daemon in the foreground: its death is told without polling, with its cause, and the monitor agrees.
func TestProcessDeath(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		a := map[string]string{"PathName": "/bin/sleep", "Arguments": "1001"}
		r.WatchState("Process", a, agenttest.Offline)
		for range 2 {
			r.Do("Process", agent.Online, a)
		}
		if res := r.WatchState("Process", a, agenttest.Online); !res.Watched {
			t.Fatal("it is not watched")
		}
		m := r.Members()
		if len(m) != 1 {
			t.Fatalf("%d processes after online was called twice", len(m))
		}
		if m[0].Session != m[0].Pid {
			t.Errorf("process %d is in session %d", m[0].Pid, m[0].Session)
		}
		if err := unix.Kill(m[0].Pid, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		want := agent.Notice{Group: "web", Resource: "app",
			What: fmt.Sprintf("process %d was killed by signal 9", m[0].Pid)}
		if n := r.Notice(); n != want {
			t.Fatalf("notice %+v", n)
		}
		res := r.WatchState("Process", a, agenttest.Offline)
		if res.Message != want.What {
			t.Errorf("message %q", res.Message)
		}
		if !res.NothingLeft {
			t.Error("something is left to be cleaned")
		}
		agenttest.Until(t, "it is reaped", func() bool {
			_, err := os.Stat(fmt.Sprintf("/proc/%d", m[0].Pid))
			return err != nil
		})
		r.Do("Process", agent.Clean, a)
		r.Do("Process", agent.Online, a)
		r.WatchState("Process", a, agenttest.Online)
		r.Do("Process", agent.Offline, a)
		r.WatchState("Process", a, agenttest.Offline)
		if m := r.Members(); len(m) != 0 {
			t.Fatalf("%v are left", m)
		}
	})
}

// What is restarted finds no trace of its last run: PostgreSQL refuses to start as long as the process of its lock file
// has not been reaped.
func TestRestartFindsNoProcess(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		lock := filepath.Join(t.TempDir(), "lock")
		a := map[string]string{"PathName": agenttest.Script(t,
			"if test -s "+lock+" && kill -0 $(cat "+lock+"); then exit 1; fi", "echo $$ >"+lock, "exec sleep 1000")}
		written := func() {
			t.Helper()
			agenttest.Until(t, "the lock is taken", func() bool {
				text, _ := os.ReadFile(lock)
				m := r.Members()
				return len(m) == 1 && strings.TrimSpace(string(text)) == fmt.Sprint(m[0].Pid)
			})
		}
		r.Do("Process", agent.Online, a)
		for _, clean := range []bool{false, true} {
			written()
			r.WatchState("Process", a, agenttest.Online)
			if err := unix.Kill(r.Members()[0].Pid, unix.SIGKILL); err != nil {
				t.Fatal(err)
			}
			r.Notice()
			if clean {
				r.Do("Process", agent.Clean, a)
			}
			r.Do("Process", agent.Online, a)
		}
		written()
	})
}

// PostgreSQL, for one, takes different signals for different ways to end.
func TestStopSignal(t *testing.T) {
	r := newRig(t, "sessions")
	said := filepath.Join(t.TempDir(), "said")
	a := map[string]string{"PathName": agenttest.Script(t, "trap '' TERM", "trap 'echo INT >"+said+"; exit' INT",
		"echo >"+said, "while :; do sleep 0.01; done"), "StopSignal": "INT", "StopWait": "20s"}
	r.Do("Process", agent.Online, a)
	agenttest.Until(t, "it listens", func() bool { _, err := os.Stat(said); return err == nil })
	r.Do("Process", agent.Offline, a)
	if text, _ := os.ReadFile(said); string(text) != "INT\n" {
		t.Errorf("it was ended by %q", text)
	}
	if err := checkProcess(map[string]string{"StopSignal": "SIGINT"}); len(err) != 1 {
		t.Errorf("SIGINT is a signal's name here: %v", err)
	}
}

// A daemon that forks into the background and ignores SIGTERM is found, watched, stopped and cleaned.
func TestForkingDaemon(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		pidFile := filepath.Join(t.TempDir(), "pid")
		daemon := agenttest.Script(t, "trap '' TERM", "echo $$ >"+pidFile, "while :; do sleep 1000; done")
		a := map[string]string{"PathName": agenttest.Script(t, "setsid "+daemon+" &",
			"while ! test -s "+pidFile+"; do :; done", "exit 0"), "StopWait": "50ms"}
		start := func() int {
			t.Helper()
			if err := os.RemoveAll(pidFile); err != nil {
				t.Fatal(err)
			}
			r.Do("Process", agent.Online, a)
			agenttest.Until(t, "the daemon runs in the background", func() bool {
				res := r.Monitor("Process", a)
				pid := agenttest.ReadPid(pidFile)
				procs := r.Host.Watcher.Watching(host.Key{Group: "web", Resource: "app"})
				return res.State == agenttest.Online && res.Watched && pid > 0 && len(procs) == 1 && procs[0].Pid == pid
			})
			return agenttest.ReadPid(pidFile)
		}
		pid := start()
		r.Do("Process", agent.Clean, a)
		r.WatchState("Process", a, agenttest.Offline)
		if agenttest.Alive(pid) {
			t.Fatal("clean left it alive")
		}
		pid = start()
		r.Do("Process", agent.Offline, a)
		r.WatchState("Process", a, agenttest.Offline)
		if agenttest.Alive(pid) {
			t.Fatal("offline left it alive")
		}
		pid = start()
		agenttest.Until(t, "the daemon has a child", func() bool {
			return slices.ContainsFunc(r.Members(), func(m host.ProcStat) bool { return m.Parent == pid })
		})
		r.Reopen()
		r.WatchState("Process", a, agenttest.Online)
		if err := unix.Kill(pid, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		if n := r.Notice(); n.What != fmt.Sprintf("process %d has ended", pid) {
			t.Fatalf("%+v", n)
		}
		r.WatchState("Process", a, agenttest.Faulted) // what it was waiting for is left
		r.Do("Process", agent.Clean, a)
		if m := r.Members(); len(m) != 0 {
			t.Fatalf("%v are left", m)
		}
	})
}

// The main process dies and leaves its workers: that is not offline yet, and clean takes the workers too.
func TestWorkersLeft(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		a := map[string]string{"PathName": agenttest.Script(t, "sleep 1000 &", "sleep 1000 &", "wait")}
		r.Do("Process", agent.Online, a)
		agenttest.Until(t, "workers run", func() bool { return len(r.Members()) == 3 })
		r.WatchState("Process", a, agenttest.Online)
		main := r.Host.Watcher.Watching(host.Key{Group: "web", Resource: "app"})[0]
		if err := main.Signal(unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.Notice()
		if res := r.WatchState("Process", a, agenttest.Faulted); !strings.HasSuffix(res.Message,
			"; 2 of its processes are left") || res.Watched {
			t.Errorf("%+v", res)
		}
		r.Do("Process", agent.Clean, a)
		r.WatchState("Process", a, agenttest.Offline)
		if m := r.Members(); len(m) != 0 {
			t.Fatalf("%v are left", m)
		}
	})
}

// A new host finds what the old one has started, and tells its death though it is not the one who started it.
func TestAdoption(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		a := map[string]string{"PathName": "/bin/sleep", "Arguments": "1002"}
		r.Do("Process", agent.Online, a)
		pid := r.Members()[0].Pid
		r.Reopen()
		if m := r.Members(); len(m) != 1 || m[0].Pid != pid {
			t.Fatalf("the new host finds %v", m)
		}
		if res := r.WatchState("Process", a, agenttest.Online); !res.Watched {
			t.Fatal("it is not watched")
		}
		r.Do("Process", agent.Online, a)
		if m := r.Members(); len(m) != 1 {
			t.Fatalf("online started another one: %v", m)
		}
		if err := unix.Kill(pid, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		if n := r.Notice(); n.Resource != "app" {
			t.Fatalf("%+v", n)
		}
		r.WatchState("Process", a, agenttest.Offline)
		r.Do("Process", agent.Clean, a)
	})
}

// An online that died with its engine is undone before anything is probed (H3).
func TestUnfinishedOnline(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		p := host.Place{Host: r.Host, Group: "web", Resource: "app"}
		if err := p.Save(host.Record{Starting: true}); err != nil {
			t.Fatal(err)
		}
		service, err := p.Start(host.Launch{Argv: []string{"/bin/sleep", "1000"}, Service: true}, false)
		if err != nil {
			t.Fatal(err)
		}
		call, err := p.Start(host.Launch{Argv: []string{"/bin/sleep", "1000"}}, false)
		if err != nil {
			t.Fatal(err)
		}
		r.Reopen()
		for _, c := range []*host.Child{service, call} {
			if ws, err := c.Wait(t.Context(), &host.TailBuffer{}); err != nil || ws.Signal() != unix.SIGKILL {
				t.Fatalf("something ended by itself: %v, %v", ws, err)
			}
			c.Release()
		}
		if r.Members() != nil {
			t.Fatal("something is left")
		}
	})
}

// What a daemon prints is shown when it ends, and its log does not grow without bound.
func TestLog(t *testing.T) {
	r := newRig(t, "cgroups")
	a := map[string]string{"PathName": agenttest.Script(t, "echo can not open the configuration >&2", "exit 3")}
	r.Do("Process", agent.Online, a)
	agenttest.Until(t, "it has ended, and how is known", func() bool {
		return strings.Contains(r.Monitor("Process", a).Message, "exited with status 3")
	})
	res := r.WatchState("Process", a, agenttest.Offline)
	if !strings.Contains(res.LastWords, "can not open the configuration") {
		t.Errorf("%+v", res)
	}
}

// A service that is killed because it does not stop names the limit; one that stops in time does not.
func TestKillNamesTheLimit(t *testing.T) {
	deaf := agenttest.WriteProgram(t, "trap '' TERM; echo ready; exec sleep 1000")
	forks := agenttest.WriteProgram(t, deaf+" &")
	willing := agenttest.WriteProgram(t, "echo ready; exec sleep 1000")
	for _, c := range []struct {
		typ, want  string
		attributes map[string]string
	}{
		{"Process", "", map[string]string{"PathName": willing}},
		{"Process", "StopWait (10ms)", map[string]string{"PathName": deaf, "StopWait": "10ms"}},
		{"PackageService", "HaltTimeout (10ms)", map[string]string{"Command": deaf, "HaltTimeout": "10ms"}},
		{"PackageService", "", map[string]string{"Command": deaf}},
		{"Application", "StopWait (10ms)", map[string]string{
			"StartProgram": forks, "StopProgram": "/bin/true", "MonitorProgram": "/bin/false", "StopWait": "10ms"}},
	} {
		r := newRig(t, "sessions")
		r.Do(c.typ, agent.Online, c.attributes)
		waitForLog(r, "ready")
		if res := r.Do(c.typ, agent.Offline, c.attributes); res.KilledAfter != c.want {
			t.Errorf("%s %v: %+v", c.typ, c.attributes, res)
		}
	}
}

func TestProtect(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		g := &v1.Group{Name: "web", Resources: []*v1.Resource{
			{Name: "ip", Type: "IP", Attributes: map[string]string{"Address": "192.0.2.9/24", "Device": "eth0"}},
			{Name: "app", Type: "Process"},
		}}
		p, err := r.Host.Protect(g, nil)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(p.Addresses, []string{"192.0.2.9/24 eth0"}) || len(p.ProcessGroups) != 0 {
			t.Fatalf("%v", p)
		}
		if r.Host.Idle(p) {
			t.Error("an address may be up")
		}
		if p.Addresses = nil; !r.Host.Idle(p) {
			t.Error("nothing runs")
		}
		a := map[string]string{"PathName": "/bin/sleep", "Arguments": "1003"}
		r.Do("Process", agent.Online, a)
		pid := r.Members()[0].Pid
		if p, err = r.Host.Protect(g, nil); err != nil {
			t.Fatal(err)
		}
		if p.Addresses = nil; r.Host.Idle(p) {
			t.Error("a process runs")
		}
		if r.Host.Cgroup == "" {
			if !slices.Equal(p.ProcessGroups, []int32{int32(pid)}) {
				t.Fatalf("%v", p)
			}
		} else {
			// What guard does when the lease ends.
			if err := host.KillCgroup(context.Background(), p.Cgroup); err != nil {
				t.Fatal(err)
			}
			r.WatchState("Process", a, agenttest.Offline)
			r.Host.Release("web")
			if _, err := os.Stat(p.Cgroup); err == nil {
				t.Fatal("the control group is left")
			}
		}
	})
}

// A daemon that goes into the background and writes its pid file late has onlineTimeout for that, as long as it lives.
func TestPidFileLate(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		dir := t.TempDir()
		file, ready := filepath.Join(dir, "pid"), filepath.Join(dir, "ready")
		late := agenttest.Script(t, "until test -e "+ready+"; do sleep 0.05; done", "echo $$ >"+file, "exec sleep 1000")
		a := map[string]string{"PathName": agenttest.Script(t, late+" &"), "PidFile": file}
		r.Do("Process", agent.Online, a)
		r.WatchState("Process", a, agenttest.Online)
		p := host.Place{Host: r.Host, Group: "web", Resource: "app"}
		agenttest.Until(t, "what was started has ended", func() bool { return !p.Record().Main.Alive() })
		r.WatchState("Process", a, agenttest.Online)
		r.Reopen()
		r.WatchState("Process", a, agenttest.Online)
		p.Host = r.Host
		over := p.Record()
		over.FileUntil = host.SinceBoot()
		if err := p.Save(over); err != nil {
			t.Fatal(err)
		}
		r.WatchState("Process", a, agenttest.Faulted)
		if err := os.WriteFile(ready, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		agenttest.Until(t, "it has written its file", func() bool { return agenttest.ReadPid(file) != 0 })
		r.WatchState("Process", a, agenttest.Online)

		// The clock is set forward by an hour: the file is older than the process now.
		hourAgo := time.Now().Add(-time.Hour)
		if err := os.Chtimes(file, hourAgo, hourAgo); err != nil {
			t.Fatal(err)
		}
		r.WatchState("Process", a, agenttest.Online)
		r.Reopen()
		r.WatchState("Process", a, agenttest.Online)
		r.Do("Process", agent.Offline, a)
		r.WatchState("Process", a, agenttest.Offline)

		// A file that was left behind, and somebody else who has the number by now.
		if err := os.WriteFile(file, []byte(strconv.Itoa(os.Getpid())), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(file, hourAgo, hourAgo); err != nil {
			t.Fatal(err)
		}
		r.WatchState("Process", a, agenttest.Offline)
	})
}
