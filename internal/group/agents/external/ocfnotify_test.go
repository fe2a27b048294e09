package external

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// memoryCluster is the real state machine of two nodes, without a log.
type memoryCluster struct {
	mu       sync.Mutex
	s        *statepb.State
	rigs     []*agenttest.Rig
	noQuorum bool
}

func newMemoryCluster() *memoryCluster {
	cfg := &v1.Configuration{Cluster: &v1.Cluster{Name: "c", Uuid: strings.Repeat("0", 32)},
		Nodes: []*v1.Node{{Name: "n1"}, {Name: "n2"}}, Types: []*v1.ResourceType{{Name: "T"}},
		Groups: []*v1.Group{{Name: "web", Parallel: true, SystemList: []string{"n1", "n2"},
			Resources: []*v1.Resource{{Name: "app", Type: "T"}}}}}
	c := &memoryCluster{s: agenttest.Must(state.Initial(cfg))}
	c.s.Protocol = state.CloneProtocol
	return c
}

// join makes a rig a node. The tools of its agents do nothing.
func (c *memoryCluster) join(r *agenttest.Rig, node string) *agenttest.Rig {
	r.Options.Node, r.Options.Cluster, r.Options.Program = node, c, "/bin/true"
	r.Reopen()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rigs = append(c.rigs, r)
	return r
}

func (c *memoryCluster) Read(_ context.Context, read func(*statepb.State)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	read(c.s)
	return nil
}

func (c *memoryCluster) Submit(_ context.Context, command *statepb.Command) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.noQuorum {
		return errors.New("no quorum")
	}
	if refused := state.Apply(c.s, command).Refused; refused != nil {
		return refused
	}
	for _, r := range c.rigs {
		ClonesChanged(r.Host, c.s)
	}
	return nil
}

func (c *memoryCluster) score(t *testing.T, value string, untilReboot bool) {
	set := &statepb.SetNodeAttribute{Node: "n1", Name: "master-app", Value: value, UntilReboot: untilReboot}
	change := &statepb.Command_SetNodeAttribute{SetNodeAttribute: set}
	if err := c.Submit(t.Context(), &statepb.Command{Change: change}); err != nil {
		t.Fatal(err)
	}
}

// copies of an agent that writes down its calls, with the lists of leaders and followers.
type copies struct {
	*memoryCluster
	n1, n2 programmed
	dir    string
}

func newCopies(t *testing.T) *copies {
	c := &copies{memoryCluster: newMemoryCluster(), dir: t.TempDir()}
	on := func(node string) programmed {
		p := fakeOCF(t, c.join(newRig(t, "sessions"), node), "cd "+c.dir, "me=$HOLDFAST_NODE",
			`case $1 in monitor) exit $(cat $me.role || echo 7);; start|demote) echo 0 >$me.role;;`,
			`promote) echo 8 >$me.role;; stop) rm -f $me.role;; esac`,
			`get() { printenv OCF_RESKEY_CRM_meta_notify_$1; }`, `what=$1`,
			`if [ $1 = notify ]; then what="$(get type)-$(get operation) $(get $(get operation)_uname)"; fi`,
			`if [ $1 = notify ] && [ -p $me.hangs ]; then cat $me.hangs; fi`,
			`echo "$me $what [$(get promoted_uname)] [$(get slave_resource)]" >>calls`)
		p.typ.Promotable = true
		return p
	}
	c.n1, c.n2 = on("n1"), on("n2")
	return c
}

// called checks the calls since the last check. Within a line of want, their order does not matter.
func (c *copies) called(t *testing.T, want ...string) {
	t.Helper()
	file := filepath.Join(c.dir, "calls")
	all := strings.Split(strings.TrimSpace(string(agenttest.Must(os.ReadFile(file)))), "\n")
	got := all
	for _, line := range want {
		together := strings.Split(line, ", ")
		for _, call := range got[:min(len(got), len(together))] {
			if !strings.Contains(line, call) {
				t.Fatalf("%q is not one of %q; all calls:\n%s", call, line, strings.Join(all, "\n"))
			}
		}
		if len(got) < len(together) {
			t.Fatalf("%q is missing; all calls:\n%s", line, strings.Join(all, "\n"))
		}
		got = got[len(together):]
	}
	if err := os.Remove(file); err != nil || len(got) > 0 {
		t.Fatal(err, "further calls:", got)
	}
}

func both(call string) string { return fmt.Sprintf("n1 %[1]s, n2 %[1]s", call) }

func TestOCFNotifications(t *testing.T) {
	c := newCopies(t)
	c.n1.must(agent.Online)
	c.called(t, "n1 start [ ] [ ]", "n1 post-start n1 [ ] [ ]")
	c.n2.must(agent.Online)
	c.called(t, "n1 pre-start n2 [ ] [app:0]", "n2 start [ ] [app:0]", both("post-start n2 [ ] [app:0]"))
	c.n2.mustLead(agent.Online)
	const none, second = " [ ] [app:0 app:1]", " [n2] [app:0]"
	c.called(t, both("pre-promote n2"+none), "n2 promote"+none, both("post-promote n2"+none))
	c.n2.must(agent.Offline)
	c.called(t, both("pre-demote n2"+second), "n2 demote"+second, both("post-demote n2"+second),
		both("pre-stop n2"+none), "n2 stop"+none, "n1 post-stop n2"+none)
}

// Copies that stop at once notify each other, and neither waits for the other's call.
func TestOCFCopiesStopTogether(t *testing.T) {
	c := newCopies(t)
	for range 5 {
		for _, entry := range []agent.EntryPoint{agent.Online, agent.Offline} {
			var calls sync.WaitGroup
			calls.Go(func() { c.n1.must(entry) })
			calls.Go(func() { c.n2.must(entry) })
			calls.Wait()
		}
	}
	for _, p := range []programmed{c.n1, c.n2} {
		if log := (host.Place{Host: p.Host, Group: "web", Resource: "app"}).LogTail(); strings.Contains(log, "notify") {
			t.Error(log)
		}
	}
}

func TestOCFWithoutAQuorum(t *testing.T) {
	c := newCopies(t)
	c.n1.must(agent.Online)
	c.n1.mustLead(agent.Online)
	os.Remove(filepath.Join(c.dir, "calls"))
	c.mu.Lock()
	c.noQuorum = true
	c.mu.Unlock()
	c.n1.must(agent.Offline)
	const was = " [n1] [ ]"
	c.called(t, "n1 pre-demote n1"+was, "n1 demote"+was, "n1 pre-stop n1"+was, "n1 stop"+was)
	if r := c.n2.ask(agent.Call{Entry: agent.Online}); !strings.Contains(r.Err, "can't be notified of the start") {
		t.Errorf("%+v", r)
	}
}

// A notification that hangs keeps neither another copy from a step, nor its own from stopping.
func TestOCFNotificationHangs(t *testing.T) {
	c := newCopies(t)
	c.n1.must(agent.Online)
	if err := syscall.Mkfifo(filepath.Join(c.dir, "n1.hangs"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		p     programmed
		entry agent.EntryPoint
	}{{c.n2, agent.Online}, {c.n1, agent.Offline}} {
		if r := step.p.ask(agent.Call{Entry: step.entry, Timeout: 8 * time.Second}); r.Err != "" {
			t.Fatalf("%+v", r)
		}
	}
	log := host.Place{Host: c.n2.Host, Group: "web", Resource: "app"}.LogTail()
	if !strings.Contains(log, "the notification after start has not ended on n1") {
		t.Error(log)
	}
	c.n1.want(agenttest.Offline)
}
