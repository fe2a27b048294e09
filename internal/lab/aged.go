package lab

import (
	"errors"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/logstore"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/timers"
)

// age gives a node that was never started the past of a quiet day, after which an automatic peerinact is at its
// shortest. From then on the cluster measures and chooses as any other.
func age(stateDir string) error {
	record := &guardpb.Record{}
	for range 24 + 1 { // and the hour that is under way
		record.Hours = append(record.Hours, &guardpb.Hour{})
	}
	frame, err := wire.AppendFrame(nil, record)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(stateDir, identity.FileRecord), frame, 0o600); err != nil {
		return err
	}
	id, err := identity.Load(stateDir)
	if err != nil {
		return err
	}
	owner := logstore.Owner{ClusterUUID: id.ClusterUUID, Node: id.Node}
	store, err := logstore.Open(id.LogPath(), owner)
	if err != nil {
		return err
	}
	saved, err := store.Load()
	if err := errors.Join(err, store.Close(), os.Remove(id.LogPath())); err != nil {
		return err
	}
	s, err := state.Unmarshal(saved.Snapshot.GetData())
	if err != nil {
		return err
	}
	shortest := durationpb.New(timers.ShortestAuto)
	s.Cluster.Timers.Peerinact, s.LongestPeerinact = shortest, shortest
	for _, node := range s.GetNodeStatus() {
		node.Pace = &statepb.Pace{Peerinact: shortest, Why: "the lab assumes a quiet day"}
	}
	saved.Snapshot.Data = state.Marshal(s)
	return logstore.Create(id.LogPath(), owner, saved)
}
