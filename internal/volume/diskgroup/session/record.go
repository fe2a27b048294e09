package session

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// ErrStale: somebody else has written the record since it was read.
var ErrStale = errors.New("the cluster's record of the disk group has changed")

// Record of a shared group: what was written, by address.
type Record struct {
	Version uint64
	Pages   map[int64][]byte
}

const (
	recordPrefix = "cluster:"
	// clusterSlot is the room for a configuration in a cluster's record: all of them are in the memory of each node.
	clusterSlot = 1 << 20
)

// pages are a record while something is done with it.
type pages struct {
	record  *Record
	written map[int64][]byte
}

func (p *pages) ReadAt(b []byte, at int64) (int, error) {
	clear(b)
	for _, m := range []map[int64][]byte{p.record.Pages, p.written} {
		for _, address := range slices.Sorted(maps.Keys(m)) {
			data := m[address]
			if from, to := max(at, address), min(at+int64(len(b)), address+int64(len(data))); from < to {
				copy(b[from-at:to-at], data[from-address:])
			}
		}
	}
	return len(b), nil
}

func (p *pages) WriteAt(b []byte, at int64) (int, error) {
	if len(b) == 0 {
		return 0, io.ErrShortWrite
	}
	p.written[at] = slices.Clone(b)
	return len(b), nil
}

func recordSize() int64 {
	_, size := ondisk.PlanRecord(clusterSlot)
	return size
}

// lookAtRecord of a group.
func lookAtRecord(group ondisk.ID, r *Record) *Device {
	d := &Device{
		Found:   diskgroup.Found{Path: recordPrefix + group.String(), Cluster: true},
		version: r.Version, Size: recordSize(), BlockSize: ondisk.PageSize,
	}
	d.View, d.Err = ondisk.Read(&pages{record: r}, d.Size)
	return d
}

// decoded is a record of the cluster. Decoding costs far more than comparing, and records change seldom.
type decoded struct {
	*Record
	device *Device
}

// records of the cluster as devices, sorted by group.
func (s *Set) records(ctx context.Context) (list []*Device, err error) {
	ctx, cancel := s.o.WithTimeout(ctx, s.o.Timeout)
	defer cancel()
	records, err := s.o.Cluster.Records(ctx)
	if err != nil {
		return nil, err
	}
	read := map[ondisk.ID]decoded{}
	for group, r := range records {
		d, ok := s.read[group]
		if !ok || d.Version != r.Version || !maps.EqualFunc(d.Pages, r.Pages, bytes.Equal) {
			d = decoded{r, lookAtRecord(group, r)}
		}
		read[group], list = d, append(list, d.device)
	}
	s.read = read
	slices.SortFunc(list, func(a, b *Device) int { return cmp.Compare(a.Path, b.Path) })
	return list, nil
}

// clusterRecords for a scan. Without them shared groups can't be judged.
func (s *Set) clusterRecords(ctx context.Context) []*Device {
	if s.o.Cluster == nil {
		return nil
	}
	list, err := s.records(ctx)
	if err != nil {
		s.o.Log.Warn("the cluster's records of disk groups can't be read", "error", err)
	}
	return list
}

// clusterRecord of a group, which is made if there is none.
func (s *Set) clusterRecord(ctx context.Context, group ondisk.ID) (*Device, error) {
	records, err := s.o.Cluster.Records(ctx)
	if err != nil {
		return nil, err
	}
	r := records[group]
	if r == nil {
		l, size := ondisk.PlanRecord(clusterSlot)
		h := &ondisk.Header{Disk: s.o.NewID(), Layout: l, DiskHeader: &recordpb.DiskHeader{
			Sequence: 1, Made: timestamppb.New(s.o.Date()), Size: size, BlockSize: ondisk.PageSize,
			Regions: l.Regions(), Group: group[:], HostRecord: "cluster",
		}}
		writes, err := h.Writes()
		if err != nil {
			return nil, err
		}
		r = &Record{Version: 1, Pages: map[int64][]byte{}}
		for _, w := range writes {
			r.Pages[w.Address] = w.Data
		}
		if err := s.o.Cluster.WriteRecord(ctx, group, 0, r.Pages); err != nil {
			return nil, err
		}
	}
	d := lookAtRecord(group, r)
	return d, d.Err
}

// recordAgain is the pause before a monitor that is restarting, or is behind, is asked again.
const recordAgain = 20 * time.Millisecond

// record of the group: S3. It waits for a monitor that restarts, and then reads its log from an older entry on.
func (g *Group) record(ctx context.Context) (*Record, error) {
	pauses := backoff.Doubling(recordAgain, 10*recordAgain)
	for {
		seen := g.version
		records, err := g.set.o.Cluster.Records(ctx)
		switch r := records[g.id]; {
		case err != nil:
		case r == nil:
			err = fmt.Errorf("the cluster has no record of disk group %v any more", g.id)
		case r.Version < seen:
			err = fmt.Errorf("this node has version %d of the cluster's record, and has seen %d", r.Version, seen)
		default:
			g.version = max(g.version, r.Version)
			return r, nil
		}
		if !g.set.o.Sleep(ctx, pauses.Next()) {
			return nil, err
		}
	}
}

// onRecord does work on the cluster's record of the group: all of it in one command of the cluster's log, or nothing.
func (g *Group) onRecord(w *diskgroup.IO) error {
	ctx, cancel := g.set.o.WithTimeout(g.life, g.set.o.Timeout)
	defer cancel()
	for {
		r, err := g.record(ctx)
		if err != nil {
			return err
		}
		if g.judged != 0 && r.Version != g.judged { // the host that has had the group goes on changing it
			g.outdated = true
			return ErrStale
		}
		p := &pages{record: r, written: map[int64][]byte{}}
		if err := w.Do(p, recordSize()); err != nil || len(p.written) == 0 {
			return err
		}
		err = g.set.o.Cluster.WriteRecord(ctx, g.id, r.Version, p.written)
		if err == nil {
			g.judged, g.version = 0, max(g.version, r.Version+1)
		}
		// If it is stale, somebody else has taken the group, or an earlier write of this node came about late.
		if !errors.Is(err, ErrStale) || !g.set.o.Sleep(ctx, time.Millisecond) {
			return err
		}
	}
}

// rejoinRecord lets the cluster's record take part again after a failure. It asks no disk.
func (g *Group) rejoinRecord(ctx context.Context) {
	if g.machine.Failed()[recordPrefix+g.id.String()] == nil {
		return
	}
	ctx, cancel := g.set.o.WithTimeout(ctx, g.set.o.Timeout)
	defer cancel()
	works := g.set.works
	if r, err := g.record(ctx); err == nil {
		g.rejoin(&Scan{Devices: []*Device{lookAtRecord(g.id, r)}, works: works}, g.Config())
	}
}

// A SharedGroup is one of the cluster, as its record has it.
type SharedGroup struct {
	ID   ondisk.ID
	Lock *recordpb.Lock
	// Config is the last that was decided. It is shared.
	Config *recordpb.Group
}

// Shared groups of the cluster, sorted by name. No disk is asked.
func (s *Set) Shared(ctx context.Context) ([]*SharedGroup, error) {
	records, err := s.records(ctx)
	return sharedGroups(records...), err
}

// Group that a record describes; nil: none.
func (r *Record) Group() *SharedGroup {
	return cmp.Or(sharedGroups(lookAtRecord(ondisk.ID{}, r))...)
}

func sharedGroups(records ...*Device) (list []*SharedGroup) {
	var found []*diskgroup.Found
	for _, d := range records {
		if d.Err == nil {
			found = append(found, &d.Found)
		}
	}
	for _, f := range diskgroup.Judge(found) {
		if f.Config != nil && f.Lock.GetState() != recordpb.LockState_LOCK_STATE_DESTROYED {
			list = append(list, &SharedGroup{f.Group, f.Lock, f.Config.Group})
		}
	}
	return list
}

// Forgotten groups were destroyed, and no disk names them any more. It yields the versions of the cluster's records.
func (r *Scan) Forgotten(yield func(group ondisk.ID, version uint64) bool) {
	for _, d := range r.Devices {
		if d.Err != nil || !d.Cluster || d.GetLock().GetState() != recordpb.LockState_LOCK_STATE_DESTROYED {
			continue
		}
		if _, err := r.Find(d.GroupID().String()); err != nil && !yield(d.GroupID(), d.version) {
			return
		}
	}
}

// OnlyRecord says whether the cluster's record is all that is left of a group, and returns its version.
func (r *Scan) OnlyRecord(group ondisk.ID) (version uint64, only bool) {
	for _, d := range r.Devices {
		switch {
		case d.Err != nil || d.GroupID() != group:
		case d.Cluster:
			version, only = d.version, true
		default:
			return 0, false
		}
	}
	return version, only
}
