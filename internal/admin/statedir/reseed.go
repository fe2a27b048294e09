package statedir

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/points"
)

// Reseed lets a node go on alone, in a new lineage. With despite, the coordination points can't prevent that.
func Reseed(ctx context.Context, a admin.Session, stateDir string, despite bool) error {
	id, s, err := identity.LastKnown(stateDir)
	if err != nil {
		return &failure.Error{Code: errcode.Conflict, Message: err.Error()}
	}
	if err := othersAreGone(ctx, a, id, s, true, despite); err != nil {
		return err
	}
	r, err := identity.Reseed(stateDir, time.Now())
	if err != nil {
		return &failure.Error{Code: errcode.Conflict, Message: err.Error()}
	}
	fmt.Fprintf(a.Out, "cluster %s goes on with %s alone, as lineage %s, from entry %d (%d were known to be "+
		"committed)\n", r.Cluster, r.Node, r.Lineage, r.Index, r.Committed)
	if len(r.Others) > 0 {
		fmt.Fprintf(a.Out, "refused until they rejoin with a token: %s\n", strings.Join(r.Others, ", "))
	}
	fmt.Fprintln(a.Out, "start it with: systemctl start holdfast")
	fmt.Fprintln(a.Out, "then start the groups without the other nodes: holdfast cluster seed")
	if len(s.DiskGroups) > 0 {
		fmt.Fprintln(a.Out, "shared disk groups wait for you, since this node's mirrors may be stale: "+
			"holdfast dg import NAME --clear-lock says which disks are missing")
	}
	return nil
}

// othersAreGone asks the coordination points that a state names whether the other side of a split that was there
// before lives (docs/tasks/backup.md). What they hold against the node itself counts if the state is its newest, not if
// it is a backup's.
func othersAreGone(
	ctx context.Context, a admin.Session, id *identity.Identity, s *statepb.State, newest, despite bool,
) error {
	if w := s.GetWitness(); len(w.GetPoints())+len(w.GetWanted().GetPoints()) == 0 {
		return nil
	}
	fmt.Fprintln(a.Err, "asking the coordination points which other nodes they have seen …")
	told := points.OthersAlive(ctx, id, s)
	if !newest {
		told.Suspecting = nil
	}
	for _, u := range told.Unasked {
		fmt.Fprintf(a.Err, "coordination point %s gives no answer: %v\n", u.Point, u.Err)
	}
	for _, sign := range told.Signs {
		fmt.Fprintf(a.Err, "coordination point %s has seen %s %s ago\n", sign.Point, sign.Node,
			sign.Age.Round(time.Second))
	}
	for _, point := range told.Suspecting {
		fmt.Fprintf(a.Err, "coordination point %s has sided against %s, so this node's state and mirrors may be old\n",
			point, id.Node)
	}
	if despite {
		return nil
	}
	return judgeOthers(id.Node, told)
}

// judgeOthers by what points have told. A majority has to speak: the other side of a split lives by the points that
// this node does not reach.
func judgeOthers(node string, told points.Answers) error {
	conflict := func(next, format string, args ...any) error {
		return &failure.Error{Code: errcode.Conflict, Message: fmt.Sprintf(format, args...), Next: next}
	}
	switch {
	case len(told.Signs) > 0:
		return conflict("switch it off, wait a minute and retry; if you are sure that it is off: --despite-points",
			"%s is alive: both sides would run the same groups", told.Signs[0].Node)
	case len(told.Suspecting) > 0:
		return conflict("use a node of the side that continued, which has newer state; "+
			"if none is left: --despite-points",
			"coordination point %s has sided against %s: the others went on without it, and what they have committed "+
				"since is not known here", told.Suspecting[0], node)
	}
	for _, set := range told.Sets {
		if set.Points > 0 && set.Told <= set.Points/2 {
			return conflict("make more points reachable, or wait as they say; "+
				"if you have checked the nodes: --despite-points",
				"%d of %d coordination points say that the other nodes are gone: that is no majority, so the other "+
					"side may still run", set.Told, set.Points)
		}
	}
	return nil
}
