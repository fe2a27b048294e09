package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// guestDrill is how long a move waits for its check. Without a result it goes ahead.
const guestDrill = 15 * time.Second

// checkGuests refuses a move to a node that could not start the group's guests of these types. What a guest gets from
// other resources is not there yet, so such a guest is not checked. Without a node, the planner chooses.
func (s *groupServer) checkGuests(ctx context.Context, group, node string, types ...string) error {
	l, err := s.look(ctx)
	if err != nil {
		return err
	}
	g := proto.CloneOf(l.GetGroups()[group])
	if g == nil {
		return nil
	}
	g.Resources = slices.DeleteFunc(g.Resources, func(r *v1.Resource) bool {
		return !slices.Contains(types, r.Type) || len(r.Requires)+len(r.RequiresAtLeast) > 0
	})
	if len(g.Resources) == 0 {
		return nil
	}
	// Where the planner would refuse, it says why.
	nodes := planner.Forecast(l.State, s.env(l), g.Name).GetNodes()
	i := slices.IndexFunc(nodes, func(n *v1.RankedNode) bool {
		return n.Rejected == "" && (node == "" || n.Node == node)
	})
	if i < 0 {
		return nil
	}
	d := &drill{server: s.server, look: l, g: g, node: nodes[i].Node}
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, auditKey{}, nil), guestDrill)
	defer cancel()
	_ = d.resources(ctx, guestDrill) // what keeps a drill from running keeps the move from running too
	var lacks []string
	for _, c := range d.checks {
		if c.Result == v1.DrillResult_DRILL_RESULT_FAILED {
			reason, _, _ := strings.Cut(c.Message, "\n") // what has passed follows
			lacks = append(lacks, reason)
		}
	}
	if len(lacks) == 0 {
		return nil
	}
	return fail(CodeConflict, "repair that, or name another node with --to",
		"%s stays where it is, since it could not start on %s: %s", g.Name, d.node, strings.Join(lacks, "; "))
}
