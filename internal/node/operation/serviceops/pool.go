package serviceops

// What a change takes from the pool, and gives back.

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// holdings are what each node's pool has for the service.
type holdings map[string]recipe.Holding

func (h holdings) isPooled() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(h)), func(one recipe.Holding) bool { return one.HasSlices })
}

// lookAtPool only if the request may need it.
func (c *change) lookAtPool(ctx context.Context, q *v1.ChangeServiceRequest) (holdings, error) {
	movesSpace := q.GetSize() != "" || q.GetCopies() > 0 ||
		len(q.GetAddNodes())+len(c.RenewCopies)+len(q.GetRemoveNodes()) > 0
	if !movesSpace || !recipe.OnMirror(c.storage()) {
		return nil, nil
	}
	return c.holdings(ctx)
}

func (s *service) holdings(ctx context.Context) (holdings, error) {
	list, err := operation.Ask[v1.ListPoolResponse](ctx, s.cluster, &v1.ListPoolRequest{})
	return recipe.Holdings(s.name, list.GetNodes()), err
}

// planSlices covers what a node lacks for data of a size. As far as the pool allows, it adds the room for snapshots.
func (c *change) planSlices(node string, h recipe.Holding, size, needed, lack int64) {
	wish := min(recipe.RoomFor(size)-h.InGroup, recipe.RoomFor(needed))
	if more := min(max(wish, lack), h.Spare); more > 0 {
		c.Slices[node] = h.InGroup + more
	}
}

// planReturn finds the nodes whose slices will hold no copy, also from a change that was not finished.
func (c *change) planReturn(m mirror, pool holdings, q *v1.ChangeServiceRequest) {
	for _, node := range without(slices.Sorted(maps.Keys(pool)), c.holdersAfter(m)...) {
		isGivenUp := slices.Contains(q.GetRemoveNodes(), node) || q.GetCopies() > 0
		if isGivenUp && pool[node].HasSlices {
			c.FreeSlices = append(c.FreeSlices, node)
		}
	}
	for _, node := range c.RemoveCopies {
		if pool.isPooled() && !pool[node].HasPool {
			c.plan.Note("The pool of %s is not known now. If that node returns, repeat this to free its space.", node)
		}
	}
}

func (c *change) addSlices() {
	for _, node := range slices.Sorted(maps.Keys(c.Slices)) {
		c.step("slices "+node, "take space from the pool of "+node, c.withDisks(func(ctx context.Context) error {
			return c.persistIfResumed(ctx, func() error { return c.takeSlices(ctx, node, c.Slices[node]) })
		}))
	}
}

// takeSlices asks for a total, so another attempt takes nothing more.
func (s *service) takeSlices(ctx context.Context, node string, total int64) error {
	work := &v1.WorkRequest{Service: s.name, Step: &v1.WorkRequest_TakeSlices{TakeSlices: total}}
	taken, err := operation.Ask[v1.WorkResponse](ctx, s.cluster, &v1.WorkOnNodeRequest{Node: node, Work: work})
	if err != nil || len(taken.GetValues()) == 0 {
		return err
	}
	q := &v1.AddDiskRequest{Group: s.name}
	for _, path := range slices.Sorted(maps.Keys(taken.GetValues())) {
		q.Disks = append(q.Disks, node+":"+path)
	}
	return operation.Tell(ctx, s.vold, q)
}

func (c *change) addReturn() {
	if len(c.FreeSlices) == 0 {
		return
	}
	title := "give the space on " + human.List(c.FreeSlices) + " back to the pool"
	c.step("free slices", title, c.withDisks(func(ctx context.Context) error {
		return c.persistIfResumed(ctx, func() error { return c.freeSlices(ctx) })
	}))
}

func (c *change) freeSlices(ctx context.Context) error {
	if err := c.removeDisks(ctx, c.FreeSlices); err != nil { // vold refuses one that a volume uses
		return err
	}
	l, err := c.layout(ctx)
	if err != nil {
		return err
	}
	for _, node := range c.FreeSlices {
		if len(l.disksOf(node)) > 0 {
			return fmt.Errorf("%s still has a disk on %s", c.name, node)
		}
		work := &v1.WorkRequest{Service: c.name, Step: &v1.WorkRequest_FreeSlices{FreeSlices: l.GetGroup().GetId()}}
		if err := operation.Tell(ctx, c.Cluster, &v1.WorkOnNodeRequest{Node: node, Work: work}); err != nil {
			return err
		}
	}
	return nil
}
