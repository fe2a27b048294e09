package volumecmd

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

func TestIodShowsNoKey(t *testing.T) {
	for _, args := range [][]string{nil, {"data/log"}} {
		table := &tablepb.Table{Name: "data/log", Replica: &replicapb.Table{Key: []byte("secret")}}
		m := &iodpb.StateResponse{Volumes: []*iodpb.VolumeState{{Table: table}, {}}}
		if keepVolume(m, args); m.Volumes[0].Table.Replica.Key != nil {
			t.Errorf("UNSAFE: with arguments %q the output has the site's key", args)
		}
	}
}
