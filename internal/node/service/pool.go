package service

// The pool as a whole: its list, and its disks.

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// poolPatience is how long a node may take to read its disks.
const poolPatience = 15 * time.Second

// ListPool asks nodes at once. One that can't answer has a problem.
func ListPool(ctx context.Context, cluster Cluster, nodes []*v1.Node, q *v1.ListPoolRequest) []*v1.NodePool {
	ctx, cancel := context.WithTimeout(ctx, poolPatience)
	defer cancel()
	all := make([]*v1.NodePool, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() {
			switch found, err := Survey(ctx, cluster, n.GetName(), &v1.SurveyRequest{Pool: q}); {
			case err != nil:
				all[i] = &v1.NodePool{Problem: err.Error()}
			case found.GetPool() == nil:
				all[i] = &v1.NodePool{Problem: "it runs an older release without a pool: upgrade it"}
			default:
				all[i] = found.GetPool()
			}
			all[i].Node = n.GetName()
		})
	}
	asking.Wait()
	return all
}

// A PoolChange adds disks to the pool, or removes them.
type PoolChange struct {
	// Disks are NODE:PATH. Those in Erase may have data.
	Disks, Erase []string
	Remove       bool
}

// Check reports all that is wrong together, and changes nothing.
func (c PoolChange) Check(ctx context.Context, cluster Cluster) error {
	cfg, err := cluster.Configuration(ctx)
	if err != nil {
		return err
	}
	var o recipe.Order
	o.AddDisks(&v1.CreateServiceRequest{Disks: c.Disks}, cfg.GetNodes())
	for _, disk := range c.Erase {
		if !slices.Contains(c.Disks, disk) {
			o.Refuse("--erase %q names none of the disks", disk)
		}
	}
	if len(o.Problems) > 0 {
		return failure.Usage("%s", strings.Join(o.Problems, "; "))
	}
	p := newPlan(cluster, "", "")
	for _, d := range o.Disks {
		if !cluster.Running(ctx, d.Node) {
			p.fail(d.Node, "it is not in the cluster now: start it")
		} else if err := c.work(ctx, cluster, d.String(), true); err != nil {
			p.fail("", "%v", err)
		}
	}
	_, err = apiview.JudgeChecks(p.run)
	return err
}

// Do a change that has passed its check.
func (c PoolChange) Do(ctx context.Context, cluster Cluster) error {
	for _, disk := range c.Disks {
		if err := c.work(ctx, cluster, disk, false); err != nil {
			return err
		}
	}
	return nil
}

func (c PoolChange) work(ctx context.Context, cluster Cluster, disk string, dryRun bool) error {
	node, path, _ := strings.Cut(disk, ":")
	step := &v1.WorkRequest_PoolChange{Path: path, Remove: c.Remove, DryRun: dryRun}
	step.Erase = slices.Contains(c.Erase, disk)
	// With a valid name, an older release gets as far as to ask for its upgrade.
	q := &v1.WorkRequest{Service: "pool", Step: &v1.WorkRequest_PoolChange_{PoolChange: step}}
	_, err := Work(ctx, cluster, node, q)
	return err
}
