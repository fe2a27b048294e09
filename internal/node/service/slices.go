package service

// The steps that take a service's slices from the pool, and give them back.

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

func (c *creation) checkPool() {
	if c.placement == nil {
		return
	}
	if c.placement.copies < leastCopies {
		c.fail("", "a service needs two copies to survive the loss of one")
	}
	c.placement.check(c.Plan, recipe.RoomFor(c.Size))
}

// addSlices adds a step for each holder. Only that finds out the paths, and tells them to taken.
func (c *creation) addSlices(total int64, taken func(disk string)) {
	for _, node := range c.placement.holders {
		title := fmt.Sprintf("take %s from the pool of %s", human.Size(total), node)
		c.add(title, func(ctx context.Context, report func(*v1.WorkResponse)) error {
			paths := recipe.Values{}
			q := &v1.WorkRequest{Step: &v1.WorkRequest_TakeSlices{TakeSlices: total}}
			err := c.on(node, q, paths)(ctx, report)
			for _, path := range slices.Sorted(maps.Keys(paths)) {
				taken(node + ":" + path)
			}
			return err
		})
	}
}

// TakeFromPool prepares slices for a disk group that the caller makes or extends.
func TakeFromPool(ctx context.Context, cluster Cluster, q *v1.TakeFromPoolRequest) (*v1.TakeFromPoolResponse, error) {
	name := q.GetService()
	if !recipe.ValidName(name) || q.GetSize() <= 0 || q.GetExtra() < 0 || max(q.Size, q.Extra) > recipe.LargestSize {
		return nil, failure.Usage("name a service, and the size of its data")
	}
	cfg, err := cluster.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	p, total := lookAtPool(ctx, cluster, cfg, name), recipe.RoomFor(q.GetSize())+q.GetExtra()
	p.choose(q.GetNodes(), q.GetCopies(), total)
	c := &creation{site: site{Plan: newPlan(cluster, "", name), name: name}, cfg: cfg, placement: p,
		Order: &recipe.Order{Name: name, Nodes: p.holders, Storage: recipe.Volume}}
	p.check(c.Plan, total)
	answer := &v1.TakeFromPoolResponse{Nodes: p.holders}
	if _, err := apiview.JudgeChecks(c.run); err != nil || q.GetDryRun() {
		return answer, err
	}
	c.cvm = c.volumeDaemons(cfg)
	c.addVolumeDaemons()
	c.addSlices(total, func(disk string) { answer.Disks = append(answer.Disks, disk) })
	return answer, inTurn(c.steps...)(ctx, func(*v1.WorkResponse) {})
}

// findSlices asks all nodes of the cluster: one may have been down when it was taken from the service.
func (d *deletion) findSlices(ctx context.Context, cfg *v1.Configuration) {
	holdings := lookAtPool(ctx, d.cluster, cfg, d.name).holdings
	d.holders = slices.DeleteFunc(named.Names(cfg.GetNodes()), func(n string) bool { return !holdings[n].HasSlices })
}

// addReturn frees the slices. id is that of the destroyed disk group, if there was one.
func (d *deletion) addReturn(id string) {
	if len(d.holders) > 0 {
		d.add("give its space back to the pool",
			d.onEach(d.holders, &v1.WorkRequest{Step: &v1.WorkRequest_FreeSlices{FreeSlices: id}}, nil))
	}
}
