package agents

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func (r *rig) waitForLog(end string) {
	r.t.Helper()
	p := place{h: r.h, group: "web", resource: "app"}
	until(r.t, "the log ends with "+end, func() bool { return strings.HasSuffix(p.logTail(), end) })
}

// runToEnd starts a Process and returns the monitor that finds it gone.
func (r *rig) runToEnd(script string) (res agent.Result) {
	r.t.Helper()
	a := map[string]string{"PathName": writeProgram(r.t, script)}
	r.do("Process", agent.Online, a)
	until(r.t, "it has ended", func() bool { res = r.monitor("Process", a); return res.State == isOffline })
	return res
}

func TestLogOutlivesReboot(t *testing.T) {
	r := newRig(t, "sessions")
	r.opts.LogDir = t.TempDir()
	r.reopen()
	if !strings.HasPrefix(r.h.logDir, r.opts.RunDir) {
		t.Errorf("logs moved to %s under services that may run", r.h.logDir)
	}
	reboot := func() { r.opts.RunDir = t.TempDir(); r.reopen() }
	reboot()
	res := r.runToEnd("echo no licence; exit 1")
	if res.LastWords != "no licence" || res.Log != filepath.Join(r.opts.LogDir, "web.app.log") {
		t.Errorf("%+v", res)
	}
	reboot()
	if res := r.runToEnd("exit 1"); res.LastWords != "" {
		t.Errorf("the words of an earlier run are taken for this one's: %q", res.LastWords)
	}
	if log := string(must(os.ReadFile(r.opts.RunDir + "/log/web.app.log"))); !strings.Contains(log, "no licence") {
		t.Errorf("after the reboot the log is %q", log)
	}
}

// No monitor is needed for that, also under an engine that has not started the service.
func TestChattyLogIsCut(t *testing.T) {
	r := newRig(t, "sessions")
	log := must(place{h: r.h, group: "web", resource: "app"}.beginLog("chatty"))
	defer log.Close()
	for _, end := range []string{"one", "two", "new engine"} {
		if end == "new engine" {
			r.reopen()
		}
		must(log.WriteString(strings.Repeat(end, logSize)))
		until(t, "the log is cut", func() bool { return must(log.Stat()).Size() <= logSize })
		if tail := string(must(os.ReadFile(log.Name()))); !strings.Contains(tail, end) {
			t.Errorf("%q was not kept", end)
		}
	}
}

func TestServiceStartsWithoutLog(t *testing.T) {
	r := newRig(t, "sessions")
	if err := os.Symlink("/dev/full", filepath.Join(r.h.logDir, "web.app.log")); err != nil {
		t.Fatal(err)
	}
	r.runToEnd("echo hello && touch " + r.opts.RunDir + "/ran")
	if missing(r.opts.RunDir + "/ran") {
		t.Error("a full disk kept the service from running")
	}
}
