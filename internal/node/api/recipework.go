package api

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/node/service"
)

// RecipeBackend is a Backend whose machine takes part in recipes.
type RecipeBackend interface {
	Survey(context.Context, *v1.SurveyRequest) *v1.SurveyResponse
	Work(context.Context, *v1.WorkRequest, func(*v1.WorkResponse)) error
	// RecipeClient reaches the API of a node, also of this one, as this node.
	RecipeClient(ctx context.Context, node string) (client *http.Client, url string, err error)
}

// recipeWorkServer answers the node that carries out a recipe.
type recipeWorkServer struct{ *server }

func (s *server) recipeBackend() (RecipeBackend, error) {
	if b, ok := s.b.(RecipeBackend); ok {
		return b, nil
	}
	return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this node carries out no recipes"))
}

// forNode refuses users: these calls leave no event, and ask no question.
func (s *recipeWorkServer) forNode(ctx context.Context) (RecipeBackend, error) {
	if caller := callerOf(ctx); !caller.Trusted || caller.Session {
		return nil, fail(CodeRole, "use holdfast service create", "only nodes may call this")
	}
	return s.recipeBackend()
}

func (s *recipeWorkServer) Survey(ctx context.Context, req *connect.Request[v1.SurveyRequest]) (
	*connect.Response[v1.SurveyResponse], error,
) {
	b, err := s.forNode(ctx)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(b.Survey(ctx, req.Msg)), nil
}

func (s *recipeWorkServer) Work(
	ctx context.Context, req *connect.Request[v1.WorkRequest], out *connect.ServerStream[v1.WorkResponse],
) error {
	b, err := s.forNode(ctx)
	if err != nil {
		return err
	}
	if err := s.requireLease(ctx); err != nil {
		return err
	}
	// A caller that is gone cancels ctx.
	if err := b.Work(ctx, req.Msg, func(r *v1.WorkResponse) { _ = out.Send(r) }); err != nil {
		return fail(CodeFailed, "", "%s", strings.ToValidUTF8(inOneLine(err), "?"))
	}
	return nil
}

// planCluster is the cluster as a plan sees it. Its changes are those of the caller whose context it gets.
type planCluster struct{ *groupServer }

func (s *server) forPlans() service.Cluster { return planCluster{&groupServer{s}} }

func (c planCluster) Configuration(ctx context.Context) (*v1.Configuration, error) {
	l, err := c.look(ctx)
	if err != nil {
		return nil, err
	}
	return state.Configuration(l.State), nil
}

func (c planCluster) Running(ctx context.Context, node string) bool {
	l, err := c.look(ctx)
	return err == nil && l.anyMember([]string{node})
}

func (c planCluster) Operation(ctx context.Context, id uint64) (*v1.Operation, error) {
	l, err := c.look(ctx)
	if err != nil {
		return nil, err
	}
	if !l.local.Lease.Held { // it would wait for ever
		return nil, noQuorum(l.local)
	}
	return l.operation(id)
}

func (c planCluster) Change(ctx context.Context, dryRun bool, edit func(*v1.Configuration) error) (
	[]*v1.Fault, error,
) {
	far := commit
	if dryRun {
		far = tryOut
	}
	resp, err := c.change(ctx, 0, far, func(l *look) (*v1.Configuration, []config.Fault) {
		before := state.Configuration(l.State)
		after := proto.CloneOf(before)
		if err := edit(after); err != nil {
			return before, []config.Fault{{Problem: err.Error()}}
		}
		return after, nil
	})
	if refusal, ok := errors.AsType[*connect.Error](err); ok {
		for _, d := range refusal.Details() {
			value, _ := d.Value() // then the error says it
			if detail, _ := value.(*v1.ErrorDetail); len(detail.GetFaults()) > 0 {
				return detail.GetFaults(), nil
			}
		}
	}
	return resp.GetNotes(), err
}

func (c planCluster) Node(ctx context.Context, name string) (apiclient.RecipeWorkService, error) {
	b, err := c.recipeBackend()
	if err != nil {
		return nil, err
	}
	client, url, err := b.RecipeClient(ctx, name)
	if err != nil {
		return nil, err
	}
	return apiclient.NewRecipeWorkService(client, url), nil
}
