package manager

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// leavings is an iod that has block devices of a former one. It notes what it is asked to end.
type leavings struct {
	Iod
	state *iodpb.StateResponse
	ended []string
}

func (l *leavings) Call(_ context.Context, q proto.Message) (proto.Message, error) {
	switch q := q.(type) {
	case *iodpb.RemoveRequest:
		l.ended = append(l.ended, fmt.Sprintf("remove %s force=%t", q.Volumes, q.Force))
	case *iodpb.RevokeRequest:
		l.ended = append(l.ended, fmt.Sprintf("revoke %s", q.Disks))
	}
	return proto.Clone(l.state), nil
}

// deadMonitor is a clusterd that does not run.
type deadMonitor struct{}

func (deadMonitor) Call(context.Context, proto.Message) (proto.Message, error) {
	return nil, Unavailable.Errorf("no clusterd")
}

func managerOf(t *testing.T, iod Iod) *Manager {
	fibers := &fiber.Scheduler{Now: func() time.Duration { return 0 }}
	env := session.Env{Scheduler: fibers, Log: slog.New(slog.DiscardHandler)}
	m := New(t.Context(), Config{Env: env, Iod: iod, Monitor: deadMonitor{}})
	m.IodUp()
	return m
}

// TestDisown: who uses a block device of a former iod waits for a group that this host is about to have again, and not
// for one that another host has taken.
func TestDisown(t *testing.T) {
	group := func(volume string) *recordpb.Group {
		return &recordpb.Group{
			Disks: []*recordpb.Disk{
				{Id: []byte("disk of " + volume)},
			}, Volumes: []*recordpb.Volume{{Id: []byte(volume)}},
		}
	}
	iod := &leavings{state: &iodpb.StateResponse{Left: [][]byte{[]byte("ours"), []byte("theirs")}}}
	m := managerOf(t, iod)
	m.awaited = []*session.SharedGroup{{ID: ondisk.ID{0}, Config: group("ours")}}
	for i, volume := range []string{"ours", "theirs", "unused"} {
		if err := m.disown(t.Context(), ondisk.ID{byte(i)}, group(volume)); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"revoke [disk of theirs]", "remove [theirs] force=true"}; !slices.Equal(iod.ended, want) {
		t.Errorf("%q, want %q", iod.ended, want)
	}
}

// TestEndOfLease is V12: ways to other nodes' volumes end, though the records can't be read. This machine's disks stay.
func TestEndOfLease(t *testing.T) {
	iod := &leavings{state: &iodpb.StateResponse{Disks: []*iodpb.DiskState{
		{Id: []byte("way"), Path: followed + "data/x"}, {Id: []byte("disk"), Path: "/dev/sda"},
	}}}
	m := managerOf(t, iod)
	for _, want := range [][]string{nil, {"revoke [way]"}} {
		m.View(&v1.ClusterView{Cluster: ondisk.ID{1}.String(), Stopping: want != nil}, false)
		if err := m.cluster.follow(t.Context()); err == nil || !slices.Equal(iod.ended, want) {
			t.Errorf("%q, want %q; error: %v", iod.ended, want, err)
		}
	}
}

// A restarted clusterd replays its log. Its records then lack what was made since its last snapshot.
func TestWayOutlivesRecordsFromBeforeItsVolume(t *testing.T) {
	r := newRig(t, true, "/d0")
	r.must(&v1.CreateDiskGroupRequest{Name: "data", Disks: r.Paths(), Shared: true})
	r.must(&v1.DeportDiskGroupRequest{Name: "data"})
	for name, c := range map[string]struct {
		volume     string
		generation uint64
		ended      []string
	}{
		"the volume is newer": {"data/x", 1000, nil},
		"the group is newer":  {"other/x", 1, nil},
		"the volume is gone":  {"data/x", 1, []string{"revoke [way]"}},
	} {
		iod := &leavings{Iod: r, state: &iodpb.StateResponse{
			Disks:   []*iodpb.DiskState{{Id: []byte("way"), Path: followed + c.volume}},
			Volumes: []*iodpb.VolumeState{{Table: &tablepb.Table{Volume: []byte("way"), Generation: c.generation}}},
		}}
		r.m.Iod = iod
		r.run(func() {
			if err := r.m.cluster.follow(t.Context()); err != nil {
				t.Error(err)
			}
		})
		if !slices.Equal(slices.Compact(iod.ended), c.ended) {
			t.Errorf("%s: %q, want %q", name, iod.ended, c.ended)
		}
	}
}
