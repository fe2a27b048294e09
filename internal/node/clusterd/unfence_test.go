//go:build linux

package clusterd

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
)

// committing is an engine that commits all that is proposed at once.
type committing struct {
	fakeEngine
	s       *statepb.State
	said    func(string)
	results []engine.Result
}

func (e *committing) State() *statepb.State { return e.s }

func (e *committing) Step(_ time.Duration, _ int64, in engine.Input) {
	if p, ok := in.(engine.Propose); ok {
		out := state.Apply(e.s, p.Command)
		r := engine.Result{Token: p.Token}
		if out.Refused != nil {
			r.Err = out.Refused
		}
		e.results = append(e.results, r)
		if u := p.Command.GetUnfence(); u != nil && !u.GetDone() {
			e.said("begins")
		} else if u != nil {
			e.said("done")
		}
	}
}

func (e *committing) Take() engine.Out {
	out := engine.Out{Results: e.results}
	e.results = nil
	return out
}

// member is node n1, which a device of the given metadata can fence; calls are what its agent and the log have seen.
func member(t *testing.T, on string, rundir string) (n *node, calls func() string) {
	t.Helper()
	dir := t.TempDir()
	path, log := filepath.Join(dir, "fence_test"), filepath.Join(dir, "calls")
	script := `#!/bin/sh
while read -r l; do case $l in action=*) a=${l#action=};; plug=*) p=${l#plug=};; esac; done
[ $a = metadata ] || echo "$a $p" >> ` + log + `
case $a in
metadata) echo '<resource-agent name="x"><parameters><parameter name="plug"/></parameters><actions>` + on + `<action name="off"/><action name="status"/></actions></resource-agent>';;
on) [ ! -e ` + dir + `/broken ] || { echo "no such disk" >&2; exit 1; };;
esac
`
	if err := os.WriteFile(path, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	s, err := state.Initial(&v1.Configuration{
		Cluster: &v1.Cluster{Name: "c", FenceDevices: []*v1.FenceDevice{{Name: "disk", Agent: path, Tries: 1,
			Plugs: map[string]string{"n1": "key1"}}}},
		Nodes: []*v1.Node{{Name: "n1", FenceLevels: []*v1.FenceLevel{{Devices: []string{"disk"}}}}, {Name: "n2"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	n = newNode(Options{Log: slog.New(slog.DiscardHandler), RunDir: rundir}, &identity.Identity{Node: "n1"})
	n.engine = &committing{s: s, said: func(word string) {
		f, err := os.OpenFile(log, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err == nil {
			_, err = f.WriteString(word + "\n")
			f.Close()
		}
		if err != nil {
			t.Error(err)
		}
	}}
	return n, func() string {
		b, _ := os.ReadFile(log)
		return strings.ReplaceAll(strings.TrimSpace(string(b)), "\n", ", ")
	}
}

const (
	fabricOn = `<action name="on" on_target="1" automatic="1"/>`
	powerOn  = `<action name="on" automatic="0"/>`
)

// asked starts to follow the state and returns what a start of a service gets to hear.
func asked(t *testing.T, n *node) error {
	t.Helper()
	began := make(chan bool)
	n.post(func() { n.fencingOn(); close(began) })
	<-began
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	return n.mayStart(ctx)
}

// Before anything is started the node gets access to its storage, once for each incarnation, and the log knows when.
func TestUnfencing(t *testing.T) {
	run := t.TempDir()
	n, calls := member(t, fabricOn, run)
	end := loop(n)
	if err := asked(t, n); err != nil {
		t.Fatal(err)
	}
	if got := calls(); got != "begins, on key1, done" {
		t.Errorf("%q", got)
	}
	if err := asked(t, n); err != nil || calls() != "begins, on key1, done" {
		t.Errorf("the second start: %v, %q", err, calls())
	}
	end()

	// The next clusterd of the same boot finds services that run, and leaves the storage alone.
	old := n.engine.State()
	n, calls = member(t, fabricOn, run)
	n.engine.State().Cluster, n.engine.State().Nodes = old.Cluster, old.Nodes
	end = loop(n)
	if err := asked(t, n); err != nil || calls() != "" {
		t.Errorf("the next clusterd: %v, %q", err, calls())
	}
	end()

	// A new incarnation was cut off before it came back.
	n, calls = member(t, fabricOn, run)
	n.engine.State().View.Members[0].RaftId = 7
	end = loop(n)
	defer end()
	if err := asked(t, n); err != nil || calls() != "begins, on key1, done" {
		t.Errorf("the next incarnation: %v, %q", err, calls())
	}
}

// Older programs refuse the command that tells of the action on. The node must get its access nevertheless.
func TestUnfencingInAMixedCluster(t *testing.T) {
	n, calls := member(t, fabricOn, t.TempDir())
	n.engine.State().Standings = map[string]*statepb.Standing{"n2": {ProtocolMax: 1}}
	defer loop(n)()
	if err := asked(t, n); err != nil || calls() != "on key1" {
		t.Errorf("%v, %q", err, calls())
	}
}

// A machine that is switched off needs no such thing.
func TestNoUnfencingOfPower(t *testing.T) {
	n, calls := member(t, powerOn, t.TempDir())
	defer loop(n)()
	if err := asked(t, n); err != nil || calls() != "" {
		t.Errorf("%v, %q", err, calls())
	}
}

// Without access nothing is started, and who asks hears why. It is tried again.
func TestUnfencingFails(t *testing.T) {
	n, calls := member(t, fabricOn, t.TempDir())
	broken := filepath.Join(filepath.Dir(n.engine.State().Cluster.FenceDevices[0].Agent), "broken")
	if err := os.WriteFile(broken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	defer loop(n)()
	if err := asked(t, n); err == nil || !strings.Contains(err.Error(), "fence device disk") ||
		!strings.Contains(err.Error(), "no such disk") {
		t.Errorf("%v", err)
	}
	if err := os.Remove(broken); err != nil {
		t.Fatal(err)
	}
	n.post(func() { n.unfencing.again = 0 }) // as if the pause were over
	if err := asked(t, n); err != nil || !strings.HasSuffix(calls(), "begins, on key1, done") {
		t.Errorf("%v, %q", err, calls())
	}
}
