package sim

import (
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// A database with a copy on each node of g1, and its Leader in g2. The leader acknowledges a write once one follower
// has it, whichever: so followers lag, and only the ballot keeps N12.

const copyResource, leaderResource = "g1-a", "g2-a"

// dataCopy is what a node has of the database. It outlives the machine.
type dataCopy struct {
	generation uint64
	writes     []uint64
}

// database is what its clients know.
type database struct {
	copies       map[string]*dataCopy
	last         uint64
	acknowledged []uint64
}

// withLeader makes the first two groups those of the database.
func withLeader(o Options, cfg *v1.Configuration) {
	if !o.Leaders {
		return
	}
	cfg.Types = append(cfg.Types,
		&v1.ResourceType{Name: "SimCopy", Operations: v1.Operations_OPERATIONS_ON_OFF, Promotable: true,
			Attributes: simAttributes},
		&v1.ResourceType{Name: state.LeaderType, Operations: v1.Operations_OPERATIONS_ON_OFF,
			Attributes: []*v1.Attribute{{Name: "Resource"}, {Name: "BidTimeout"}}})
	copies, leader := cfg.Groups[0], cfg.Groups[1]
	copies.Parallel, copies.AutoStartList, copies.Resources[0].Type = true, copies.SystemList, "SimCopy"
	leader.SystemList, leader.AutoStartList = copies.SystemList, copies.SystemList
	leader.DependsOn = []*v1.GroupDependency{{Group: copies.GetName()}}
	leader.Resources[0].Type = state.LeaderType
	leader.Resources[0].Attributes = map[string]string{"Resource": copyResource, "BidTimeout": "3s"}
}

func (n *node) dataCopy() *dataCopy {
	d := &n.c.database
	if d.copies == nil {
		d.copies = map[string]*dataCopy{}
	}
	if d.copies[n.name] == nil {
		d.copies[n.name] = &dataCopy{generation: 1}
	}
	return d.copies[n.name]
}

func (h *host) runs(resource string) bool {
	return h.n.up && h.procs[resource] != nil && h.procs[resource].alive
}

// mayRun is false for a promotion where no copy runs.
func (h *host) mayRun(s *service) bool {
	return !h.n.c.o.Leaders || s.resource != leaderResource || h.runs(copyResource)
}

// roleChanged follows the start or end of a service.
func (h *host) roleChanged(s *service) {
	switch c := h.n.c; {
	case !c.o.Leaders:
	case s.resource == copyResource && !s.alive && h.runs(leaderResource):
		h.set(h.procs[leaderResource], false, "its copy has stopped")
	case s.resource == leaderResource && s.alive:
		own := h.n.dataCopy()
		own.generation++
		c.count("promoted")
		for _, w := range c.database.acknowledged {
			if _, has := slices.BinarySearch(own.writes, w); !has {
				c.fail("N12", "%s is promoted without write %d, which was acknowledged", h.n.name, w)
				return
			}
		}
		h.write(own.generation)
	}
}

// write is the work of a leader for as long as it leads in that generation. One that has outlived its lease writes
// nothing: no ballot can help against that, only a takeover by power.
func (h *host) write(generation uint64) {
	c, own := h.n.c, h.n.dataCopy()
	h.n.machine.post(c.between(20*time.Millisecond, 400*time.Millisecond), func() {
		if !h.runs(leaderResource) || own.generation != generation {
			return
		}
		defer h.write(generation)
		if h.n.excused() > c.now {
			return
		}
		c.database.last++
		own.writes = append(own.writes, c.database.last)
		to := c.nodes[c.luck.IntN(len(c.nodes))]
		if theirs := to.dataCopy(); to.host.runs(copyResource) && !to.host.runs(leaderResource) &&
			theirs.generation <= generation {
			theirs.generation, theirs.writes = generation, slices.Clone(own.writes)
			c.database.acknowledged = append(c.database.acknowledged, c.database.last)
			c.count("write.acknowledged")
		}
	})
}

// bid of a monitor of the Leader; nil for all others.
func (c *call) bid() *v1.Bid {
	switch {
	case c.Led == nil:
		return nil
	case !c.h.runs(copyResource):
		return &v1.Bid{Refusal: "it does not run"}
	}
	own := c.h.n.dataCopy()
	return &v1.Bid{Generation: own.generation, Position: uint64(len(own.writes))}
}

// takesTurns is A12. Open and close do nothing with the service.
func (h *host) takesTurns(x agent.Call) {
	partner := map[string]string{copyResource: leaderResource, leaderResource: copyResource}[x.Resource]
	acts := func(c agent.Call) bool { return c.Entry != agent.Open && c.Entry != agent.Close }
	for _, other := range h.calls {
		if h.n.c.o.Leaders && other.Resource == partner && acts(x) && acts(other.Call) {
			h.n.c.fail("N12", "%s of %s begins during a call of %s", x.Entry, x.Resource, partner)
		}
	}
}
