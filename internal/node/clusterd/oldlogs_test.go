//go:build linux

package clusterd

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

type replayingEngine struct {
	core
	state    *statepb.State
	caughtUp bool
}

func (e *replayingEngine) State() *statepb.State { return e.state }
func (e *replayingEngine) MayAct() bool          { return e.caughtUp }

func TestOnlyLogsOfRemovedResourcesGo(t *testing.T) {
	h := &host.Host{Options: host.Options{LogDir: t.TempDir()}}
	for _, name := range []string{"web.a%2Eb.log", "web.old.log", "job.a%2Eb.log", "notes.log", "job.x.log.saved"} {
		if err := os.WriteFile(filepath.Join(h.LogDir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	web := &v1.Group{Resources: []*v1.Resource{{Name: "a.b"}}}
	e := &replayingEngine{state: &statepb.State{Groups: map[string]*v1.Group{"web": web}}}
	n := &node{engine: e}
	if got := n.removed(h.Logged()); len(got) > 0 {
		t.Errorf("an old state removes %v", got)
	}
	e.caughtUp = true
	got := n.removed(h.Logged())
	slices.SortFunc(got, func(a, b host.Key) int { return cmp.Compare(a.Group, b.Group) })
	if !slices.Equal(got, []host.Key{{Group: "job", Resource: "a.b"}, {Group: "web", Resource: "old"}}) {
		t.Error(got)
	}
}
