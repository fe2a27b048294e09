package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func waitForLog(r *agenttest.Rig, end string) {
	r.T.Helper()
	p := host.Place{Host: r.Host, Group: "web", Resource: "app"}
	agenttest.Until(r.T, "the log ends with "+end, func() bool { return strings.HasSuffix(p.LogTail(), end) })
}

// runToEnd starts a Process and returns the monitor that finds it gone.
func runToEnd(r *agenttest.Rig, script string) (res agent.Result) {
	r.T.Helper()
	a := map[string]string{"PathName": agenttest.WriteProgram(r.T, script)}
	r.Do("Process", agent.Online, a)
	agenttest.Until(r.T, "it has ended", func() bool {
		res = r.Monitor("Process",
			a)
		return res.State == agenttest.Offline
	})
	return res
}

func TestLogOutlivesReboot(t *testing.T) {
	r := newRig(t, "sessions")
	r.Options.LogDir = t.TempDir()
	r.Reopen()
	if !strings.HasPrefix(r.Host.LogDir, r.Options.RunDir) {
		t.Errorf("logs moved to %s under services that may run", r.Host.LogDir)
	}
	reboot := func() { r.Options.RunDir = t.TempDir(); r.Reopen() }
	reboot()
	res := runToEnd(r, "echo no licence; exit 1")
	if res.LastWords != "no licence" || res.Log != filepath.Join(r.Options.LogDir, "web.app.log") {
		t.Errorf("%+v", res)
	}
	reboot()
	if res := runToEnd(r, "exit 1"); res.LastWords != "" {
		t.Errorf("the words of an earlier run are taken for this one's: %q", res.LastWords)
	}
	if log := string(agenttest.Must(os.ReadFile(r.Options.RunDir + "/log/web.app.log"))); !strings.Contains(log,
		"no licence") {
		t.Errorf("after the reboot the log is %q", log)
	}
}

// No monitor is needed for that, also under an engine that has not started the service.
func TestChattyLogIsCut(t *testing.T) {
	r := newRig(t, "sessions")
	log := agenttest.Must(host.Place{Host: r.Host, Group: "web", Resource: "app"}.BeginLog("chatty"))
	defer log.Close()
	for _, end := range []string{"one", "two", "new engine"} {
		if end == "new engine" {
			r.Reopen()
		}
		agenttest.Must(log.WriteString(strings.Repeat(end, host.LogSize)))
		agenttest.Until(t, "the log is cut", func() bool { return agenttest.Must(log.Stat()).Size() <= host.LogSize })
		if tail := string(agenttest.Must(os.ReadFile(log.Name()))); !strings.Contains(tail, end) {
			t.Errorf("%q was not kept", end)
		}
	}
}

func TestServiceStartsWithoutLog(t *testing.T) {
	r := newRig(t, "sessions")
	if err := os.Symlink("/dev/full", filepath.Join(r.Host.LogDir, "web.app.log")); err != nil {
		t.Fatal(err)
	}
	runToEnd(r, "echo hello && touch "+r.Options.RunDir+"/ran")
	if host.Missing(r.Options.RunDir + "/ran") {
		t.Error("a full disk kept the service from running")
	}
}
