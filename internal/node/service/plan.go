// Package service plans how a service is made, tested and deleted, and carries the plans out. It asks the cluster and
// its nodes; package servicehost does what happens on a machine.
//
//	V1  a dry run and a run make their plan in the same way, and a plan with a failed check has no steps
//	V2  making a plan changes nothing, and all checks are made whichever fails
//	V3  a run begins only if its caller has agreed to each question of its plan
//	V4  no plan reads the record of a run: the next plan finds what is done on the machines
//	V5  no group that exists is replaced, and none is removed that the plan has not named
//	V6  a service is called ready only when it runs, its copies are complete, and each other node has passed a drill
//	V7  clients are said to get through only if another node has connected, and a refusal fails the run
package service

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// A Cluster is what plans ask and change.
type Cluster interface {
	apiserver.GroupServiceHandler
	// Configuration as it is now. The caller only reads it.
	Configuration(context.Context) (*v1.Configuration, error)
	// Running says whether a node is a member.
	Running(ctx context.Context, node string) bool
	// Change the configuration as apply does. edit gets a copy, perhaps more than once. Faults that are no notes have
	// kept it from being changed.
	Change(ctx context.Context, dryRun bool, edit func(*v1.Configuration) error) ([]*v1.Fault, error)
	Operation(ctx context.Context, id uint64) (*v1.Operation, error)
	// Node reaches a node, also this one.
	Node(ctx context.Context, name string) (apiclient.RecipeWorkService, error)
}

// A Plan has what was checked, and the steps.
type Plan struct {
	cluster Cluster
	// run is the plan as its caller sees it. The steps add their results.
	run   *v1.ServiceRun
	steps []work
	// afterFailure says what to do when a step fails.
	afterFailure string
}

// work does a step, and may say how far it has got.
type work func(ctx context.Context, report func(*v1.WorkResponse)) error

func newPlan(c Cluster, action, service string) *Plan {
	return &Plan{cluster: c, run: &v1.ServiceRun{Action: action, Service: audit.Line(service)}}
}

// Run describes the plan.
func (p *Plan) Run() *v1.ServiceRun {
	p.run.State = v1.ServiceRun_STATE_PLANNED
	if len(p.Failures()) > 0 { // V1
		p.run.State, p.run.Steps, p.run.Questions, p.run.Documents = v1.ServiceRun_STATE_REFUSED, nil, nil, ""
	}
	return p.run
}

// Failures are the checks that have failed.
func (p *Plan) Failures() (all []*v1.ServiceCheck) {
	for _, c := range p.run.GetChecks() {
		if c.GetResult() == v1.ServiceCheck_RESULT_FAILED {
			all = append(all, c)
		}
	}
	return all
}

// Unanswered are the questions that are not among those agreed to.
func (p *Plan) Unanswered(agreed []string) []string {
	return slices.DeleteFunc(slices.Clone(p.run.GetQuestions()), func(q string) bool {
		return slices.Contains(agreed, q)
	})
}

func (p *Plan) check(result v1.ServiceCheck_Result, node, format string, args ...any) {
	c := &v1.ServiceCheck{Result: result, Node: node, Text: printable.Line(fmt.Sprintf(format, args...))}
	same := func(other *v1.ServiceCheck) bool { return other.Node == c.Node && other.Text == c.Text }
	if !slices.ContainsFunc(p.run.Checks, same) {
		p.run.Checks = append(p.run.Checks, c)
	}
}

func (p *Plan) pass(format string, args ...any) {
	p.check(v1.ServiceCheck_RESULT_OK, "", format, args...)
}

func (p *Plan) warn(node, format string, args ...any) {
	p.check(v1.ServiceCheck_RESULT_WARNING, node, format, args...)
}

func (p *Plan) fail(node, format string, args ...any) {
	p.check(v1.ServiceCheck_RESULT_FAILED, node, format, args...)
}

func (p *Plan) ask(format string, args ...any) {
	p.run.Questions = append(p.run.Questions, printable.Line(fmt.Sprintf(format, args...)))
}

func (p *Plan) add(title string, do work, commands ...string) {
	p.run.Steps = append(p.run.Steps,
		&v1.ServiceStep{Title: title, Commands: commands, State: v1.ServiceStep_STATE_WAITING})
	p.steps = append(p.steps, do)
}

// command is a command line behind a node's prompt.
func command(node string, words ...string) string { return node + "# " + shellwords.Join(words...) }

// plain is an error without the code that a call has put before it.
func plain(err error) error {
	if e, ok := errors.AsType[*connect.Error](err); ok {
		return errors.New(e.Message())
	}
	return err
}

func call[Q, R any](
	ctx context.Context, f func(context.Context, *connect.Request[Q]) (*connect.Response[R], error), q *Q,
) (*R, error) {
	r, err := f(ctx, connect.NewRequest(q))
	if err != nil {
		return nil, plain(err)
	}
	return r.Msg, nil
}

func groupNamed(cfg *v1.Configuration, name string) *v1.Group {
	for _, g := range cfg.GetGroups() {
		if g.GetName() == name {
			return g
		}
	}
	return nil
}

// GroupsOf a service, the main one last. It has none unless a recipe has made its main group.
func GroupsOf(cfg *v1.Configuration, service string) (groups []*v1.Group) {
	main := groupNamed(cfg, service)
	if main.GetService().GetName() != service || main.GetService().GetRecipe() == "" {
		return nil
	}
	for _, g := range cfg.GetGroups() {
		if g != main && g.GetService().GetName() == service {
			groups = append(groups, g)
		}
	}
	return append(groups, main)
}
