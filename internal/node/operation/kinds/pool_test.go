package kinds

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// pooledShop has its disks from the pool. Its goal is that n3 replaces n1.
type pooledShop struct {
	*shop
	taken map[string]int64
}

func newPooledShop(t *testing.T) model {
	room := recipe.RoomFor(1 << 30)
	taken := map[string]int64{"n1": room, "n2": room}
	goal := func(s *shop) bool {
		return strings.Join(slices.Concat(s.group.SystemList, s.copies, s.disks), "") == "n2n3n2n3n2n3" &&
			taken["n1"] == 0 && taken["n3"] == room
	}
	return pooledShop{shopFor(running, goal)(t).(*shop), taken}
}

func (s pooledShop) answer(to operation.Target, request proto.Message) (proto.Message, error) {
	switch q := request.(type) {
	case *v1.ListPoolRequest:
		list := &v1.ListPoolResponse{}
		for _, n := range shopNodes {
			d := &v1.PoolDisk{Free: 9 << 30}
			if size := s.taken[n.Name]; size > 0 {
				d.Slices = []*v1.PoolSlice{{Service: "shop", Size: size, InGroup: slices.Contains(s.disks, n.Name)}}
			}
			list.Nodes = append(list.Nodes, &v1.NodePool{Node: n.Name, Disks: []*v1.PoolDisk{d}})
		}
		return list, nil
	case *v1.WorkOnNodeRequest:
		s.taken[q.Node] = q.Work.GetTakeSlices()
		if slices.Contains(s.disks, q.Node) {
			s.demand(s.taken[q.Node] > 0, "a slice of the disk group is freed")
			return &v1.WorkResponse{}, nil
		}
		return &v1.WorkResponse{Values: map[string]string{"/dev/sdb2": ""}}, nil
	}
	return s.shop.answer(to, request)
}

var restoreMonday = &v1.RestoreServiceRequest{Name: "shop", Snapshot: "monday"}

// crampedShop has a full cache, and no room in its disk group until the pool gives some.
type crampedShop struct {
	*shop
	spare int64
	// taken and added are the bytes that each node's pool has cut for it, and that the disk group has of these.
	taken, added map[string]int64
	// used and limit are those of the cache.
	used, limit int64
}

const cacheSize, changedBytes = 200 << 20, 300 << 20

func crampedFor(spare int64, goal func(*shop) bool) func(*testing.T) model {
	return func(t *testing.T) model {
		return crampedShop{shop: shopFor(running, goal)(t).(*shop), spare: spare, taken: map[string]int64{},
			added: map[string]int64{}, used: cacheSize, limit: 1 << 40}
	}
}

func (s crampedShop) demandRoom(bytes int64) {
	s.demand(min(s.added["n1"], s.added["n2"]) >= bytes, "work begins without its room")
}

func (s crampedShop) pool() *v1.ListPoolResponse {
	list := &v1.ListPoolResponse{}
	for _, node := range s.copies {
		d := &v1.PoolDisk{Size: 2<<30 + s.spare, Free: s.spare - s.taken[node], Slices: []*v1.PoolSlice{
			{Service: "shop", Size: 2<<30 + s.added[node], InGroup: true},
			{Service: "shop", Size: s.taken[node] - s.added[node]},
		}}
		list.Nodes = append(list.Nodes, &v1.NodePool{Node: node, Disks: []*v1.PoolDisk{d}})
	}
	return list
}

func (s crampedShop) answer(to operation.Target, request proto.Message) (proto.Message, error) {
	switch q := request.(type) {
	case *v1.ListPoolRequest:
		return s.pool(), nil
	case *v1.ShowVolumeClusterRequest:
		g := s.records()
		g.Free = s.added
		g.Volumes = append(g.Volumes, &v1.SharedVolume{Name: "cache", Role: states.VolumeCache, Size: cacheSize})
		return &v1.ShowVolumeClusterResponse{Groups: []*v1.SharedGroup{g}}, nil
	case *v1.ListSnapshotsRequest:
		list, err := s.shop.answer(to, request)
		if err == nil {
			list.(*v1.ListSnapshotsResponse).Caches = []*v1.CacheInfo{{Name: "cache", Used: s.used, Limit: s.limit}}
			for _, one := range list.(*v1.ListSnapshotsResponse).Snapshots {
				one.Size, one.Changed = s.size, s.size
			}
		}
		return list, err
	case *v1.DiffSnapshotsRequest:
		return &v1.DiffSnapshotsResponse{Ranges: []*v1.ChangedRange{{Length: changedBytes}}}, nil
	case *v1.WorkOnNodeRequest:
		if total := q.Work.GetTakeSlices(); total > 0 {
			s.taken[q.Node] = max(s.taken[q.Node], total-2<<30)
			return &v1.WorkResponse{Values: map[string]string{"/dev/sdb2": ""}}, nil
		}
		s.demandRoom(1)
	case *v1.AddDiskRequest:
		node, _, _ := strings.Cut(q.Disks[0], ":")
		s.added[node] = s.taken[node]
		return emptyAnswer(request)
	case *v1.OfflineGroupRequest:
		s.demandRoom(1)
	case *v1.RestoreSnapshotsRequest:
		if !q.NoUndo {
			s.demandRoom(changedBytes)
		}
	case *v1.ResizeFileSystemRequest:
		s.demandRoom(q.Size - 1<<30 + cacheSize/2) // the cache has grown first
	}
	return s.shop.answer(to, request)
}

// refill is what clusterd asks for when snapshots run short of room.
var refill = &v1.ChangeServiceRequest{Name: "shop"}

// newRefilledShop has the goal that its snapshots use a third of their room, without a pause.
func newRefilledShop(t *testing.T) model {
	s := crampedFor(9<<30, nil)(t).(crampedShop)
	s.goal = func(*shop) bool {
		return s.added["n1"] == 2*cacheSize && s.added["n2"] == 2*cacheSize && s.starts == 0
	}
	return s
}

func TestRefillKeepsItsLimits(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		set   func(*crampedShop)
		takes int64
	}{
		"below half of the room": {func(s *crampedShop) { s.used = cacheSize/2 - 1 }, 0},
		"at half of the room":    {func(s *crampedShop) { s.used = cacheSize / 2 }, cacheSize / 2},
		"the size of the data":   {func(s *crampedShop) { s.size = 200 * mib }, 100 * mib},
		"beyond that size":       {func(s *crampedShop) { s.size = 128 * mib }, 0},
		"the limit of the cache": {func(s *crampedShop) { s.limit = cacheSize + 50*mib }, 50 * mib},
		"a tenth of the pool":    {func(s *crampedShop) { s.spare = 452 * mib }, 202 * mib},
		"a pool without room":    {func(s *crampedShop) { s.spare = 200 * mib }, 0},
		"a stopped service":      {func(s *crampedShop) { s.layers, s.held = stopped, true }, 0},
	} {
		s, request := newSimulation(t, scenario{request: refill, model: crampedFor(9<<30, nil)})
		m := s.model.(crampedShop)
		c.set(&m)
		s.model = m
		err := s.command(request)
		if err != nil || m.taken["n1"] != c.takes || m.added["n2"] != c.takes || c.takes == 0 && s.changes > 0 {
			t.Errorf("%s: it takes %v, and not %d: %v", name, m.taken, c.takes, err)
		}
	}
}

func TestUnchangedDocumentTakesNoRoomForSnapshots(t *testing.T) {
	for _, doc := range []*v1.Service{{Name: "shop"}, {Name: "shop", Size: "1G", Copies: 2}} {
		q := &v1.ApplyServiceRequest{Service: doc}
		s, request := newSimulation(t, scenario{request: q, model: crampedFor(9<<30, nil)})
		if err := s.command(request); err != nil || s.changes > 0 {
			t.Errorf("%v: %v after %d changes", doc, err, s.changes)
		}
	}
}

func TestWorkWithoutRoomIsRefusedByItsPlan(t *testing.T) {
	for _, q := range []proto.Message{restoreMonday, &v1.UpgradeServiceRequest{Name: "shop", To: "2"}} {
		s, request := newSimulation(t, scenario{request: q, model: crampedFor(0, nil)})
		err := s.command(request)
		if err == nil || s.changes > 0 || !strings.Contains(operation.ErrorOf(err).Next, "holdfast pool add n1:") {
			t.Errorf("%v: %v after %d changes", q, err, s.changes)
		}
	}
}

func TestUpgradeOfAFullServiceIsRefusedByItsPlan(t *testing.T) {
	s, request := newSimulation(t, scenario{request: &v1.UpgradeServiceRequest{Name: "shop", To: "2"},
		model: shopFor(running, nil)})
	s.model.(*shop).space = &v1.FileSpace{SizeBytes: 1 << 30, FreeBytes: 37 << 20}
	err := s.command(request)
	if err == nil || s.changes > 0 || !strings.Contains(operation.ErrorOf(err).Next, "holdfast service grow shop") {
		t.Errorf("%v after %d changes", err, s.changes)
	}
}

func TestGrowthToThePresentSizeChangesNothing(t *testing.T) {
	q := &v1.ChangeServiceRequest{Name: "shop", Size: "1G"}
	s, request := newSimulation(t, scenario{request: q, model: shopFor(running, nil)})
	if err := s.command(request); err != nil || s.changes > 0 {
		t.Errorf("%v after %d changes", err, s.changes)
	}
}
