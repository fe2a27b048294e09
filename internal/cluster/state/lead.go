package state

import (
	"strconv"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// LeaderType is the bundled type whose resource makes its group a leader group.
const LeaderType = "Leader"

// BidTimeout is how long a ballot waits for a copy by default.
const BidTimeout = 30 * time.Second

// LeaderOf returns the resource of type Leader of a group; nil: it has none.
func LeaderOf(g *v1.Group) *v1.Resource {
	for _, r := range g.GetResources() {
		// A cluster may have a type of its own with that name.
		if r.GetType() == LeaderType && r.GetAttributes()["Resource"] != "" {
			return r
		}
	}
	return nil
}

// Election is what a leader group asks of a ballot.
type Election struct {
	// Leader names the group's resource of type Leader, and Promotes the resource that this promotes.
	Leader, Promotes string
	// MinCandidates is how many copies, the winner included, must be known not to be ahead of the winner.
	MinCandidates int
	Timeout       time.Duration
}

// ElectionOf returns nil unless g is a leader group whose Leader the cluster manages.
func ElectionOf(g *v1.Group) *Election {
	r := LeaderOf(g)
	if r == nil || !Enabled(r) || r.GetMonitorOnly() {
		return nil
	}
	a := r.GetAttributes()
	// What two nodes have stored is on one of any that lack only one node.
	e := &Election{Leader: r.GetName(), Promotes: a["Resource"], MinCandidates: max(1, len(g.GetSystemList())-1),
		Timeout: BidTimeout}
	if n, err := strconv.Atoi(a["MinCandidates"]); err == nil {
		e.MinCandidates = n
	}
	if d, err := time.ParseDuration(a["BidTimeout"]); err == nil {
		e.Timeout = d
	}
	return e
}
