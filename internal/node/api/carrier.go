package api

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// hasCarrier says whether a group is a protected service, whose disks are in a group that moves with it.
func hasCarrier(g *v1.Group) bool { return recipe.IsService(g) && recipe.IsSplit(g) }

// withoutCarrier returns a state in which a service does not depend on its carrier.
func withoutCarrier(s *statepb.State, group string) *statepb.State {
	s = proto.CloneOf(s)
	isOnIt := func(d *v1.GroupDependency) bool { return d.GetGroup() == recipe.CarrierOf(group) }
	s.Groups[group].DependsOn = slices.DeleteFunc(s.Groups[group].DependsOn, isOnIt)
	return s
}

// takesCarrierAlong says whether a switch propagates unasked. It does only if that moves nobody else's group.
func (s *server) takesCarrierAlong(ctx context.Context, group string) bool {
	st, _ := s.b.State(ctx) // without one, the order fails anyway
	main := st.GetGroups()[group]
	if !hasCarrier(main) || len(main.GetDependsOn()) > 1 {
		return false
	}
	isOnIt := func(d *v1.GroupDependency) bool { return d.Group == group || d.Group == recipe.CarrierOf(group) }
	for _, g := range st.GetGroups() {
		if g != main && slices.ContainsFunc(g.GetDependsOn(), isOnIt) {
			return false
		}
	}
	return true
}
