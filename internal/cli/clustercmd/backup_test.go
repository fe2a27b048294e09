package clustercmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/logstore"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// firstState is the state that a new state directory begins with.
func firstState(t *testing.T, dir string) *statepb.State {
	t.Helper()
	id, err := identity.Load(dir)
	must(t, err)
	log, err := logstore.Open(id.LogPath(), logstore.Owner{ClusterUUID: id.ClusterUUID, Node: id.Node})
	must(t, err)
	defer log.Close()
	saved, err := log.Load()
	must(t, err)
	s, err := state.Unmarshal(saved.Snapshot.GetData())
	must(t, err)
	return s
}

// With the record of a backup, the first node would serve its own mirror, though that has become stale since.
func TestRestoreForgetsRecordsOfDiskGroups(t *testing.T) {
	dir := t.TempDir()
	plan, err := identity.Init(identity.Spec{Configuration: &v1.Configuration{
		Cluster: &v1.Cluster{Name: "shop"},
		Nodes:   []*v1.Node{{Name: "n1", Links: []*v1.Link{{Name: "a", Address: "127.0.0.1"}}}},
	}})
	must(t, err)
	must(t, plan.WriteNodeDir("n1", filepath.Join(dir, "old")))
	s := firstState(t, filepath.Join(dir, "old"))
	s.DiskGroups = map[string]*statepb.DiskGroupRecord{strings.Repeat("a", 32): {Version: 1}}
	file := filepath.Join(dir, "backup")
	must(t, os.WriteFile(file, state.Backup(s, nil), 0o600))

	out := holdfast.Run(t, "cluster", "restore", file, "--node", "n1", "--out", filepath.Join(dir, "new"))
	if !strings.Contains(out, "share the disks") {
		t.Errorf("the next step is not named:\n%s", out)
	}
	if len(firstState(t, filepath.Join(dir, "new", "n1")).DiskGroups) > 0 {
		t.Error("the restored cluster has the old record")
	}
}
