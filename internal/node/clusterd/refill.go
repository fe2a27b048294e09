//go:build linux

package clusterd

import (
	"context"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/node/operation/serviceops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

const (
	refillEvery = 3 * time.Second
	// poolRetry is the pause before a pool without room is asked again: each node reads its disks for that.
	poolRetry = 30 * time.Second
	// refillRetry is the pause after a run that has brought no room. It keeps failures from filling the history.
	refillRetry = 2 * time.Minute
	// lookPatience keeps a service whose disks hang from barring the others.
	lookPatience = 20 * time.Second
)

// A refill is an attempt for snapshots that have so much room. With more, the next may follow at once.
type refill struct {
	service string
	room    int64
}

// refillSnapshots takes room from the pool for the services whose disks this node has. If that fails, the cache's
// warning follows.
func (n *node) refillSnapshots(ctx context.Context) {
	b, waits := &backend{n}, map[refill]time.Time{}
	for retry.Sleep(ctx, refillEvery) == nil {
		var services []*v1.Group
		if b.ask(ctx, func() { services = n.mirroredServices() }) != nil {
			return
		}
		maps.DeleteFunc(waits, func(_ refill, until time.Time) bool { return time.Now().After(until) })
		for _, main := range services {
			if err := b.refill(ctx, main, waits); err != nil {
				n.log.Warn("snapshots can't get room by themselves", "service", main.GetName(), "error", err)
			}
		}
	}
}

// mirroredServices run or stand by here, without an operation. A frozen one counts: maintenance rewrites much.
func (n *node) mirroredServices() (all []*v1.Group) {
	s := n.engine.State()
	isHere := func(group string) bool {
		return s.GetGroupStatus()[group].GetNodes()[n.id.Node].GetWant() == v1.Want_WANT_ONLINE
	}
	for name, g := range s.GetGroups() {
		hasMirror := recipe.IsService(g) && recipe.OnMirror(recipe.StorageOf(g.GetService()))
		if hasMirror && (isHere(name) || isHere(recipe.CarrierOf(name))) && !isLocked(s.Runs, name) {
			all = append(all, proto.CloneOf(g))
		}
	}
	return all
}

// refill one service if it needs that, and note in waits when the same may be tried again.
func (b *backend) refill(ctx context.Context, main *v1.Group, waits map[refill]time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	cluster, vold := b.ownDaemons()
	reserve, _ := serviceops.ReserveOf(ctx, vold, main) // it fails while the service moves, and then is not low
	attempt := refill{main.GetName(), reserve.Room}
	if _, isEarly := waits[attempt]; isEarly || !reserve.IsLow() {
		return nil
	}
	waits[attempt] = time.Now().Add(poolRetry)
	q, err := serviceops.NextRefill(ctx, cluster, vold, main)
	if q == nil {
		return err
	}
	if err := startChange(ctx, cluster, q); err != nil {
		return err
	}
	waits[attempt] = time.Now().Add(refillRetry)
	return nil
}
