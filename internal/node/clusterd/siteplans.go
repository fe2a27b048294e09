//go:build linux

package clusterd

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/siteplan"
)

// The driver of package siteplan. The leader begins each step, and ends it even if it no longer leads by then.

// planPause follows work that has failed, so that a refusal is not repeated at once.
const planPause = 200 * time.Millisecond

// planWork is what this node does about one run.
type planWork struct {
	// begun is the revision that the run has when this node's first change is committed.
	begun  uint64
	cancel context.CancelFunc
}

// plansOn follows the state.
func (n *node) plansOn() {
	s := n.engine.State()
	mayAct := n.ending == "" && n.engine.MayAct()
	for _, run := range s.GetSites().GetPlans() {
		if work, busy := n.sites.plans[run.GetNumber()]; busy {
			if run.GetRevision() > work.begun { // the step has its result, or somebody else has changed it
				work.cancel()
			}
			continue
		}
		if change := siteplan.Next(s, run, n.id.Node, n.engine.Leader() == n.id.Node); change != nil && mayAct {
			n.workOnPlan(proto.CloneOf(run), change, s.GetCluster().GetName())
		}
	}
}

func (n *node) workOnPlan(run *v1.PlanRun, change *statepb.PlanChange, here string) {
	ctx, cancel := context.WithCancel(context.Background())
	n.sites.plans[run.GetNumber()] = planWork{begun: run.GetRevision() + 1, cancel: cancel}
	b := &backend{n}
	runner := siteplan.Runner{
		Sites: b.PlanSites(here), Script: siteplan.Script, Sleep: retry.Sleep, Now: time.Now,
		Record: func(ctx context.Context, c *statepb.PlanChange) error {
			_, err := b.Submit(ctx, siteplan.Command(c))
			return err
		},
	}
	go func() {
		defer cancel()
		if err := runner.Do(ctx, run, change); err != nil && retry.Sleep(ctx, planPause) == nil {
			n.log.Warn("a step of a plan is not recorded", "run", run.GetNumber(), "error", err)
		}
		n.post(func() {
			delete(n.sites.plans, run.GetNumber())
			n.plansOn()
		})
	}()
}

// PlanSites implements api.SiteBackend.
func (b *backend) PlanSites(here string) siteplan.Sites {
	own := b.n.daemon(APISocket)
	return siteplan.API{Client: own.Client, URL: own.URL, Here: here, Header: api.SiteHeader}
}
