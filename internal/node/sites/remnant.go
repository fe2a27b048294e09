package sites

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// A new holder lets the group stop at the sites that it hears. But a mount on a data path that hangs never stops.
// Guard has killed the group at its deadline, and the replicas have a new term. That is all on which a takeover from a
// site that is cut off relies, so nobody waits for such a remnant.

// stopPatience is how long a group gets to stop in order, before other sites hear that it is a remnant.
const stopPatience = 10 * time.Second

func isRemnant(s *statepb.State, group string, here planner.Global) bool {
	return here.Expired && state.PermitOf(s, s.GetGroups()[group]).Gone
}

func (k *keeper) watchRemnant() {
	if !isRemnant(k.c.s, k.group, k.c.globals[k.group]) {
		k.noRemnantAt = k.c.now
	}
}

func (c *Connector) hasHadTimeToStop(group string) bool {
	k := c.tickets[group]
	return k != nil && c.now >= k.noRemnantAt+stopPatience
}
