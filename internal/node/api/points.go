package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// PointBackend is what a node does about coordination points.
type PointBackend interface {
	// PreparePoint makes a place for this cluster: it registers at the arbiter,
	// with register as the lowest register number that will be used there, or
	// claims a slot on the lock disk. It can be repeated, and undoing it is not needed.
	PreparePoint(ctx context.Context, spec *v1.PointSpec, register uint64) (*v1.CoordinationPoint, error)
	// TryPoint has a node open a point and look at it; an empty name: this one.
	// An error: the node could not be asked, or has not answered.
	TryPoint(ctx context.Context, node string, q *v1.TryPointRequest) (*v1.TryPointResponse, error)
}

// survives says which failures the cluster survives. What one member can't do is told of it alone, if others can.
func (l *look) survives() []string {
	if unable := strings.Join(l.facts().UnableVoters(), "; "); unable != "" {
		if spare := l.facts().SpareVotes(); spare > 0 {
			return []string{fmt.Sprintf("Only %s more at present: %s.", nodes(spare), unable)}
		}
		return []string{"No failure of another node at present: " + unable + "."}
	}
	live := l.facts().LiveMembers()
	var best, able, unable []string
	for _, m := range live {
		usable := l.facts().Usable(m)
		if len(usable) > len(best) {
			best = usable
		}
		if len(usable) >= state.Majority(len(l.GetWitness().GetPoints())) {
			able = append(able, m)
		} else {
			unable = append(unable, m)
		}
	}
	lines := Survives(l.State, best, live)
	if len(l.GetWitness().GetPoints()) > 0 && len(able) > 0 && len(unable) > 0 {
		lines = slices.Insert(lines, 1, fmt.Sprintf("But %s can't use the coordination points: %s the groups if only %s left, or on %s side of an even split.",
			human.List(unable), plural(unable, "it stops", "they stop"), plural(unable, "it is", "they are"),
			plural(unable, "its", "their")))
	}
	return lines
}
