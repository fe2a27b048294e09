package operation

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A Store keeps records by the rules of [state.WithRun].
type Store interface {
	// Records may lag behind. The caller only reads them.
	Records(ctx context.Context) ([]*v1.RunRecord, error)
	Put(ctx context.Context, r *v1.RunRecord) error
}

// A Runner works on the runs of one store, for one daemon.
type Runner struct {
	Node  string
	Kinds Kinds
	World World
	Store Store
	// Show gets what a step has to tell before it ends. It may be nil.
	Show func(id string, notes []string, probe Probe)
	// Failed gets a run whose failure is recorded, with its request if it had one. It may be nil.
	Failed func(record *v1.RunRecord, request *anypb.Any)
}

// A Draft is a run that is planned, and not recorded yet.
type Draft struct {
	env  *Env
	plan *Plan
	// made is when the plan was complete.
	made time.Time
}

// Plan changes nothing: O1.
func (r *Runner) Plan(ctx context.Context, as *v1.RunCaller, request *anypb.Any) (*Draft, error) {
	kind, q, err := r.Kinds.Of(request)
	if err != nil {
		return nil, err
	}
	run := &v1.Run{Kind: kind.Name, State: v1.Run_STATE_PLANNED, User: as.GetWho(), Node: r.Node}
	e := r.env(&v1.RunRecord{Format: state.RunFormat, Run: run, Request: request, Caller: as})
	p, err := kind.plan(ctx, e, q)
	if err != nil {
		return nil, err
	}
	run.Title, run.Risks, run.Digest = p.Title, p.risks, digest(q, p.risks)
	e.record.Lock = p.Lock
	e.Remember(byHandKey, cmp.Or(p.ByHand, "repeat the command"))
	if p.Cleanup != nil {
		e.Remember(cleansUpKey, "yes")
	}
	if len(p.steps) == 0 && p.Conclusion != nil {
		p.Conclusion()
	}
	e.listSteps(p)
	return &Draft{e, p, r.World.Now()}, nil
}

// Forecast completes the draft for a dry run.
func (d *Draft) Forecast(ctx context.Context) error {
	if d.plan.Forecast == nil {
		return nil
	}
	return d.plan.Forecast(ctx)
}

// Shown is the draft for a person to judge.
func (d *Draft) Shown() *v1.Run {
	run := proto.CloneOf(d.env.record.Run)
	run.Notes, run.Result = d.plan.notes, packed(d.plan.Preview)
	return run
}

// Record is only to be read, and only until the run is carried out.
func (d *Draft) Record() *v1.RunRecord { return d.env.record }

// Begin records the run, if the consent is for this very plan: O3.
func (d *Draft) Begin(ctx context.Context, id, consent string) error {
	record, run := d.env.record, d.env.record.Run
	switch {
	case len(run.Risks) == 0, consent == run.Digest:
	case consent == "":
		return unaccepted(errcode.Conflict, "nothing was changed, because nobody has accepted the risks", run.Risks)
	default:
		return unaccepted(errcode.Stale, "nothing was changed, because the risks are not those shown", run.Risks)
	}
	run.Id, run.State, run.StartedMs = id, v1.Run_STATE_RUNNING, d.made.UnixMilli()
	record.Revision = 1
	return d.env.runner.Store.Put(ctx, record)
}

const askAgain = "repeat the command, which shows the risks as they are now"

func unaccepted(code, message string, risks []*v1.Risk) error {
	e := &Error{Code: code, Message: message, Next: askAgain}
	for _, r := range risks {
		e.Faults = append(e.Faults, r.Message)
	}
	return e
}

// listSteps replaces the steps that have not begun by those of a plan.
func (e *Env) listSteps(p *Plan) {
	run := e.record.Run
	run.Steps = slices.DeleteFunc(run.Steps, func(s *v1.RunStep) bool { return s.State == v1.Run_STATE_PLANNED })
	for _, s := range p.steps {
		if e.step(s.name) == nil {
			run.Steps = append(run.Steps, &v1.RunStep{Name: s.name, Title: s.title, State: v1.Run_STATE_PLANNED})
		}
	}
}

// Cancel records that a person wants a run to end. Whoever carries it out takes no further step.
func (r *Runner) Cancel(ctx context.Context, id string) error {
	for {
		record, err := r.read(ctx, id)
		if err != nil {
			return err
		}
		if !state.IsOpen(record) {
			return Refuse(errcode.Conflict, "", "operation %s has ended", id)
		}
		record.Revision++
		record.Run.CancelAsked = true
		if err := r.Store.Put(ctx, record); !HasCode(err, errcode.Stale) {
			return err
		}
	}
}

// read returns a copy; nil: there is no such run.
func (r *Runner) read(ctx context.Context, id string) (*v1.RunRecord, error) {
	all, err := r.Store.Records(ctx)
	return proto.CloneOf(state.RunOf(all, id)), err
}
