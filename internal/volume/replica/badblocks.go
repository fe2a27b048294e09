package replica

import (
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/messaging"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// EachLost tells the blocks of the volume that lack a write, whatever they read as below the replica.
func (v *Volume) EachLost(f func(offset int64)) {
	if r := v.owner; r != nil && r.open {
		for _, c := range r.mender.Bad.Lost() {
			if c.Volume == v.number() {
				f(c.Offset)
			}
		}
	}
}

// ComparisonLabel begins the label of snapshots that are only compared between members.
const ComparisonLabel = messaging.ComparisonLabel

// wouldMislead reports whether people would find older data in these snapshots, where a block is lost.
func (r *replica) wouldMislead(label string) bool {
	forPeople := label == "" || r.needs.Posted().GetPurpose() == replicapb.Purpose_PURPOSE_MESSAGE
	return forPeople && !strings.HasPrefix(label, ComparisonLabel) && len(r.mender.Bad.Lost()) > 0
}
