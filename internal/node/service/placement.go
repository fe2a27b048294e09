package service

// Which nodes' pools a service takes its space from.

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// leastCopies survive the loss of a node.
const leastCopies = 2

// A placement is the pool as one service sees it.
type placement struct {
	pools    []*v1.NodePool
	holdings map[string]recipe.Holding
	zones    state.Zones
	// holders get a copy. They are fewer than copies if too few nodes have a pool.
	holders []string
	copies  int
}

func lookAtPool(ctx context.Context, cluster Cluster, cfg *v1.Configuration, service string) *placement {
	pools := ListPool(ctx, cluster, cfg.GetNodes(), &v1.ListPoolRequest{})
	return &placement{pools: pools, holdings: recipe.Holdings(service, pools), zones: state.ZonesOf(cfg.GetNodes())}
}

// choose prefers the nodes of an earlier run, then those that add a zone and have room for a total, and then those with
// most room. Without nodes, all may be chosen.
func (p *placement) choose(nodes []string, copies uint32, total int64) {
	var earlier, others []string
	for _, pool := range p.pools {
		switch node := pool.GetNode(); {
		case len(nodes) > 0 && !slices.Contains(nodes, node):
		case p.holdings[node].HasSlices:
			earlier = append(earlier, node)
		case p.holdings[node].HasPool:
			others = append(others, node)
		}
	}
	slices.SortStableFunc(others, func(a, b string) int {
		return cmp.Compare(p.holdings[b].Spare, p.holdings[a].Spare)
	})
	roomy := slices.DeleteFunc(slices.Clone(others), func(node string) bool { return p.holdings[node].Spare < total })
	all, usual := append(p.zones.Spread(earlier, roomy), others[len(roomy):]...), len(earlier)
	if len(nodes) > 0 {
		usual = len(all)
	}
	p.copies = cmp.Or(int(copies), max(usual, leastCopies))
	p.holders = slices.Sorted(slices.Values(all[:min(len(all), p.copies)]))
}

// check that each holder has room for a total.
func (p *placement) check(plan *Plan, total int64) {
	before := len(plan.Failures())
	for _, pool := range p.pools {
		if pool.GetProblem() != "" {
			plan.warn(pool.GetNode(), "its pool is not used, since %s", pool.GetProblem())
		}
	}
	if len(p.holders) < p.copies {
		plan.fail("", "the mirror needs a pool on %d nodes, not on %d: run holdfast pool add NODE:PATH, or name "+
			"disks with --disk", p.copies, len(p.holders))
	}
	for _, node := range p.holders {
		if h := p.holdings[node]; total > h.InGroup+h.Spare {
			plan.fail(node, "its pool has %s free, and the service needs %s with the room for snapshots: run "+
				"holdfast pool add %s:PATH", human.Size(h.Spare), human.Size(total-h.InGroup), node)
		}
	}
	if len(plan.Failures()) == before {
		plan.pass("the pool has room on %s", human.List(p.holders))
	}
}

// withPool completes a request without disks. If the service has a disk group in the pool, that gives the disks.
// Otherwise the placement says where it gets new slices; nil: it gets none.
func withPool(ctx context.Context, cluster Cluster, cfg *v1.Configuration, r *v1.Recipe, q *v1.CreateServiceRequest) (
	*v1.CreateServiceRequest, *placement,
) {
	if !recipe.OnMirror(r.GetStorage()) || len(q.GetDisks()) > 0 || r.GetDisksOptional() && q.GetSize() == "" {
		return q, nil
	}
	q = proto.CloneOf(q)
	if main := groupNamed(cfg, q.GetName()); main != nil {
		if len(q.Nodes) == 0 {
			q.Nodes = main.GetSystemList()
		}
		return q, nil
	}
	p := lookAtPool(ctx, cluster, cfg, q.GetName())
	for _, node := range slices.Concat(q.Nodes, named.Names(cfg.GetNodes())) {
		if disks := p.holdings[node].Disks; len(disks) > 0 && !slices.Contains(q.Disks, disks[0]) {
			q.Disks = append(q.Disks, disks...)
		}
	}
	if len(q.Disks) > 0 || q.GetSize() == "" {
		return q, nil
	}
	size, _ := human.ParseSize(q.GetSize()) // the plan refuses a bad one
	p.choose(q.Nodes, q.GetCopies(), recipe.RoomFor(min(size, recipe.LargestSize)))
	if len(q.Nodes) == 0 {
		q.Nodes = p.nodes(cfg, q.GetFrom())
	}
	return q, p
}

// nodes begin with the holder that is the first of the fewest services, unless data come in from the first.
func (p *placement) nodes(cfg *v1.Configuration, from string) []string {
	nodes := slices.Clone(p.holders)
	if source, _, has := strings.Cut(from, ":"); has && !strings.HasPrefix(from, "/") {
		return append(nodes, source)
	}
	led := map[string]int{}
	for _, g := range cfg.GetGroups() {
		if from == "" && recipe.IsService(g) && len(g.GetSystemList()) > 0 {
			led[g.GetSystemList()[0]]++
		}
	}
	slices.SortStableFunc(nodes, func(a, b string) int { return led[a] - led[b] })
	return nodes
}
