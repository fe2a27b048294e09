package process

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// Files are told when they appear and when they go, as long as somebody wants to know.
func TestFilesAreWatched(t *testing.T) {
	r := newRig(t, "sessions")
	dir := filepath.Join(t.TempDir(), "d")
	name := filepath.Join(dir, "f")
	a := map[string]string{"PathName": name}
	monitor := func(typ, resource string, watch bool) agent.Result {
		t.Helper()
		res := r.Call(agent.Call{Type: typ, Resource: resource, Entry: agent.Monitor, Attributes: a, Watch: watch})
		if res.Err != "" {
			t.Fatal(res.Err)
		}
		return res
	}
	check := func(online, watched bool) {
		t.Helper()
		for typ, want := range map[string]bool{"FileOnOff": online, "FileOnOnly": online, "FileNone": online,
			"ElifNone": !online} {
			if res := monitor(typ, typ, true); (res.State == agenttest.Online) != want || res.Watched != watched {
				t.Fatalf("%s: %+v", typ, res)
			}
		}
	}
	notices := func(n int, what string) {
		t.Helper()
		seen := map[string]bool{}
		for len(seen) < n {
			got := r.Notice()
			if got.What != what {
				t.Fatalf("notice %q, not %q", got.What, what)
			}
			seen[got.Resource] = true
		}
	}
	check(false, false) // there is no directory to be watched
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	check(false, true)
	r.Do("FileOnOnly", agent.Online, a)
	notices(4, name+" has appeared")
	check(true, true)
	if res := monitor("FileNone", "FileNone", false); res.Watched {
		t.Error("it is watched although nobody wants that")
	}
	if err := os.WriteFile(filepath.Join(dir, "another"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(name); err != nil {
		t.Fatal(err)
	}
	notices(3, name+" was removed")
	check(false, true)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	notices(4, "directory "+dir+" has gone")
	check(false, false)
	for _, typ := range []string{"FileOnOff", "FileOnOnly", "FileNone", "ElifNone"} {
		r.Call(agent.Call{Type: typ, Resource: typ, Entry: agent.Close, Attributes: a})
	}
	if n := len(fileWatches.Of(r.Host).files) + len(fileWatches.Of(r.Host).dirs) +
		len(fileWatches.Of(r.Host).byWd); n != 0 {
		t.Errorf("%d things are kept of what nobody watches", n)
	}
}

func TestPhantom(t *testing.T) {
	r := newRig(t, "sessions")
	r.WantState("Phantom", nil, agenttest.Offline)
	for range 2 {
		r.Do("Phantom", agent.Online, nil)
		r.Reopen()
		r.WantState("Phantom", nil, agenttest.Online)
	}
	for range 2 {
		r.Do("Phantom", agent.Offline, nil)
		r.WantState("Phantom", nil, agenttest.Offline)
	}
	r.Do("Phantom", agent.Online, nil)
	r.Do("Phantom", agent.Clean, nil)
	r.WantState("Phantom", nil, agenttest.Offline)
}

func TestFileOnOff(t *testing.T) {
	r := newRig(t, "sessions")
	a := map[string]string{"PathName": filepath.Join(t.TempDir(), "there")}
	r.WantState("FileOnOff", a, agenttest.Offline)
	for range 2 {
		r.Do("FileOnOff", agent.Online, a)
		r.WantState("FileOnOff", a, agenttest.Online)
	}
	for range 2 {
		r.Do("FileOnOff", agent.Offline, a)
		r.WantState("FileOnOff", a, agenttest.Offline)
	}
	r.Do("FileOnOff", agent.Online, a)
	r.Do("FileOnOff", agent.Clean, a)
	r.WantState("FileOnOff", a, agenttest.Offline)
}
