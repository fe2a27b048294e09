package witness

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
)

// FirstBootID is above all raft ids. A node that has just started looks under an id from here on, so a point lists it
// apart from a copy with the same raft id.
const FirstBootID = terms.FirstBootID

// Seen is what a look would show, for those who may see it without being a node.
func (p *Point) Seen(now time.Duration, kept *witnesspb.Kept) []*witnesspb.Seen {
	return p.look(now, kept, nil).GetSeen()
}
