package process

import (
	"fmt"
	"os"
	"path/filepath"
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

// An application that is described by programs and a pid file, from start to clean.
func TestApplication(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		dir := t.TempDir()
		pidFile, reason := filepath.Join(dir, "pid"), filepath.Join(dir, "reason")
		a := map[string]string{
			"StartProgram": agenttest.Script(t, "echo $GREETING", "sh -c 'echo $$ >"+pidFile+"; exec sleep 1000' &",
				"while ! test -s "+pidFile+"; do :; done"),
			"StopProgram":  agenttest.Script(t, "kill $(cat "+pidFile+")", "rm "+pidFile),
			"CleanProgram": agenttest.Script(t, "echo $* >"+reason) + " 'the reason is'",
			"PidFiles":     pidFile,
			"Environment":  "GREETING='hello there'",
		}
		r.WatchState("Application", a, agenttest.Offline)
		for range 2 {
			r.Do("Application", agent.Online, a)
		}
		if res := r.WatchState("Application", a, agenttest.Online); !res.Watched {
			t.Error("it is not watched")
		}
		p := host.Place{Host: r.Host, Group: "web", Resource: "app"}
		if log := p.LogTail(); log != "hello there" {
			t.Errorf("the start program printed %q", log)
		}
		r.Reopen()
		r.WatchState("Application", a, agenttest.Online)
		if err := unix.Kill(agenttest.ReadPid(pidFile), unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.Notice()
		r.WatchState("Application", a, agenttest.Offline)
		if res := r.Call(agent.Call{Type: "Application", Entry: agent.Clean, CleanReason: agent.UnexpectedOffline,
			Attributes: a}); res.Err != "" {
			t.Fatal(res.Err)
		}
		if b, err := os.ReadFile(reason); err != nil || string(b) != "the reason is 4\n" {
			t.Errorf("clean program: %q, %v", b, err)
		}
		if err := os.Remove(pidFile); err != nil {
			t.Fatal(err)
		}
		r.Do("Application", agent.Online, a)
		r.WatchState("Application", a, agenttest.Online)
		r.Do("Application", agent.Offline, a)
		r.WatchState("Application", a, agenttest.Offline)
		if m := r.Members(); len(m) != 0 {
			t.Errorf("%v are left", m)
		}
	})
}

func TestMonitorProgram(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		for status, want := range map[int]struct {
			state      v1.ResourceState
			confidence int
		}{
			0: {agenttest.Online, 0}, 1: {agenttest.Offline, 0}, 100: {agenttest.Offline, 0},
			101: {agenttest.Online, 10}, 110: {agenttest.Online, 100},
			99: {v1.ResourceState_RESOURCE_STATE_UNKNOWN, 0}, 2: {v1.ResourceState_RESOURCE_STATE_UNKNOWN, 0},
			111: {v1.ResourceState_RESOURCE_STATE_UNKNOWN, 0},
		} {
			a := map[string]string{"StartProgram": "/bin/true",
				"MonitorProgram": agenttest.Script(t, fmt.Sprintf("echo because >&2; exit %d", status))}
			res := r.WatchState("Application", a, want.state)
			if res.Confidence != want.confidence || res.Watched {
				t.Errorf("status %d: %+v", status, res)
			}
			if want.state != agenttest.Online && !strings.Contains(res.Message, "because") {
				t.Errorf("status %d: message %q", status, res.Message)
			}
		}
	})
}

// A start program that fails leaves nothing running, and says why.
func TestStartProgramFails(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		a := map[string]string{"StartProgram": agenttest.Script(t, "sleep 1000 &", "echo the disk is missing >&2",
			"exit 7"), "MonitorProgram": "/bin/false"}
		res := r.Call(agent.Call{Type: "Application", Entry: agent.Online, Attributes: a})
		if !strings.Contains(res.Err, "exited with status 7") || !strings.Contains(res.Err, "the disk is missing") {
			t.Errorf("%+v", res)
		}
		if m := r.Members(); len(m) != 0 {
			t.Errorf("%v are left", m)
		}
	})
}

// A program whose time is over is killed with everything that it has started, wherever it has hidden.
func TestProgramHangs(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		attributes := map[agent.EntryPoint]string{
			agent.Online: "StartProgram", agent.Monitor: "MonitorProgram", agent.Offline: "StopProgram",
			agent.Clean: "CleanProgram",
		}
		// Clean has half of the limit for its program, and half to kill it.
		for limit := 4 * time.Second; len(attributes) > 0; limit *= 2 {
			hung := map[agent.EntryPoint]<-chan agent.Result{}
			pids := filepath.Join(t.TempDir(), "pids")
			for entry, attribute := range attributes {
				to := pids + attribute
				a := map[string]string{"StartProgram": "/bin/true", "MonitorProgram": "/bin/false"}
				a[attribute] = agenttest.Script(t, "trap '' TERM",
					"setsid sh -c 'echo $$ >>"+to+"; exec sleep 1000' &", "sleep 1000 &", "echo $! >>"+to, "wait")
				hung[entry] = r.Begin(agent.Call{Type: "Application", Resource: attribute + limit.String(),
					Entry: entry, Attributes: a, Timeout: limit})
			}
			for entry, attribute := range attributes {
				res := <-hung[entry]
				b, err := os.ReadFile(pids + attribute)
				if err != nil || strings.Count(string(b), "\n") != 2 {
					if limit < 10*time.Second {
						continue // its time was over before it had both children
					}
					t.Fatalf("%s did not get so far: %q, %v", attribute, b, err)
				}
				delete(attributes, entry)
				// Clean kills after half of its time, and is in time then.
				if res.TimedOut != (entry != agent.Clean) || res.Err == "" {
					t.Errorf("%s: %+v", attribute, res)
				}
				for _, f := range strings.Fields(string(b)) {
					if pid, err := strconv.Atoi(f); err != nil || agenttest.Alive(pid) {
						t.Errorf("%s: process %s is still alive (%v)", attribute, f, err)
					}
				}
			}
		}
	})
}

// A call that is cancelled ends at once, with its whole tree.
func TestCancel(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		a := map[string]string{"StartProgram": "/bin/sleep 1000", "MonitorProgram": "/bin/false"}
		hung := r.Begin(agent.Call{Type: "Application", Entry: agent.Online, Attributes: a, Timeout: time.Hour})
		agenttest.Until(t, "it has begun", func() bool { return len(r.Members()) > 0 })
		r.Host.Cancel(r.Token)
		if res := <-hung; res.Err != "cancelled" || res.TimedOut {
			t.Errorf("%+v", res)
		}
		if m := r.Members(); len(m) != 0 {
			t.Errorf("%v are left", m)
		}
	})
}

// MonitorProcesses finds processes by their command lines, also the interpreter of a script.
func TestMonitorProcesses(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		worker := agenttest.Script(t, "while :; do sleep 1000; done")
		a := map[string]string{"StartProgram": agenttest.Script(t, worker+" one 'and more' &", worker+" two &"),
			"MonitorProcesses": worker + " one 'and more'; " + worker + " two"}
		r.WatchState("Application", a, agenttest.Offline)
		r.Do("Application", agent.Online, a)
		agenttest.Until(t, "both have begun", func() bool {
			return r.Monitor("Application",
				a).State == agenttest.Online
		})
		procs := r.Host.Watcher.Watching(host.Key{Group: "web", Resource: "app"})
		if len(procs) != 2 {
			t.Fatalf("watched: %v", procs)
		}
		// What is watched may be a child that the shell has just forked and that has its
		// command line still: then the next monitor finds the shell.
		var res agent.Result
		agenttest.Until(t, "the loss is seen", func() bool {
			if procs := r.Host.Watcher.Watching(host.Key{Group: "web", Resource: "app"}); len(procs) == 2 {
				_ = procs[1].Signal(unix.SIGKILL)
				r.Notice()
			}
			res = r.Monitor("Application", a)
			return res.State == agenttest.Offline
		})
		if res.Message != "no process "+worker+" two" {
			t.Errorf("message %q", res.Message)
		}
		r.Do("Application", agent.Offline, a)
		if m := r.Members(); len(m) != 0 {
			t.Errorf("%v are left", m)
		}
	})
}

// A pid file that outlived its process names another one.
func TestStalePidFile(t *testing.T) {
	r := newRig(t, "sessions")
	pidFile := filepath.Join(t.TempDir(), "pid")
	if err := os.WriteFile(pidFile, []byte(fmt.Sprintln(os.Getpid())), 0o644); err != nil {
		t.Fatal(err)
	}
	a := map[string]string{"StartProgram": "/bin/true", "PidFiles": pidFile}
	r.WatchState("Application", a, agenttest.Online)
	long := time.Now().Add(-24 * 365 * time.Hour)
	if err := os.Chtimes(pidFile, long, long); err != nil {
		t.Fatal(err)
	}
	if res := r.WatchState("Application", a, agenttest.Offline); !strings.Contains(res.Message, "younger") {
		t.Errorf("message %q", res.Message)
	}
	for _, content := range []string{"", "none\n", "1\n", "-5\n", strings.Repeat("9", 100)} {
		if err := os.WriteFile(pidFile, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		r.WatchState("Application", a, agenttest.Offline)
	}
}

// Programs run as the user asked for, without the environment of this process.
func TestUserAndEnvironment(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		t.Setenv("SECRET", "token")
		out := filepath.Join(t.TempDir(), "out")
		if err := os.WriteFile(out, nil, 0o666); err != nil {
			t.Fatal(err)
		}
		for d := out; d != "/" && d != os.TempDir(); d = filepath.Dir(d) {
			if err := os.Chmod(d, 0o777); err != nil {
				t.Fatal(err)
			}
		}
		start := agenttest.Script(t, "(id -un; pwd; env; cat /proc/self/oom_score_adj) >"+out)
		for d := start; d != "/" && d != os.TempDir(); d = filepath.Dir(d) {
			if err := os.Chmod(d, 0o777); err != nil {
				t.Fatal(err)
			}
		}
		a := map[string]string{"StartProgram": start, "MonitorProgram": "/bin/false", "User": "nobody",
			"WorkDir": "/usr", "Environment": "A=b"}
		r.Do("Application", agent.Online, a)
		b, err := os.ReadFile(out)
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(string(b), "\n")
		if lines[0] != "nobody" || lines[1] != "/usr" {
			t.Errorf("ran as %s in %s", lines[0], lines[1])
		}
		env := "\n" + string(b)
		for _, want := range []string{"\nA=b\n", "\nHOLDFAST_NODE=n1\n", "\nHOLDFAST_GROUP=web\n",
			"\nHOLDFAST_RESOURCE=app\n", "\nUSER=nobody\n"} {
			if !strings.Contains(env, want) {
				t.Errorf("%q is not in the environment:\n%s", want, env)
			}
		}
		if strings.Contains(env, "SECRET") {
			t.Error("the environment of this process is inherited")
		}
	})
}

// The start program moves its daemon as pam_systemd does for su. Guard must be able to kill it all the same.
func TestApplicationInALoginSession(t *testing.T) {
	r := newRig(t, "cgroups")
	login, pidFile := filepath.Join(r.Options.CgroupRoot, "session-c7.scope"), filepath.Join(t.TempDir(), "pid")
	a := map[string]string{"PidFiles": pidFile, "StartProgram": agenttest.Script(t, "mkdir "+login, "sleep 1000 &",
		"echo $! | tee "+pidFile+" >"+login+"/cgroup.procs")}
	group := &v1.Group{Name: "web", Resources: []*v1.Resource{{Name: "app", Type: "Application", Attributes: a}}}
	r.Do("Application", agent.Online, a)
	if res := r.WantState("Application", a, agenttest.Online); !strings.Contains(res.Warning, "session-c7.scope") {
		t.Errorf("%+v", res)
	}
	r.Reopen()
	if got := agenttest.Must(r.Host.Protect(group, nil)).GetOtherCgroups(); len(got) != 1 || got[0] != login {
		t.Errorf("UNSAFE: guard is told of %q", got)
	}
	r.Do("Application", agent.Offline, a)
	if got := agenttest.Must(r.Host.Protect(group, nil)).GetOtherCgroups(); len(got) != 0 {
		t.Errorf("guard is still told of %q", got)
	}
}

func TestDrillLooksForTheInterpreter(t *testing.T) {
	program := filepath.Join(t.TempDir(), "serve")
	for first, lacks := range map[string]bool{
		"#!/bin/sh -e": false, "#! /no/python": true, "#!/usr/bin/env sh": false, "#!/bin/sh\r": true,
	} {
		if err := os.WriteFile(program, []byte(first+"\nexit\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		d := &host.Findings{}
		if d.Executable("PathName", program); (len(d.Bad) > 0) != lacks {
			t.Errorf("%q: %v", first, d.Bad)
		}
	}
}
