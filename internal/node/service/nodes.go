package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// surveyLimit has room for a walk through a large directory.
const surveyLimit = 5 * time.Minute

// survey asks nodes at once. One that can't answer fails a check, and is missing in the result.
func (p *Plan) survey(
	ctx context.Context, nodes []string, request func(node string) *v1.SurveyRequest,
) map[string]*v1.SurveyResponse {
	ctx, cancel := context.WithTimeout(ctx, surveyLimit)
	defer cancel()
	answers, errs := make([]*v1.SurveyResponse, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		q := request(node)
		asking.Go(func() { answers[i], errs[i] = p.surveyOne(ctx, node, q) })
	}
	asking.Wait()
	found := map[string]*v1.SurveyResponse{}
	for i, node := range nodes {
		if errs[i] != nil {
			p.fail(node, "%v", errs[i])
			continue
		}
		found[node] = answers[i]
	}
	return found
}

func (p *Plan) surveyOne(ctx context.Context, node string, q *v1.SurveyRequest) (*v1.SurveyResponse, error) {
	if !p.cluster.Running(ctx, node) {
		return nil, errors.New("it is not in the cluster now: start it")
	}
	client, err := p.cluster.Node(ctx, node)
	if err != nil {
		return nil, err
	}
	switch r, err := client.Survey(ctx, q); {
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		return nil, errors.New("it runs an older release without recipes: upgrade it")
	case err != nil:
		return nil, fmt.Errorf("it can't be asked: %w", plain(err))
	default:
		return r, nil
	}
}

// A site is a service on its nodes.
type site struct {
	*Plan
	name, recipe string
	// values are those of scripts. Steps add to them.
	values recipe.Values
	// hasGroups: the steps are for a service that exists.
	hasGroups bool
}

// ErrNoAnswer marks the failure of a step whose node was lost, or its daemon.
var ErrNoAnswer = errors.New("no answer")

func failureOn(ctx context.Context, node string, err error) error {
	if connect.IsWireError(err) && connect.CodeOf(err) != connect.CodeUnavailable && ctx.Err() == nil {
		return fmt.Errorf("%s: %w", node, plain(err))
	}
	return fmt.Errorf("%s gives %w: %w", node, ErrNoAnswer, cmp.Or(context.Cause(ctx), plain(err)))
}

// on returns the step in which a node does some work. What that finds out goes into results, unless that is nil.
func (s site) on(node string, q *v1.WorkRequest, results recipe.Values) work {
	return func(ctx context.Context, report func(*v1.WorkResponse)) error {
		client, err := s.cluster.Node(ctx, node)
		if err != nil {
			return err
		}
		ctx, stop := s.whileRunning(ctx, node)
		defer stop()
		q.Service, q.Recipe, q.Values, q.Existing = s.name, s.recipe, s.values, s.hasGroups
		stream, err := client.Work(ctx, q)
		if err != nil {
			return failureOn(ctx, node, err)
		}
		defer stream.Close()
		for stream.Receive() {
			report(stream.Msg())
			if results != nil {
				maps.Copy(results, stream.Msg().GetValues())
			}
		}
		if err := stream.Err(); err != nil {
			return failureOn(ctx, node, err)
		}
		return nil
	}
}

// whileRunning ends a context when a node leaves the cluster. TCP would take minutes to find out.
func (p *Plan) whileRunning(ctx context.Context, node string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for retry.Sleep(ctx, restAtMost) == nil {
			if !p.cluster.Running(ctx, node) {
				cancel(errors.New("it has left the cluster"))
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// inTurn joins works into one.
func inTurn(all ...work) work {
	return func(ctx context.Context, report func(*v1.WorkResponse)) error {
		for _, do := range all {
			if err := do(ctx, report); err != nil {
				return err
			}
		}
		return nil
	}
}

// onEach returns the step in which each node does the same work, one after the other.
func (s site) onEach(nodes []string, q *v1.WorkRequest, results recipe.Values) work {
	var all []work
	for _, node := range nodes {
		all = append(all, s.on(node, q, results))
	}
	return inTurn(all...)
}

func scriptWork(script string) *v1.WorkRequest {
	return &v1.WorkRequest{Step: &v1.WorkRequest_Script{Script: script}}
}

// scriptCommand runs a script by hand, with the values that it uses. It reads secrets from where they are kept.
func scriptCommand(nodes []string, script string, values recipe.Values, secrets []string) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if recipe.Uses(script, name) {
			words = append(words, name+"="+shellwords.Quote(values[name]))
		}
	}
	for _, name := range secrets {
		if recipe.Uses(script, name) {
			words = append(words, fmt.Sprintf("%s=$(cat %s/%s/%[1]s)", name, values["dir"], recipe.OwnDir))
		}
	}
	words = append(words, "sh -eu <<'EOF'")
	return fmt.Sprintf("%s# %s\n%s\nEOF", strings.Join(nodes, ","), strings.Join(words, " "),
		strings.TrimSpace(script))
}
