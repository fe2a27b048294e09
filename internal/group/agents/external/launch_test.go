package external

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Programs that can't be run, or not any more: each with its reason.
func TestProgramsThatCannotRun(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		p, _ := scripts(t, r, nil)
		monitor := filepath.Join(p.typ.GetScript().GetDirectory(), "monitor")
		write := func(mode os.FileMode, text string) {
			t.Helper()
			if err := os.RemoveAll(monitor); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(monitor, []byte(text), mode); err != nil {
				t.Fatal(err)
			}
		}
		check := func(want string) {
			t.Helper()
			if res := p.ask(agent.Call{Entry: agent.Monitor}); !strings.Contains(res.Err, want) || res.TimedOut {
				t.Errorf("want %q: %+v", want, res)
			}
		}
		check("monitor does not exist on this node")
		write(0o644, "#!/bin/sh\n")
		check("is it an executable file?")
		write(0o755, "#!/no/such/shell\n")
		check("the interpreter that its first line names does not exist")
		write(0o755, "echo no first line\n")
		check("neither a program for this machine nor a script")
		write(0o755, "")
		check("neither a program for this machine nor a script")
		if err := os.Remove(monitor); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(monitor, 0o755); err != nil {
			t.Fatal(err)
		}
		check("is it an executable file?")
		write(0o755, "#!/bin/sh\nexit 110\n")
		f := agenttest.Must(os.OpenFile(monitor, os.O_WRONLY, 0))
		check("text file busy")
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		p.want(agenttest.Online)
		p.attributes = map[string]string{"Path": "/" + strings.Repeat("x", 200<<10)}
		check("too long for the kernel")
	})
}

// What a program prints is bounded, whatever it prints, and its end is kept.
func TestFloodOfOutput(t *testing.T) {
	r := newRig(t, "cgroups")
	p, _ := scripts(t, r, map[string]string{"monitor": "head -c 64000000 /dev/zero | tr '\\0' x; echo; echo the end; " +
		"exit 100"})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	res := p.want(agenttest.Offline)
	runtime.ReadMemStats(&after)
	if !strings.HasSuffix(res.Message, "the end") || len(res.Message) > host.TailSize {
		t.Errorf("message of %d bytes", len(res.Message))
	}
	if grown := after.TotalAlloc - before.TotalAlloc; grown > 4<<20 {
		t.Errorf("%d bytes were allocated", grown)
	}
}

// H2: a call that is over leaves nothing behind, also what has left its session and holds its output open.
func TestCallsLeaveNothing(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		p, notes := scripts(t, r, map[string]string{
			"monitor": "export D\nsetsid sh -c 'echo $$ >$D/pid; exec sleep 1000' &\nwhile ! test -s $D/pid; do :; " +
				"done\nexit 110",
		})
		p.want(agenttest.Online)
		if pid := agenttest.ReadPid(filepath.Join(notes, "pid")); pid == 0 || agenttest.Alive(pid) {
			t.Errorf("process %d is still there", pid)
		}
		if m := r.Members(); len(m) != 0 {
			t.Errorf("%v in the service", m)
		}
	})
}

// A call whose time is over says what it was doing, and is ended with its whole tree.
func TestEvidence(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		p, notes := scripts(t, r, map[string]string{"monitor": "echo looking\nsleep 1000 &\necho $! >$D/pid\nwait"})
		for limit := 300 * time.Millisecond; ; limit *= 2 {
			if err := os.RemoveAll(filepath.Join(notes, "pid")); err != nil {
				t.Fatal(err)
			}
			res := p.ask(agent.Call{Entry: agent.Monitor, Timeout: limit})
			pid := agenttest.ReadPid(filepath.Join(notes, "pid"))
			if pid != 0 && agenttest.Alive(pid) {
				t.Errorf("process %d is still there", pid)
			}
			asleep := pid != 0 && strings.Contains(res.Message, "sleep[")
			if res.TimedOut && !asleep && limit < 5*time.Second {
				continue // its time was over before it had a child
			}
			if !res.TimedOut || !asleep || !strings.Contains(res.Message, "its last output: looking") {
				t.Errorf("child %d: %+v", pid, res)
			}
			break
		}
	})
}

// Programs are born in their control group, without a shell in between, also after guard has killed everything in it.
func TestBornInside(t *testing.T) {
	r := newRig(t, "cgroups")
	if !r.Host.Direct {
		t.Fatal("programs can't be born in a control group here")
	}
	p, notes := scripts(t, r, map[string]string{
		"monitor": "cat /proc/self/cgroup >$D/cgroup\necho x >>$D/runs\nexit 110",
		"online":  "cat /proc/self/cgroup >$D/service",
		"offline": "",
	})
	runs := func() int { return len(told(t, notes, "runs")) }
	p.want(agenttest.Online)
	if got := told(t, notes, "cgroup"); !strings.HasSuffix(got[len(got)-1], "/holdfast-n1/web/app.call") {
		t.Errorf("it ran in %s", got)
	}
	p.must(agent.Online)
	if got := told(t, notes, "service"); !strings.HasSuffix(got[len(got)-1], "/holdfast-n1/web/app") {
		t.Errorf("it ran in %s", got)
	}
	before := runs()
	for range 3 {
		// As guard does at the end of a lease.
		if err := host.WriteCgroup(r.Host.GroupDir("web"), "cgroup.kill", "1"); err != nil {
			t.Fatal(err)
		}
		p.want(agenttest.Online)
		p.must(agent.Online)
	}
	if n := runs() - before; n != 3 {
		t.Errorf("%d runs for 3 monitors", n)
	}
	// A directory that is gone is made again.
	r.Host.Release("web")
	p.want(agenttest.Online)
	if err := unix.Rmdir(host.Place{Host: r.Host, Group: "web", Resource: "app"}.CallDir()); err != nil {
		t.Fatal(err)
	}
	p.want(agenttest.Online)
}

// A program that is killed by somebody is looked at once more, and once only; a service is not.
func TestKilledByOthers(t *testing.T) {
	r := newRig(t, "cgroups")
	p, notes := scripts(t, r, map[string]string{
		"monitor": "echo x >>$D/runs\nkill -9 $$", "online": "echo x >>$D/onlines\nkill -9 $$",
	})
	if res := p.want(isUnknown); !strings.Contains(res.Message, "was killed by signal 9") {
		t.Errorf("%+v", res)
	}
	if n := len(told(t, notes, "runs")); n != 2 {
		t.Errorf("%d runs", n)
	}
	if res := p.ask(agent.Call{Entry: agent.Online}); !strings.Contains(res.Err, "was killed by signal 9") {
		t.Errorf("%+v", res)
	}
	if n := len(told(t, notes, "onlines")); n != 1 {
		t.Errorf("%d onlines", n)
	}
}

// The nice value of a type holds for all that its programs start.
func TestScriptPriority(t *testing.T) {
	r := newRig(t, "cgroups")
	p, notes := scripts(t, r, map[string]string{"monitor": "until test $(nice) = 7; do sleep 0.01; done\nsh -c nice " +
		">$D/nice\nexit 110"})
	n := int32(7)
	p.typ.ScriptPriority = &n
	p.want(agenttest.Online)
	if got := told(t, notes, "nice"); got[0] != "7" {
		t.Errorf("nice value %s", got)
	}
}
