package serviceops

// The one calculation of the room that work needs on each node with a copy. docs/design/pool.md has the reasons.

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A demand is what work asks of a disk group.
type demand struct {
	// growth is the bytes that volumes gain.
	growth int64
	// snapshot: it takes one. overwrites is the bytes of old data that snapshots must then keep.
	snapshot   bool
	overwrites int64
	// restores names the snapshot that it copies back.
	restores string
}

// A need is bytes on one node. Work fails with less than the least. With the ample, no cache is left nearly full.
type need struct{ least, ample int64 }

// plus the bytes of volumes, with their checksums.
func (n need) plus(bytes int64) need {
	const checksumShare = 200
	bytes += bytes / checksumShare
	return need{n.least + bytes, n.ample + bytes}
}

// How the volume manager sizes what serves snapshots.
const (
	cacheStep         = 32 << 20
	cacheHighWater    = 70 // percent
	leastLog, mostLog = 4 << 20, 64 << 20
)

// measure a demand.
func (s *service) measure(ctx context.Context, m mirror, d demand) (need, error) {
	n := need{}.plus(d.growth)
	if d.growth == 0 && !d.snapshot {
		return n, nil
	}
	cache, err := s.cache(ctx, m)
	if err != nil {
		return n, err
	}
	size := cache.GetSize()
	if size == 0 && !d.snapshot {
		return n, nil
	}
	if size == 0 { // the first snapshot brings a cache and a log
		size = max(m.data.GetSize()/10, cacheStep)
		n = n.plus(size + min(max(m.data.GetSize()/8, leastLog), mostLog))
	}
	if d.restores != "" && m.GetMaster() != "" {
		differing, err := s.differing(ctx, d.restores)
		if err != nil {
			return n, err
		}
		d.overwrites += differing
	}
	kept := cache.GetUsed() + d.overwrites
	if d.overwrites > 0 && m.GetMaster() != "" {
		n.least += max(0, kept+kept/8+rounding-size) // an eighth is for the cache's own records
	}
	// A cache that is nearly full takes new room at once, before the work that it was meant for.
	grown := size
	for kept*100 >= grown*cacheHighWater {
		grown += max(grown/2, cacheStep)
	}
	n.ample += grown - size
	return n, nil
}

// cache of the snapshots; nil: there is none. Only a master knows that it is not full.
func (s *service) cache(ctx context.Context, m mirror) (*v1.CacheInfo, error) {
	i := slices.IndexFunc(m.GetVolumes(), func(v *v1.SharedVolume) bool { return v.GetRole() == states.VolumeCache })
	if i < 0 {
		return nil, nil
	}
	recorded := m.GetVolumes()[i]
	if m.GetMaster() == "" {
		return &v1.CacheInfo{Size: recorded.GetSize(), Used: recorded.GetSize()}, nil
	}
	list, err := operation.Ask[v1.ListSnapshotsResponse](ctx, s.vold, &v1.ListSnapshotsRequest{Group: s.name})
	live := named.Find(list.GetCaches(), recorded.GetName())
	// The size is that of the same records as the free room.
	return &v1.CacheInfo{Size: recorded.GetSize(), Used: live.GetUsed(), Limit: live.GetLimit()}, err
}

// differing is the bytes that the restore of a snapshot overwrites, at most.
func (s *service) differing(ctx context.Context, name string) (int64, error) {
	all, err := s.listSnapshots(ctx)
	if err != nil {
		return 0, err
	}
	snapshot := named.Find(all, snapshotVolume(name))
	changed := min(snapshot.GetSize(), snapshot.GetChanged()+snapshot.GetWritten())
	q := &v1.DiffSnapshotsRequest{Group: s.name, From: snapshotVolume(name)}
	var total int64
	for total < changed { // the maps of a large volume name far more than differs
		diff, err := operation.Ask[v1.DiffSnapshotsResponse](ctx, s.vold, q)
		if operation.Unanswered(err) {
			return 0, err
		}
		if err != nil {
			break
		}
		for _, r := range diff.GetRanges() {
			total += max(0, min(r.GetLength(), snapshot.GetSize()-r.GetOffset()))
		}
		q.Offset = diff.GetNext()
		if q.Offset == 0 {
			return min(total, changed), nil
		}
	}
	return changed, nil
}

// cover returns the bytes that a node's pool adds to what is free, or refuses.
func (s *service) cover(m mirror, node string, h recipe.Holding, n need, free int64) (int64, error) {
	const forMaps = 8 << 20
	switch {
	case n.least > free+h.Spare:
		return 0, s.lacksRoom(m, node, h, n.least, free)
	case n.least > free, n.ample > free && h.HasSlices:
		return min(n.ample-free+forMaps, h.Spare), nil
	}
	return 0, nil
}

func (s *service) lacksRoom(m mirror, node string, h recipe.Holding, needed, free int64) error {
	refusal := failure.Conflict("%s needs %s more on %s, whose disks have %s free", s.name, human.Size(needed), node,
		human.Size(free+h.Spare))
	if h.Problem != "" {
		refusal.Message += fmt.Sprintf(", and %s does not answer for its pool: %s", node, h.Problem)
		return refusal.Then(fmt.Sprintf("start %s, or run holdfast service add-node %s NODE --replace %[1]s", node,
			s.name))
	}
	next := fmt.Sprintf("run holdfast pool add %s:PATH, or holdfast service set %s --disk %[1]s:PATH", node, s.name)
	if len(m.snapshots()) > 0 {
		next += ", or free room with holdfast service snapshot " + s.name + " NAME --delete"
	}
	return refusal.Then(next)
}

// slicesFor a need are the bytes that the service will have in all, for each node whose pool must give it more.
func (s *service) slicesFor(ctx context.Context, m mirror, n need) (map[string]int64, error) {
	if !slices.ContainsFunc(m.holders(), func(node string) bool { return n.ample > m.GetFree()[node] }) {
		return nil, nil
	}
	pool, err := s.holdings(ctx)
	if err != nil {
		return nil, err
	}
	totals := map[string]int64{}
	for _, node := range m.holders() {
		more, err := s.cover(m, node, pool[node], n, m.GetFree()[node])
		if err != nil {
			return nil, err
		}
		if more > 0 {
			totals[node] = pool[node].InGroup + more
		}
	}
	return totals, nil
}

// provide for a need.
func (s *service) provide(ctx context.Context, m mirror, n need) error {
	totals, err := s.slicesFor(ctx, m, n)
	if err != nil {
		return err
	}
	for _, node := range slices.Sorted(maps.Keys(totals)) {
		if err := s.takeSlices(ctx, node, totals[node]); err != nil {
			return err
		}
	}
	return nil
}

// needOf a demand as things are now.
func (s *service) needOf(ctx context.Context, d demand) (mirror, need, error) {
	m, err := s.mirror(ctx)
	if err != nil {
		return m, need{}, err
	}
	n, err := s.measure(ctx, m, d)
	return m, n, err
}

// pauseWithRoom refuses work that lacks room. A running service gets that from the pool before it stops.
func (r *run) pauseWithRoom(ctx context.Context, d demand, addSteps func()) error {
	if !r.Resumed() {
		if err := r.checkDemand(ctx, d); err != nil {
			return err
		}
	}
	addRoom := func() {
		if !r.decide("needs room", false) {
			return
		}
		const title = "take the room that its snapshots need from the pool"
		r.step("room", title, r.withDisks(func(ctx context.Context) error {
			return r.persistIfResumed(ctx, func() error {
				m, n, err := r.needOf(ctx, d)
				if err != nil {
					return err
				}
				return r.provide(ctx, m, n)
			})
		}))
	}
	if r.decide("is online", r.isOnline()) {
		addRoom()
		r.pause(addSteps)
		return nil
	}
	r.pause(func() {
		addRoom()
		addSteps()
	})
	return nil
}

func (r *run) checkDemand(ctx context.Context, d demand) error {
	if !recipe.OnMirror(r.storage()) {
		return nil
	}
	m, n, err := r.needOf(ctx, d)
	if err != nil {
		return err
	}
	totals, err := r.slicesFor(ctx, m, n)
	if m.GetMaster() == "" {
		r.plan.Note("No node has the disks of %s now. So only the run can tell how much room it needs.", r.name)
	}
	r.decide("needs room", len(totals) > 0 || m.GetMaster() == "")
	return err
}

// topUp before a restore: the data have changed since the plan. If this fails, the volume manager has the last word,
// since the estimate must never bar a way back.
func (r *run) topUp(ctx context.Context, name string) error {
	m, n, err := r.needOf(ctx, demand{snapshot: true, restores: name})
	isShort := func(node string) bool { return n.least > m.GetFree()[node] }
	if err == nil && slices.ContainsFunc(m.holders(), isShort) {
		err = r.provide(ctx, m, n)
	}
	if operation.Unanswered(err) {
		return err
	}
	return ctx.Err()
}
