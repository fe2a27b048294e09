package sim

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// databaseJudge knows what the clients of the database were told, and checks N12.
type databaseJudge struct {
	// acknowledged is the log up to the last record that a client was told is stored.
	acknowledged []record
	// reported is the last leader's log up to the last position that it has committed to the cluster's state.
	reported []record
	// demoted names the last leader after an orderly demotion. stoppedInOrder: its copy has stopped by an order since.
	demoted        string
	stoppedInOrder bool
	// generations has the node that began each one.
	generations map[uint64]string
}

func (c *cluster) acknowledge(log []record) {
	c.database.acknowledged = log
	c.count("write.acknowledged")
}

func (h *host) demotedInOrder() { h.n.c.database.demoted = h.n.name }

func (h *host) copyStopped(why string) {
	j := &h.n.c.database
	if j.demoted != h.n.name || j.stoppedInOrder {
		return
	}
	if j.stoppedInOrder = why == "offline"; !j.stoppedInOrder {
		j.demoted = ""
	}
}

// agentMisbehaves: a copy whose agents fail may be unable to tell where its data ends.
func (h *host) agentMisbehaves() {
	if j := &h.n.c.database; j.demoted == h.n.name && !j.stoppedInOrder {
		j.demoted = ""
	}
}

// judgePromotion holds a new leader to the promise of its mode.
func (h *host) judgePromotion(generation uint64) {
	c, own, j := h.n.c, h.n.dataCopy(), &h.n.c.database
	c.count("promoted")
	attribute, mode := replicationOf(c.o)
	if attribute != "" {
		mode = state.Replications[attribute]
	}
	withinLimit := j.reported[:max(0, len(j.reported)-state.LossLimit/recordSize)]
	switch {
	case j.generations[generation] != "":
		c.fail("N12", "%s begins generation %d, as %s did", h.n.name, generation, j.generations[generation])
	case own.has(j.acknowledged):
	case state.Synchronous(mode):
		c.fail("N12", "%s is promoted without record %v, which was acknowledged", h.n.name, last(j.acknowledged))
	case j.stoppedInOrder:
		c.fail("N12", "%s is promoted without record %v after a planned stop", h.n.name, last(j.acknowledged))
	case !own.has(withinLimit):
		c.fail("N12", "%s is promoted without record %v, which is beyond the limit", h.n.name, last(withinLimit))
	default:
		c.count("loss.allowed")
		j.acknowledged = nil
	}
	if j.generations == nil {
		j.generations = map[uint64]string{}
	}
	j.generations[generation] = h.n.name
	j.reported, j.demoted, j.stoppedInOrder = nil, "", false
}

func last(log []record) record { return log[len(log)-1] }

// judgeRecord tests what the cluster's state says of a leader that is at work: status and ballots go by it (P11).
func (c *cluster) judgeRecord(leader string, generation uint64) {
	j, gs := &c.database, c.check.newest.GetGroupStatus()[leaderGroup]
	status := gs.GetNodes()[leader].GetResources()[leaderResource]
	b := status.GetBid()
	if status.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE && b.GetGeneration() == generation {
		j.reported = c.byName[leader].dataCopy().log[:b.GetPosition()/recordSize]
	}
	holders := state.Book(gs, "").GetLead().GetHolders()
	holds := func(node string) bool { return c.byName[node].dataCopy().has(j.acknowledged) }
	if len(holders) > 0 && !slices.ContainsFunc(holders, holds) {
		c.fail("N12", "none of %v has record %v, which was acknowledged", holders, last(j.acknowledged))
	}
}
