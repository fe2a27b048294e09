package kinds

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// The simulation runs the real runner, kinds and commands of the log in virtual time. Only the daemons that the steps
// call are models. A fault strikes at a point: before or after a call, or before or after a record.

// A model stands for clusterd, vold and the other sites. It fails the test when a call does harm.
type model interface {
	answer(to operation.Target, request proto.Message) (proto.Message, error)
	// reached says whether all is as the request wants it.
	reached() bool
	// endanger changes the facts, so that each further step has a new risk. False: none would.
	endanger() bool
}

// A pausing model has a service that its run stops. No daemon can judge the steps before that, so the run cleans up.
type pausing interface {
	// leftover says what a run has not put back, however it has ended.
	leftover() string
	cutNextCall(isCut bool)
}

// A scenario is a request, and the daemons as they are before it.
type scenario struct {
	name    string
	request proto.Message
	model   func(t *testing.T) model
}

// scenarios has at least one for each kind.
var scenarios = slices.Concat(siteScenarios, storageScenarios, serviceScenarios, keyScenarios, clusterScenarios,
	protectionScenarios, backupScenarios, callScenarios())

type fault string

const (
	clientDies   fault = "the client dies"
	daemonDies   fault = "the daemon dies"
	answerLost   fault = "the other daemon dies"
	nodeDies     fault = "the node dies"
	nodePaused   fault = "the node is paused, and another resumes"
	backLate     fault = "the daemon is dead for hours"
	quorumLate   fault = "the quorum is away for hours"
	factsChange  fault = "the daemon dies, and the facts change"
	siteFlaps    fault = "the daemon dies, and the lost site is back for a moment"
	personCancel fault = "a person cancels"
)

// harmless faults never keep a run from its goal.
var (
	harmless = []fault{clientDies, daemonDies, answerLost}
	faults   = slices.Concat(harmless, []fault{nodeDies, nodePaused, backLate, quorumLate, factsChange,
		siteFlaps, personCancel})
	errAway = operation.Refuse(errcode.Unknown, "", "no answer")
)

const runID = "run-simulated"

type simulation struct {
	t      *testing.T
	model  model
	state  *statepb.State
	now    time.Time
	faults map[int]fault
	points int
	// node has the next daemon.
	node       string
	killClient func()
	changes    int
	// forbidden says why no daemon may change anything more.
	forbidden fault
	// lastStep may still make changes, because it has begun.
	lastStep string
	// refusesUntil is how long the daemons refuse everything.
	refusesUntil time.Time
}

// A daemon is one life of a process, and its world and store.
type daemon struct {
	*simulation
	runner *operation.Runner
	life   context.Context
	kill   func()
}

func (s *simulation) newDaemon() *daemon {
	d := &daemon{simulation: s}
	d.life, d.kill = context.WithCancel(s.t.Context())
	d.runner = &operation.Runner{Node: s.node, Kinds: All, World: d, Store: d}
	return d
}

func (s *simulation) record() *v1.RunRecord { return state.RunOf(s.state.Runs, runID) }

func (s *simulation) runningSteps() (names string) {
	for _, step := range s.record().GetRun().GetSteps() {
		if step.State == v1.Run_STATE_RUNNING {
			names += step.Name + " "
		}
	}
	return names
}

func (d *daemon) Now() time.Time { return d.now }

func (d *daemon) Sleep(ctx context.Context, pause time.Duration) error {
	d.now = d.now.Add(pause)
	return ctx.Err()
}

func (d *daemon) Records(context.Context) ([]*v1.RunRecord, error) { return d.state.Runs, d.life.Err() }

func (d *daemon) Put(ctx context.Context, r *v1.RunRecord) error {
	return d.between(ctx, true, func() error {
		c := &statepb.Command{Change: &statepb.Command_RecordRun{RecordRun: r}}
		if refused := state.Apply(d.state, c).Refused; refused != nil {
			return refused
		}
		return nil
	})
}

func (d *daemon) Call(ctx context.Context, _ *v1.RunCaller, to operation.Target, q, answer proto.Message) error {
	return d.between(ctx, false, func() error {
		if d.now.Before(d.refusesUntil) {
			return errRefused
		}
		if isChange(q) {
			d.judgeChange(q)
		}
		if m, ok := d.model.(pausing); ok {
			m.cutNextCall(slices.Contains([]fault{nodeDies, answerLost}, d.faults[d.points+1]))
		}
		m, err := d.model.answer(to, q)
		if err == nil && answer != nil {
			proto.Merge(answer, m)
		}
		return err
	})
}

func isChange(q proto.Message) bool {
	options, _ := apiclient.MethodOf(q).Options().(*descriptorpb.MethodOptions)
	trial, ok := q.(interface{ GetDryRun() bool })
	return options.GetIdempotencyLevel() != descriptorpb.MethodOptions_NO_SIDE_EFFECTS && !(ok && trial.GetDryRun())
}

func (d *daemon) judgeChange(q proto.Message) {
	d.changes++
	switch step := d.runningSteps(); {
	case step == "" || d.record().Run.Node != d.runner.Node:
		d.t.Fatalf("%v: %T belongs to no recorded step of %s", d.faults, q, d.runner.Node)
	case d.forbidden == personCancel && strings.Contains(step, operation.CleanupStep): // the model judges that
	case d.forbidden != "" && step != d.lastStep:
		d.t.Fatalf("%v: %T comes although %s", d.faults, q, d.forbidden)
	}
}

// between two points.
func (d *daemon) between(ctx context.Context, isRecord bool, do func() error) error {
	if !d.survives(ctx, isRecord) {
		return errAway
	}
	err := do()
	if !d.survives(ctx, false) {
		return errAway
	}
	return err
}

func (d *daemon) survives(ctx context.Context, beforeRecord bool) bool {
	if d.points++; d.points > 100_000 {
		d.t.Fatalf("%v: it never ends", d.faults)
	}
	f := d.faults[d.points]
	d.strike(f, beforeRecord)
	return f != answerLost && ctx.Err() == nil && d.life.Err() == nil
}

func (d *daemon) strike(f fault, beforeRecord bool) {
	isOpen := state.IsOpen(d.record())
	if f == daemonDies || f == nodeDies || f == backLate || f == factsChange || f == siteFlaps {
		d.kill()
	}
	switch {
	case f == clientDies:
		d.killClient()
	case !isOpen:
	case f == nodeDies:
		d.node += "'"
	case f == nodePaused && beforeRecord:
		d.node += "'"
		d.resume()
	case f == backLate, f == quorumLate && beforeRecord:
		d.now = d.now.Add(3 * time.Hour)
		if len(d.record().Run.Risks) > 0 {
			d.forbidden, d.lastStep = f, ""
		}
	case f == factsChange && d.model.endanger():
		d.forbidden, d.lastStep = f, ""
	case f == siteFlaps && len(d.record().Run.Risks) > 0:
		d.forbidden, d.lastStep, d.refusesUntil = f, "", d.now.Add(15*time.Second)
	case f == personCancel:
		if d.newDaemon().runner.Cancel(d.t.Context(), runID) == nil && d.forbidden == "" {
			d.forbidden, d.lastStep = f, d.runningSteps()
		}
	}
}

func (s *simulation) resume() {
	d := s.newDaemon()
	d.runner.Resume(d.life, d.life, s.record())
}

// command asks for the plan, accepts it, and starts the run.
func (s *simulation) command(request *anypb.Any) error {
	d := s.newDaemon()
	client, kill := context.WithCancel(s.t.Context())
	defer kill()
	s.killClient = kill
	shown, err := d.runner.Plan(client, nil, request)
	if err != nil {
		return err
	}
	draft, err := d.runner.Plan(client, nil, request)
	if err != nil {
		return err
	}
	if err := draft.Begin(client, runID, shown.Shown().Digest); err != nil {
		return err
	}
	draft.CarryOut(d.life, d.life)
	return nil
}

func newSimulation(t *testing.T, c scenario) (*simulation, *anypb.Any) {
	request, err := anypb.New(c.request)
	if err != nil {
		t.Fatal(err)
	}
	empty := &statepb.State{Protocol: state.RunsProtocol}
	return &simulation{t: t, model: c.model(t), state: empty, now: time.Unix(1e9, 0), node: "n"}, request
}

// simulate a scenario, judge its end, and return the number of its points.
func simulate(t *testing.T, c scenario, at map[int]fault) int {
	s, request := newSimulation(t, c)
	s.faults = at
	err := s.command(request)
	for state.IsOpen(s.record()) {
		s.resume()
	}
	kind, _, _ := All.Of(request)
	_, once := s.model.(*oneCall)
	mayFail := once && s.record().GetAttempt() > 0 || s.forbidden != "" || kind.Pinned && s.node != "n"
	switch run := s.record().GetRun(); {
	case run == nil && (len(at) == 0 || s.changes > 0):
		t.Fatalf("%v: no record after %d changes: %v", at, s.changes, err)
	case run == nil:
	case run.State == v1.Run_STATE_DONE && !s.model.reached():
		t.Fatalf("%v: it is said to be done: %v", at, run)
	case run.State != v1.Run_STATE_DONE && (!mayFail || run.Message == ""):
		t.Fatalf("%v: it has not reached its goal: %v", at, run)
	case s.record().Request != nil:
		t.Fatalf("%v: the request is kept", at)
	}
	if m, ok := s.model.(pausing); ok && m.leftover() != "" {
		t.Fatalf("%v: %s: %v", at, m.leftover(), s.record().GetRun())
	}
	start := named.Find(s.record().GetRun().GetSteps(), "start")
	if m, ok := s.model.(*shop); ok && m.hasOtherData() && start.GetState() == v1.Run_STATE_PLANNED {
		t.Fatalf("%v: it is said to have ended early, and has taken effect", at)
	}
	return s.points
}

func TestEachKindHasAScenario(t *testing.T) {
	for _, kind := range All {
		runsIt := func(c scenario) bool { return proto.MessageName(c.request) == kind.Request }
		if !slices.ContainsFunc(scenarios, runsIt) {
			t.Errorf("no scenario kills the daemon during %s", kind.Name)
		}
	}
}

func TestEachFaultAtEachPoint(t *testing.T) {
	for _, c := range scenarios {
		t.Run(c.name, func(t *testing.T) {
			points := simulate(t, c, nil)
			for point := range points {
				for _, f := range faults {
					simulate(t, c, map[int]fault{point + 1: f})
				}
			}
			t.Log(points*len(faults), "runs")
		})
	}
}

func TestSeveralFaults(t *testing.T) {
	for _, c := range scenarios {
		t.Run(c.name, func(t *testing.T) {
			points := simulate(t, c, nil)
			for seed := range uint64(200) {
				chance, at, point := rand.New(rand.NewPCG(seed, 0)), map[int]fault{}, points/3
				for _, choice := range [][]fault{harmless, harmless, faults} {
					point += 1 + chance.IntN(points/2)
					at[point] = choice[chance.IntN(len(choice))]
				}
				simulate(t, c, at)
			}
		})
	}
}

func TestConsentIsForThePlanShown(t *testing.T) {
	for _, c := range scenarios {
		s, request := newSimulation(t, c)
		runner := s.newDaemon().runner
		shown, err := runner.Plan(t.Context(), nil, request)
		if err != nil {
			t.Fatal(c.name, err)
		}
		if len(shown.Shown().Risks) > 0 && shown.Begin(t.Context(), runID, "") == nil {
			t.Errorf("%s begins without consent", c.name)
		}
		if !s.model.endanger() {
			continue
		}
		now, err := runner.Plan(t.Context(), nil, request)
		if err == nil && now.Begin(t.Context(), runID, shown.Shown().Digest) == nil {
			t.Errorf("%s begins with the consent to other risks", c.name)
		}
	}
}
