package api

import (
	"context"
	"slices"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

func (s *resourceServer) Action(ctx context.Context, req *connect.Request[v1.ResourceActionRequest]) (*connect.Response[v1.ResourceActionResponse], error) {
	m := req.Msg
	g, r, l, err := s.one(ctx, m.GetGroup(), m.GetResource(), m.GetNode())
	if err != nil {
		return nil, err
	}
	if l.gainsAction(r, m.GetAction()) {
		err = s.renewTypes(ctx, l)
	} else {
		err = l.knowsAction(r, m.GetAction())
	}
	if err != nil {
		return nil, err
	}
	node := m.GetNode()
	if node == "" {
		switch on := l.groupInfo(g).GetActiveOn(); len(on) {
		case 1:
			node = on[0]
		case 0:
			return nil, fail(CodeBadRequest, "name a node with --node",
				"group %s runs nowhere, so action %s of %s needs a node", g.GetName(), m.GetAction(), r.GetName())
		default:
			return nil, fail(CodeBadRequest, "name a node with --node",
				"group %s runs on %s, so action %s of %s needs a node",
				g.GetName(), strings.Join(on, ", "), m.GetAction(), r.GetName())
		}
	}
	op, err := s.operate(ctx, &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION, Group: g.GetName(), Resource: r.GetName(), Node: node,
		Action: m.GetAction(), Arguments: m.GetArguments()})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.ResourceActionResponse{Operation: op}), nil
}

// gainsAction: an upgrade has given a bundled type this action. The state keeps the type as it was until the next
// change of the configuration.
func (l *look) gainsAction(r *v1.Resource, action string) bool {
	stored := l.GetTypes()[r.GetType()]
	if !stored.GetBundled() || slices.Contains(stored.GetSupportedActions(), action) {
		return false
	}
	return slices.ContainsFunc(catalog.Types(), func(t *v1.ResourceType) bool {
		return t.GetName() == r.GetType() && slices.Contains(t.GetSupportedActions(), action)
	})
}

// renewTypes commits the configuration as it is, with the bundled types of this program.
func (s *server) renewTypes(ctx context.Context, l *look) error {
	if len(l.facts().Versions()) > 1 {
		return fail(CodeConflict, "upgrade all nodes; holdfast cluster security shows their versions",
			"the action is new, and the members run different versions")
	}
	cfg := config.Complete(state.Configuration(l.State), catalog.Types())
	return s.submit(ctx, &statepb.Command{Change: &statepb.Command_Configure{
		Configure: &statepb.Configure{BaseRevision: l.GetConfigRevision(), Configuration: cfg}}})
}

// knowsAction: only what a type says that it supports is run.
func (l *look) knowsAction(r *v1.Resource, action string) error {
	known := l.GetTypes()[r.GetType()].GetSupportedActions()
	switch {
	case action == "":
		return fail(CodeBadRequest, "holdfast type show "+r.GetType()+" lists its actions", "name an action")
	case slices.Contains(known, action):
		return nil
	case len(known) == 0:
		return fail(CodeConflict, "a type of scripts names its actions in supportedActions",
			"resource %s is of type %s, which has no actions", r.GetName(), r.GetType())
	}
	return fail(CodeNotFound, protoyaml.DidYouMean(action, known, "actions"),
		"resource %s is of type %s, which has no action %q", r.GetName(), r.GetType(), echoed(action))
}
