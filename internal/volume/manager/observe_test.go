package manager

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A watcher keeps listing the volumes, as monitors do.
type watcher struct {
	lists int
	// failures has what was said of the volumes that were shown as failed, and the errors of lists.
	failures map[string]bool
}

func (s *rigSite) watchVolumes() *watcher {
	w := &watcher{failures: map[string]bool{}}
	s.Go(func() {
		for s.Sleep(context.Background(), 70*time.Millisecond) {
			answer, err := s.m.Do(context.Background(), Caller{}, &v1.ListVolumesRequest{})
			if err != nil {
				w.failures[err.Error()] = true
				continue
			}
			w.lists++
			for _, v := range answer.(*v1.ListVolumesResponse).Volumes {
				if v.State == v1.VolumeState_VOLUME_STATE_FAILED {
					w.failures[fmt.Sprint(v.Name, v.Conditions)] = true
				}
			}
		}
	})
	return w
}

// A cluster moves a service whose volume is shown as failed, however short that is.
func TestEverydayChangesShowNoFailure(t *testing.T) {
	snapshotOf := func(kind string) proto.Message {
		return &v1.CreateSnapshotsRequest{
			Group: "data", Kind: kind, Sources: &v1.SnapshotSources{Volumes: []string{"db"}}, Label: "s",
		}
	}
	snapshots := []string{"db.s"}
	changes := []proto.Message{
		&v1.CreateVolumeRequest{Group: "data", Name: "other", Size: mib},
		&v1.ResizeVolumeRequest{Volume: "data/db", Size: 10 * mib},
		snapshotOf("space-optimised"),
		&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: snapshots},
		&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: snapshots},
		snapshotOf("full"),
		&v1.RefreshSnapshotsRequest{Group: "data", Snapshots: snapshots},
		&v1.DissociateSnapshotsRequest{Group: "data", Snapshots: snapshots},
		&v1.DeleteVolumeRequest{Volume: "data/db.s"},
		&v1.AddMirrorRequest{Volume: "data/db"},
		&v1.AddMirrorRequest{Volume: "data/db"},
		snapshotOf("mirror"),
		&v1.ReattachSnapshotsRequest{Group: "data", Snapshots: snapshots},
		snapshotOf("mirror"),
		&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: snapshots},
		&v1.RemoveMirrorRequest{Volume: "data/db", Plex: 1},
		&v1.RelayoutRequest{Volume: "data/db", Rules: &v1.VolumeRules{Layout: "stripe", Columns: 2}},
		replicating(&v1.NewSecondary{}),
		&v1.VerifyReplicaRequest{},
		&v1.ResizeReplicaRequest{Volume: "db", Size: 12 * mib},
		&v1.RemoveSecondaryRequest{},
		&v1.DeleteReplicaRequest{},
	}
	for name, slowDown := range map[string]func(*rigSite){
		"iod gets its tables late": func(s *rigSite) { s.resumeLag = 300 * time.Millisecond },
		"iod's state arrives late": func(s *rigSite) { s.stateLag = 100 * time.Millisecond },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCountry(t)
			east := c.site("east", false, 3)
			east.pair(c.site("west", false, 2))
			east.furnish()
			east.do(&v1.AttachVolumeRequest{Volume: "data/db"})
			slowDown(east)
			w := east.watchVolumes()
			for _, q := range changes {
				w.lists = 0
				clear(w.failures)
				east.do(q)
				c.runFor(15*time.Second, nil)
				for what := range w.failures {
					t.Errorf("%T: %s", q, what)
				}
				if w.lists < 50 { // about 85 if none has to wait
					t.Errorf("%T: only %d lists were answered in 15 s", q, w.lists)
				}
			}
		})
	}
}
