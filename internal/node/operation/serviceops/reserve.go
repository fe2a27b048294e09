package serviceops

// A cache grows only within its disk group, and its snapshots break when that is full. So the cluster takes room from
// the pool before then. docs/design/pool.md has the reasons for the limits.

import (
	"context"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

const (
	// leastRefill keeps the slices of a small service few.
	leastRefill = 2 * cacheStep
	// poolKeeps is the percentage of each node's pool that snapshots do not take by themselves.
	poolKeeps = 10
)

// A Reserve is the room of a service's snapshots, in bytes.
type Reserve struct {
	// Room is their cache, and what is free beside each of its copies.
	Room int64
	used int64
	// most is the room that they may get without a person.
	most int64
}

// IsLow says whether the snapshots use half of their room, and may get more.
func (r Reserve) IsLow() bool { return 2*r.used >= r.Room && r.Room+cacheStep/2 <= r.most }

// wanted is the room of which they would use a third.
func (r Reserve) wanted() int64 { return min(max(3*r.used, r.Room+leastRefill), r.most) }

// ReserveOf a service whose disk group has a master. The zero value: it has no snapshots, or no such master.
func ReserveOf(ctx context.Context, vold operation.Daemon, main *v1.Group) (Reserve, error) {
	s := &service{name: main.GetName(), main: main, vold: vold}
	m, err := s.mirror(ctx)
	if err != nil {
		return Reserve{}, err
	}
	return s.reserve(ctx, m)
}

func (s *service) reserve(ctx context.Context, m mirror) (Reserve, error) {
	if m.GetMaster() == "" {
		return Reserve{}, nil
	}
	cache, err := s.cache(ctx, m)
	if cache == nil || err != nil {
		return Reserve{}, err
	}
	room := cache.GetSize() + m.leastFree()
	// So much holds a snapshot of which each block is overwritten, and does not count as nearly full then.
	most := m.data.GetSize() + m.data.GetSize()/2
	return Reserve{Room: room, used: cache.GetUsed(), most: min(most, cache.GetLimit())}, nil
}

// leastFree is that of the node with a copy that has the least.
func (m mirror) leastFree() (least int64) {
	for i, node := range m.holders() {
		if free := m.GetFree()[node]; i == 0 || free < least {
			least = free
		}
	}
	return least
}

// refill returns the totals for [service.takeSlices]; none: the snapshots need no room, or can't get any.
func (s *service) refill(ctx context.Context) (map[string]int64, error) {
	m, err := s.mirror(ctx)
	if err != nil {
		return nil, err
	}
	r, err := s.reserve(ctx, m)
	if err != nil || !r.IsLow() {
		return nil, err
	}
	pool, err := s.holdings(ctx)
	if err != nil {
		return nil, err
	}
	// The cache is mirrored, so it gains only what the poorest node can give.
	goal := m.leastFree() + r.wanted() - r.Room
	for _, node := range m.holders() {
		goal = min(goal, m.GetFree()[node]+spareForSnapshots(pool[node]))
	}
	if goal-m.leastFree() < cacheStep/2 {
		return nil, nil
	}
	totals := map[string]int64{}
	for _, node := range m.holders() {
		if more := goal - m.GetFree()[node]; more > 0 {
			totals[node] = pool[node].InGroup + more
		}
	}
	return totals, nil
}

// spareForSnapshots is nothing for a service that has disks of its own on that node.
func spareForSnapshots(h recipe.Holding) int64 {
	if !h.HasSlices {
		return 0
	}
	return max(0, h.Spare-h.PoolSize/100*poolKeeps)
}

// NextRefill returns the request by which a service's snapshots get room; nil: they need none, or can't get any.
func NextRefill(ctx context.Context, cluster, vold operation.Daemon, main *v1.Group) (*v1.ChangeServiceRequest, error) {
	s := &service{name: main.GetName(), main: main, cluster: cluster, vold: vold}
	totals, err := s.refill(ctx)
	if len(totals) == 0 {
		return nil, err
	}
	return &v1.ChangeServiceRequest{Name: s.name}, nil
}

// isRefill: the request names no change. A document never asks for this, so a second apply still changes nothing.
func isRefill(q *v1.ChangeServiceRequest) bool {
	return proto.Equal(q, &v1.ChangeServiceRequest{Name: q.GetName()})
}

// planRefill never pauses or starts the service.
func (r *run) planRefill(ctx context.Context) (_ *operation.Plan, err error) {
	c := &change{run: r}
	if !r.Resumed() && recipe.OnMirror(r.storage()) && (r.isOnline() || r.standsBy()) {
		if c.Slices, err = r.refill(ctx); err != nil {
			return nil, err
		}
	}
	if err := c.recall(ctx); err != nil {
		return nil, err
	}
	if len(c.Slices) == 0 {
		return r.concludedChange()
	}
	r.plan.Title = "make room for the snapshots of the service " + r.name
	c.addSlices()
	return r.concluded("the snapshots of %s have more room", r.name)
}
