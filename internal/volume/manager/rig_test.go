package manager

import (
	"bytes"
	"context"
	"encoding/binary"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// A rig is a machine in virtual time that can lose its power at any write. Its disks have the real format. Its data
// path only keeps tables, and the epochs of gates.
type rig struct {
	Machine
	*fiber.Scheduler
	t       testing.TB
	m       *Manager
	now     time.Duration
	ids     uint64
	shared  bool
	node    byte
	media   map[string]*medium
	records map[string]*v1.DiskGroupRecord
	tables  map[string]*tablepb.Table
	gates   map[string]*iodpb.Disk
	// writes that are left until the power fails; negative: it does not.
	writes int
	// zeroings that the data path was asked for.
	zeroings int
	// unnamed are files that no scan finds before somebody names them.
	unnamed  []string
	expected map[string]string
}

type medium struct {
	r     *rig
	size  int64
	pages map[int64][]byte
	// readOnly makes all writes fail.
	readOnly bool
}

func (m *medium) Size() int64  { return m.size }
func (*medium) BlockSize() int { return 512 }
func (*medium) Close()         {}

func (m *medium) ReadAt(b []byte, at int64) (int, error) {
	clear(b)
	for i := 0; i < len(b); i += ondisk.PageSize {
		copy(b[i:], m.pages[at+int64(i)])
	}
	return len(b), nil
}

func (m *medium) WriteAt(b []byte, at int64) (int, error) {
	m.r.write()
	if m.readOnly {
		return 0, block.ErrReadOnly
	}
	m.put(b, at)
	return len(b), nil
}

func (m *medium) put(b []byte, at int64) {
	for page := range slices.Chunk(slices.Clone(b), ondisk.PageSize) {
		m.pages[at], at = page, at+ondisk.PageSize
	}
}

// write takes its time, and never ends without power.
func (r *rig) write() {
	r.Sleep(context.Background(), time.Millisecond)
	r.Until(context.Background(), func() bool { return r.writes != 0 })
	r.writes--
}

func newRig(t *testing.T, shared bool, disks ...string) *rig {
	r := &rig{
		t: t, shared: shared, media: map[string]*medium{}, records: map[string]*v1.DiskGroupRecord{},
		gates: map[string]*iodpb.Disk{},
	}
	for _, name := range disks {
		plan, _ := ondisk.Plan(64<<20, 0)
		r.format("/"+name, plan, &recordpb.DiskHeader{Size: 64 << 20})
	}
	r.boot()
	return r
}

func (r *rig) format(path string, plan ondisk.Layout, h *recordpb.DiskHeader) {
	h.Sequence, h.BlockSize, h.Regions = 1, 512, plan.Regions()
	writes, err := (&ondisk.Header{Disk: r.newID(), Layout: plan, DiskHeader: h}).Writes()
	if err != nil {
		r.t.Error(err)
	}
	r.media[path] = &medium{r: r, size: h.Size, pages: map[int64][]byte{}}
	for _, w := range writes {
		r.media[path].put(w.Data, w.Address)
	}
}

func (r *rig) newID() (id ondisk.ID) {
	r.ids++
	binary.BigEndian.PutUint64(id[:], r.ids)
	return id
}

// boot the machine. In a cluster it is another node each time.
func (r *rig) boot() {
	if r.Scheduler != nil {
		r.Kill()
	}
	if r.shared {
		r.node++
	}
	name := string(rune('m' + r.node))
	r.Scheduler = &fiber.Scheduler{Now: func() time.Duration { return r.now }}
	r.writes, r.tables = -1, map[string]*tablepb.Table{}
	r.m = New(context.Background(), Config{
		Env:  session.Env{Scheduler: r.Scheduler, Date: time.Now, NewID: r.newID, Log: slog.New(slog.DiscardHandler)},
		Host: diskgroup.Host{ID: ondisk.ID{1, r.node}, Name: name, Boot: r.newID()}, InCluster: r.shared,
		Machine: r, Iod: r, Monitor: r, Peers: lonely{}, Event: func(string, string) {}, Expected: r.expected,
	})
	if r.m.IodUp(); r.shared {
		r.m.View(&v1.ClusterView{
			Epoch: uint64(r.node), Cluster: ondisk.ID{0xc1}.String(), Node: name, Lease: true, Protocol: 2,
			Members: []*v1.ClusterMember{{Node: name}},
		}, true)
	}
	r.run(r.m.Start)
}

// lonely is a node without others.
type lonely struct{ Peers }

func (lonely) Admit(*v1.ClusterView) error { return nil }

// run a fiber to its end, or until the power fails.
func (r *rig) run(f func()) {
	done := false
	r.Go(func() { f(); done = true })
	for limit := r.now + time.Hour; ; {
		wake := r.Run()
		if done || r.writes == 0 {
			return
		}
		if r.now = wake; wake > limit {
			r.t.Fatal("the manager hangs")
		}
	}
}

func (r *rig) ask(q proto.Message) (err error) {
	r.run(func() { _, err = r.m.Do(context.Background(), Caller{}, q) })
	return err
}

func (r *rig) must(q proto.Message) {
	r.t.Helper()
	if err := r.ask(q); err != nil {
		r.t.Fatalf("%T %[1]v: %v", q, err)
	}
}

func (r *rig) Paths() []string {
	all := slices.Sorted(maps.Keys(r.media))
	return slices.DeleteFunc(all, func(path string) bool { return slices.Contains(r.unnamed, path) })
}

func (r *rig) Look(path string) *session.Device {
	d := session.Read(path, r.media[path])
	d.Own, d.Fingerprint = strings.HasPrefix(path, "/records/"), "file="+path
	return d
}

func (r *rig) Record(group ondisk.ID) (*session.Device, error) {
	path := "/records/" + group.String()
	if r.media[path] == nil {
		plan, size := ondisk.PlanRecord(1 << 20)
		r.format(path, plan, &recordpb.DiskHeader{Size: size, Group: group[:], HostRecord: "m"})
	}
	return r.Look(path), nil
}

func (r *rig) Open(path string) (session.Medium, error)      { return r.media[path], nil }
func (*rig) Save(*recordpb.Group) error                      { return nil }
func (*rig) Changed() bool                                   { return false }
func (*rig) Resolve(path string) string                      { return path }
func (*rig) KeepShared([]string) error                       { return nil }
func (r *rig) KeepExpected(m map[string]string) error        { r.expected = m; return nil }
func (*rig) CountUsers([]*v1.VolumeInfo)                     {}
func (*rig) Shield(string, ondisk.ID, bool) error            { return nil }
func (*rig) Reserve(ondisk.ID, string, ondisk.ID) error      { return nil }
func (*rig) Unreserve(ondisk.ID, string, ondisk.ID)          {}
func (*rig) Waiting(context.Context) ([]*iodpb.Event, error) { return nil, nil }
func (r *rig) Zero(context.Context, string) error            { r.zeroings++; return nil }
func (*rig) Discard(context.Context, string) error           { return nil }

// Call iod or clusterd.
func (r *rig) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	r.Sleep(ctx, time.Millisecond)
	switch q := q.(type) {
	case *iodpb.StateRequest:
		state := &iodpb.StateResponse{KnowsHoleMaps: true}
		for _, t := range r.tables {
			state.Volumes = append(state.Volumes, &iodpb.VolumeState{Table: t})
		}
		return state, nil
	case *iodpb.OpenDisksRequest:
		d, state := q.Disks[0], &iodpb.DiskState{}
		if last := r.gates[d.Path]; d.Epoch > last.GetEpoch() {
			r.gates[d.Path] = d
		} else if last != nil && !bytes.Equal(last.Importer, d.Importer) {
			state.Error = "fenced"
		}
		return &iodpb.OpenDisksResponse{Disks: []*iodpb.DiskState{state}}, nil
	case *iodpb.MeasureRequest:
		return &iodpb.MeasureResponse{}, nil
	case *iodpb.PrepareRequest:
		for _, t := range q.Tables {
			r.tables[string(t.Volume)] = t
		}
	case *iodpb.RemoveRequest:
		for _, id := range q.Volumes {
			delete(r.tables, string(id))
		}
	case *v1.ListRecordsRequest:
		return &v1.ListRecordsResponse{Records: slices.Collect(maps.Values(r.records))}, nil
	case *v1.WriteRecordRequest:
		if r.write(); r.records[q.Group].GetVersion() != q.Version {
			return nil, stale("another version")
		}
		next := &v1.DiskGroupRecord{Group: q.Group, Version: q.Version + 1, Pages: map[int64][]byte{}}
		maps.Copy(next.Pages, r.records[q.Group].GetPages())
		maps.Copy(next.Pages, q.Pages)
		r.records[q.Group] = next
	}
	return &iodpb.ExportResponse{}, nil
}
