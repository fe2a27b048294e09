package external

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A service: started in the foreground, any end is a failure and is told with its verdict, restarts are counted in its
// environment, and it is stopped politely as long as HaltTimeout lasts.
func TestPackageService(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		out := filepath.Join(t.TempDir(), "restarts")
		a := map[string]string{"Command": agenttest.Script(t, `echo "$HOLDFAST_RESTARTS $A" >>`+out, "exec sleep 1000"),
			"Environment": "A=b"}
		if res := r.WantState("PackageService", a, agenttest.Offline); res.Verdict != 0 {
			t.Errorf("a service that never ran has verdict %s", res.Verdict)
		}
		r.Do("PackageService", agent.Online, a)
		r.Do("PackageService", agent.Online, a)
		res := r.Call(agent.Call{Type: "PackageService", Entry: agent.Monitor, Attributes: a, Watch: true})
		if res.State != agenttest.Online || !res.Watched {
			t.Fatalf("%+v", res)
		}
		agenttest.Until(t, "it has begun", func() bool { b, _ := os.ReadFile(out); return len(b) > 0 })
		pid := r.Members()[0].Pid
		if err := unix.Kill(pid, unix.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if n := r.Notice(); n.What != fmt.Sprintf("process %d was killed by signal 15", pid) {
			t.Errorf("notice %q", n.What)
		}
		if res := r.WantState("PackageService", a, agenttest.Offline); res.Verdict != v1.Verdict_VERDICT_NOT_HERE ||
			!strings.Contains(res.Message, "was killed by signal 15") {
			t.Errorf("%+v", res)
		}
		fast := map[string]string{"Command": a["Command"], "Environment": "A=b", "ServiceFailFast": "true"}
		if res := r.WantState("PackageService", fast, agenttest.Offline); res.Verdict != v1.Verdict_VERDICT_RESET {
			t.Errorf("%+v", res)
		}
		r.Do("PackageService", agent.Clean, a)
		if res := r.Call(agent.Call{Type: "PackageService", Entry: agent.Online, Attributes: a,
			Restarts: 3}); res.Err != "" {
			t.Fatal(res.Err)
		}
		agenttest.Until(t, "both runs have said how often it was restarted",
			func() bool { b, _ := os.ReadFile(out); return string(b) == "0 b\n3 b\n" })
		r.Reopen()
		r.WantState("PackageService", a, agenttest.Online)
		r.Do("PackageService", agent.Offline, a)
		if res := r.WantState("PackageService", a, agenttest.Offline); res.Verdict != 0 || len(r.Members()) != 0 {
			t.Errorf("%+v, %v", res, r.Members())
		}
	})
}

// Status 0 is a failure too, even if something was left in the background; clean kills that.
func TestPackageServiceThatForks(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		a := map[string]string{"Command": agenttest.Script(t, "sleep 1000 &", "exit 0")}
		r.Do("PackageService", agent.Online, a)
		agenttest.Until(t, "it has failed", func() bool {
			res := r.Do("PackageService", agent.Monitor, a)
			return res.State == agenttest.Faulted && res.Verdict == v1.Verdict_VERDICT_NOT_HERE &&
				strings.Contains(res.Message, "exited with status 0")
		})
		r.Do("PackageService", agent.Clean, a)
		if m := r.Members(); len(m) != 0 {
			t.Errorf("%v are left", m)
		}
	})
}

// HaltTimeout decides how long a service may take to end.
func TestPackageServiceHalt(t *testing.T) {
	r := newRig(t, "sessions")
	said := filepath.Join(t.TempDir(), "said")
	// The child makes the file: right after the fork it still has the trap, and would lose the signal.
	command := agenttest.Script(t, "trap 'echo bye >"+said+"; exit 0' TERM",
		"while :; do (: >>"+said+"; exec sleep 1000) & wait; done")
	for timeout, want := range map[string]string{"1m": "bye\n", "0s": ""} {
		_ = os.Remove(said)
		a := map[string]string{"Command": command, "HaltTimeout": timeout}
		r.Do("PackageService", agent.Online, a)
		agenttest.Until(t, "it waits for signals", func() bool { _, err := os.Stat(said); return err == nil })
		began := time.Now()
		r.Do("PackageService", agent.Offline, a)
		// Within 0s it may still manage to answer; that it does within a minute is sure.
		if got := string(agenttest.Must(os.ReadFile(said))); got != want && timeout != "0s" ||
			time.Since(began) > 30*time.Second {
			t.Errorf("with %s it said %q after %s", timeout, got, time.Since(began))
		}
		if m := r.Members(); len(m) != 0 {
			t.Errorf("%v are left", m)
		}
	}
}

// packageScriptFor writes a script whose behaviour is in files: it appends its argument to log, and ends as the file of
// that name beside it says.
func packageScriptFor(t *testing.T) (name, dir string) {
	dir = t.TempDir()
	return agenttest.Script(t, `echo "$1 $SG_PACKAGE $SG_NODE $PEV_X" >>`+dir+"/log",
		`[ -f `+dir+`/$1 ] && . `+dir+`/$1`, "exit 0"), dir
}

func logged(t *testing.T, dir string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestPackageScript(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		name, dir := packageScriptFor(t)
		a := map[string]string{"Script": name, "Environment": "PEV_X=y"}
		if err := os.WriteFile(filepath.Join(dir, "start"), []byte("sleep 1000 &"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "validate"), []byte("echo fine"), 0o600); err != nil {
			t.Fatal(err)
		}
		r.WantState("PackageScript", a, agenttest.Offline)
		r.Do("PackageScript", agent.Offline, a)
		r.Do("PackageScript", agent.Online, a)
		r.Do("PackageScript", agent.Online, a)
		r.Reopen()
		r.WantState("PackageScript", a, agenttest.Online)
		if m := r.Members(); len(m) != 1 {
			t.Errorf("what start left running: %v", m)
		}
		if res := r.Call(agent.Call{Type: "PackageScript", Entry: agent.Action, Name: "validate",
			Attributes: a}); res.Err != "" || res.Output != "fine" {
			t.Errorf("%+v", res)
		}
		if res := r.Call(agent.Call{Type: "PackageScript", Entry: agent.Action, Name: "dance",
			Attributes: a}); res.Err == "" {
			t.Errorf("%+v", res)
		}
		r.Do("PackageScript", agent.Offline, a)
		r.WantState("PackageScript", a, agenttest.Offline)
		if m := r.Members(); len(m) != 0 {
			t.Errorf("%v are left", m)
		}
		if got := logged(t, dir); got != "start web n1 y\nvalidate web n1 y\nstop web n1 y\n" {
			t.Errorf("calls:\n%s", got)
		}
	})
}

// The table of failures in docs/reference/packages.md, as far as it is the agent's.
func TestPackageScriptVerdicts(t *testing.T) {
	const (
		start = agent.Online
		stop  = agent.Offline
	)
	for i, test := range []struct {
		entry            agent.EntryPoint
		does             string
		failFast, legacy bool
		verdict          v1.Verdict
		timedOut         bool
		after            v1.ResourceState // as a clean leaves it
	}{
		{entry: start, does: "exit 1", verdict: v1.Verdict_VERDICT_NOWHERE, after: agenttest.Offline},
		{entry: start, does: "exit 1", failFast: true, verdict: v1.Verdict_VERDICT_NOWHERE, after: agenttest.Offline},
		{entry: start, does: "exit 2", verdict: v1.Verdict_VERDICT_NOT_HERE, after: agenttest.Offline},
		{entry: start, does: "exit 2", failFast: true, verdict: v1.Verdict_VERDICT_RESET, after: agenttest.Offline},
		{entry: start, does: "kill -9 $$", failFast: true, verdict: v1.Verdict_VERDICT_NOT_HERE,
			after: agenttest.Offline},
		{entry: start, does: "sleep 1000", timedOut: true, verdict: v1.Verdict_VERDICT_NEITHER,
			after: agenttest.Offline},
		{entry: start, does: "sleep 1000", timedOut: true, failFast: true, verdict: v1.Verdict_VERDICT_RESET,
			after: agenttest.Offline},
		{entry: stop, does: "exit 1", verdict: v1.Verdict_VERDICT_HALT_ABORTED, after: agenttest.Online},
		{entry: stop, does: "exit 1", legacy: true, failFast: true, verdict: v1.Verdict_VERDICT_NOWHERE,
			after: agenttest.Offline},
		{entry: stop, does: "sleep 1000", timedOut: true, verdict: v1.Verdict_VERDICT_HALT_ABORTED,
			after: agenttest.Online},
		{entry: stop, does: "sleep 1000", timedOut: true, legacy: true, verdict: v1.Verdict_VERDICT_NOWHERE,
			after: agenttest.Offline},
		{entry: stop, does: "sleep 1000", timedOut: true, failFast: true, verdict: v1.Verdict_VERDICT_RESET,
			after: agenttest.Online},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			r := newRig(t, "sessions")
			name, dir := packageScriptFor(t)
			a := map[string]string{"Script": name, "NodeFailFast": fmt.Sprint(test.failFast),
				"AbortHalt": fmt.Sprint(!test.legacy)}
			verb, reason := "start", agent.OnlineIneffective
			if test.entry == stop {
				verb, reason = "stop", agent.OfflineIneffective
				r.Do("PackageScript", start, a)
			}
			if err := os.WriteFile(filepath.Join(dir, verb), []byte("sleep 1000 &\n"+test.does), 0o600); err != nil {
				t.Fatal(err)
			}
			limit := 20 * time.Second
			if test.timedOut {
				limit = 300 * time.Millisecond
			}
			res := r.Call(agent.Call{Type: "PackageScript", Entry: test.entry, Attributes: a, Timeout: limit})
			if res.Err == "" || res.Verdict != test.verdict || res.TimedOut != test.timedOut {
				t.Errorf("%+v", res)
			}
			if test.after == agenttest.Offline {
				limit = 20 * time.Second // this clean calls no script that hangs, and needs time to kill
			}
			if res := r.Call(agent.Call{Type: "PackageScript", Entry: agent.Clean, CleanReason: reason, Attributes: a,
				Timeout: limit}); (res.Err == "") != (test.after == agenttest.Offline) {
				t.Errorf("clean: %+v", res)
			}
			r.WantState("PackageScript", a, test.after)
			if test.entry == start {
				if m := r.Members(); len(m) != 0 {
					t.Errorf("%v are left", m)
				}
				if strings.Contains(logged(t, dir), "stop") {
					t.Error("stop was called after a start that failed")
				}
				return
			}
			// Repaired, the halt ends.
			if err := os.Remove(filepath.Join(dir, "stop")); err != nil {
				t.Fatal(err)
			}
			r.Do("PackageScript", agent.Offline, a)
			r.WantState("PackageScript", a, agenttest.Offline)
		})
	}
	r := newRig(t, "sessions")
	if res := r.Call(agent.Call{Type: "PackageScript", Entry: start,
		Attributes: map[string]string{"Script": "/does/not/exist"}}); res.Verdict != v1.Verdict_VERDICT_NOT_HERE {
		t.Errorf("%+v", res)
	}
}

// A halt that is forced has the script's stop called once more, and goes on whatever that says.
func TestForcedHalt(t *testing.T) {
	r := newRig(t, "sessions")
	name, dir := packageScriptFor(t)
	a := map[string]string{"Script": name}
	r.Do("PackageScript", agent.Online, a)
	if err := os.WriteFile(filepath.Join(dir, "stop"), []byte("echo why; exit 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	clean := agent.Call{Type: "PackageScript", Entry: agent.Clean, CleanReason: agent.OfflineIneffective, Attributes: a}
	if res := r.Call(clean); res.Verdict != v1.Verdict_VERDICT_HALT_ABORTED {
		t.Errorf("%+v", res)
	}
	if clean.Forced = true; r.Call(clean).Err != "" {
		t.Error("it was forced, and did not go on")
	}
	r.WantState("PackageScript", a, agenttest.Offline)
	if got := strings.ReplaceAll(logged(t, dir), " web n1 \n", " "); got != "start stop stop " {
		t.Errorf("calls: %q", got)
	}
	if got := (host.Place{Host: r.Host, Group: "web", Resource: "app"}).LogTail(); got != "stop: why\nstop: why" {
		t.Errorf("the log of the resource has %q", got)
	}
}

// The engine dies while the script starts: the next one undoes that by stop, before it says that the package is
// offline.
func TestPackageScriptCutOff(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		name, dir := packageScriptFor(t)
		a := map[string]string{"Script": name}
		begun := filepath.Join(dir, "begun")
		if err := os.WriteFile(filepath.Join(dir, "start"), []byte("touch "+begun+"; sleep 1000"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "stop"), []byte("exit 1"), 0o600); err != nil {
			t.Fatal(err)
		}
		r.Begin(agent.Call{Type: "PackageScript", Entry: agent.Online, Attributes: a})
		agenttest.Until(t, "it has begun", func() bool { _, err := os.Stat(begun); return err == nil })
		r.Reopen()
		if res := r.Do("PackageScript", agent.Monitor, a); res.State != v1.ResourceState_RESOURCE_STATE_UNKNOWN ||
			!strings.Contains(res.Message, "interrupted") {
			t.Errorf("%+v", res)
		}
		if err := os.Remove(filepath.Join(dir, "stop")); err != nil {
			t.Fatal(err)
		}
		r.WantState("PackageScript", a, agenttest.Offline)
		if got := strings.ReplaceAll(logged(t, dir), " web n1 \n", " "); got != "start stop stop " ||
			len(r.Members()) != 0 {
			t.Errorf("calls: %q; left: %v", got, r.Members())
		}
	})
}
