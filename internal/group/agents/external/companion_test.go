package external

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// hearsay is a notify that repeats what is written into $D/fifo, and writes down what it is told.
const hearsay = `exec 3<&0
while read -r line; do echo "$line" >>$D/told; done <&3 &
echo $! >$D/reader
echo $$ >$D/pid
exec cat <>$D/fifo`

func makeFifo(t *testing.T, notes string) (say func(string)) {
	t.Helper()
	if err := unix.Mkfifo(filepath.Join(notes, "fifo"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(notes, "fifo"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return func(s string) {
		if _, err := f.WriteString(s + "\n"); err != nil {
			t.Fatal(err)
		}
	}
}

// A resource whose monitor is an hour away is found faulted as soon as notify names it.
func TestNotifyHastensMonitor(t *testing.T) {
	r := newRig(t, "sessions")
	p, notes := scripts(t, r, map[string]string{"online": "", "offline": "",
		"monitor": "test -e $D/down && exit 100\nexit 110", "notify": hearsay})
	say := makeFifo(t, notes)
	hour := durationpb.New(time.Hour)
	e := agenttest.NewEngine(t, r.Host, &v1.Group{Name: "web", Resources: []*v1.Resource{{
		Name: "app", Type: "Foo", Limits: &v1.Limits{MonitorInterval: hour, OfflineMonitorInterval: hour,
			RestartLimit: proto.Uint32(0)},
	}}})
	e.Desired.Groups[0].Types["Foo"] = p.typ
	e.Order(1, v1.Want_WANT_ONLINE)
	e.Until("online", e.All(agenttest.Online))
	if err := os.WriteFile(filepath.Join(notes, "down"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	say("app")
	e.Until("faulted", e.All(agenttest.Faulted))
}

// It runs as long as something is watched, begins again when it dies, is told all changes, and nothing of it is left.
func TestNotifyLife(t *testing.T) {
	inBothModes(t, func(t *testing.T, r *agenttest.Rig) {
		p, notes := scripts(t, r, map[string]string{"monitor": "exit 110", "notify": hearsay})
		p.typ.ArgList = []string{"Path"}
		say := makeFifo(t, notes)
		isTold := func(want ...string) {
			t.Helper()
			agenttest.Until(t, fmt.Sprintf("it is told %q", want), func() bool {
				b, err := os.ReadFile(filepath.Join(notes, "told"))
				return err == nil && slices.Equal(strings.Split(strings.TrimSpace(string(b)), "\n"), want)
			})
		}
		watch := func(resource string, on bool) {
			t.Helper()
			if res := p.ask(agent.Call{Entry: agent.Monitor, Resource: resource, Watch: on}); res.WatchedPartly != on ||
				res.Watched || res.Err != "" {
				t.Fatalf("%+v", res)
			}
		}
		watch("app", true)
		watch("app", true)
		isTold("+ app 'Path' '1' ''")
		watch("b", true)
		isTold("+ app 'Path' '1' ''", "+ b 'Path' '1' ''")
		p.attributes = map[string]string{"Path": "/b"}
		watch("b", true)
		isTold("+ app 'Path' '1' ''", "+ b 'Path' '1' ''", "+ b 'Path' '1' '/b'")
		watch("b", false)
		isTold("+ app 'Path' '1' ''", "+ b 'Path' '1' ''", "+ b 'Path' '1' '/b'", "- b")

		// running waits until the program has told its processes, and forgets what it has told.
		running := func() (pid, reader int) {
			t.Helper()
			agenttest.Until(t, "it runs", func() bool {
				pid, reader = agenttest.ReadPid(filepath.Join(notes, "pid")),
					agenttest.ReadPid(filepath.Join(notes, "reader"))
				return pid > 0 && reader > 0
			})
			for _, name := range []string{"pid", "reader", "told"} {
				if err := os.Remove(filepath.Join(notes, name)); err != nil {
					t.Fatal(err)
				}
			}
			return pid, reader
		}
		pid, reader := running()
		if err := unix.Kill(pid, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		isTold("+ app 'Path' '1' ''")
		if agenttest.Alive(reader) {
			t.Error("a part of the one that died is left")
		}
		say("b\napp")
		if n := r.Notice(); n.Resource != "app" || n.Group != "web" {
			t.Errorf("%+v", n)
		}

		pid, reader = running()
		p.must(agent.Close)
		agenttest.Until(t, "it ends with the last resource",
			func() bool { return !agenttest.Alive(pid) && !agenttest.Alive(reader) })
		watch("app", true)
		isTold("+ app 'Path' '1' '/b'")
		pid, reader = running()
		r.Reopen()
		if agenttest.Alive(pid) || agenttest.Alive(reader) {
			t.Error("it has outlived the host")
		}
	})
}

// However often it names a resource, there is a pause between two monitors; and what comes in the pause is not lost.
func TestNotifyFlood(t *testing.T) {
	r := newRig(t, "sessions")
	p, notes := scripts(t, r, map[string]string{"monitor": "exit 110",
		"notify": "test -e $D/fifo && exec cat <>$D/fifo\nexec yes app"})
	began := time.Now()
	p.must(agent.Monitor)
	for range 3 {
		r.Notice()
	}
	if took := time.Since(began); took < 2*noticePause {
		t.Errorf("three notices came within %v", took)
	}
	p.must(agent.Close)
	say := makeFifo(t, notes)
	p.must(agent.Monitor)
	say("app\napp\napp")
	r.Notice()
	r.Notice()
}

// syncBuffer is a log that can be read while it is written.
type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *syncBuffer) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(b)
}

func (s *syncBuffer) count(what string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(s.b.String(), what)
}

// Whatever it prints beside names is left out, and hardly fills the log.
func TestNotifyGarbage(t *testing.T) {
	r := newRig(t, "sessions")
	log := &syncBuffer{}
	r.Options.Log = slog.New(slog.NewTextHandler(log, nil))
	r.Reopen()
	p, _ := scripts(t, r, map[string]string{"monitor": "exit 110", "notify": `
head -c 200000 /dev/zero | tr '\0' x
head -c 200000 /dev/urandom
echo
yes other | head -n 10000
yes complaint | head -n 10000 >&2
printf ' app\r\n'
exec sleep 1000`})
	p.must(agent.Monitor)
	if n := r.Notice(); n.Resource != "app" {
		t.Errorf("%+v", n)
	}
	agenttest.Until(t, "complaints are cut off", func() bool { return log.count("prints too much") == 1 })
	if n := log.count("has printed something other"); n != 1 {
		t.Errorf("%d lines about strange names", n)
	}
	if n := log.count("line=complaint"); n != maxComplaints {
		t.Errorf("%d complaints are logged", n)
	}
	p.must(agent.Close)

	// One that can't be run is said to, and harms nobody.
	if err := os.Chmod(filepath.Join(p.typ.GetScript().GetDirectory(), "notify"), 0o644); err != nil {
		t.Fatal(err)
	}
	p.want(agenttest.Online)
	agenttest.Until(t, "it is said that it can't run",
		func() bool { return log.count("exited with status 126") > 0 && log.count("ermission denied") > 0 })
}

// What a shell makes of the attributes is what they are, but for line breaks.
func TestNotifyArguments(t *testing.T) {
	r := newRig(t, "sessions")
	p, notes := scripts(t, r, map[string]string{"monitor": "exit 110", "notify": `read -r sign resource attributes
eval "set -- $attributes"
printf '%s\n' "$sign" "$resource" "$@" "$HOLDFAST_TYPE" "$HOLDFAST_RESOURCE" "$PWD" >$D/new
mv $D/new $D/got
exec sleep 1000`})
	p.typ.ArgList = []string{"Path", "Disks"}
	p.attributes = map[string]string{"Path": "/a  'b' \"$HOME\" `c`\\\nd", "Disks": "x 'y z' ''"}
	p.must(agent.Monitor)
	agenttest.Until(t, "it has written them down", func() bool { return !host.Missing(filepath.Join(notes, "got")) })
	want := []string{"+", "app", "Path", "1", "/a  'b' \"$HOME\" `c`\\ d", "Disks", "3", "x", "y z", "", "Foo", "",
		p.typ.GetScript().GetDirectory()}
	if got := told(t, notes, "got"); !slices.Equal(got, want) {
		t.Errorf("got %q, not %q", got, want)
	}
}

// The companion of an OCF agent.
func TestNotifyOCF(t *testing.T) {
	r := newRig(t, "sessions")
	r.Host.OCFRoot = t.TempDir()
	for dir, text := range map[string]string{
		"resource.d": "exit 0", "notify.d": `while read -r sign resource parameters; do test "$sign $parameters" = "+ 'path=/a b'" && echo $resource; done`,
	} {
		dir = filepath.Join(r.Host.OCFRoot, dir, "test")
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "Foo"), []byte("#!/bin/sh\n"+text+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	p := programmed{Rig: r, attributes: map[string]string{"path": "/a b", "none": ""}, typ: &v1.ResourceType{
		Name: "ocf-Foo", Agent: &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Provider: "test", Agent: "Foo"}},
		Attributes: []*v1.Attribute{{Name: "path"}, {Name: "none"}},
	}}
	if res := p.want(agenttest.Online); !res.WatchedPartly {
		t.Errorf("%+v", res)
	}
	if n := r.Notice(); n.Resource != "app" || n.What != "notify of type ocf-Foo has named it" {
		t.Errorf("%+v", n)
	}
}
