// Package runhost drives package operation in clusterd and vold: it gives each run a goroutine, keeps the records that
// the cluster's log can't take, and resumes what a dead daemon has left.
package runhost

import (
	"cmp"
	"context"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

const (
	// tendEvery so often while a run is open.
	tendEvery = 500 * time.Millisecond
	// probePatience bounds the question how far a step is.
	probePatience = time.Second
)

// A Log is the cluster's store.
type Log interface {
	operation.Store
	// Writable says whether it can take a new run now.
	Writable(ctx context.Context) bool
	// Inherits says whether this node is to resume the runs of another, which has left.
	Inherits(ctx context.Context, node string) bool
}

// Options of a host.
type Options struct {
	Node  string
	Kinds operation.Kinds
	Dial  Dial
	// Log is nil in vold.
	Log Log
	// File has the other records. Empty: they are only in memory.
	File string
	// Failed makes the event of a run that has failed. It may be nil.
	Failed func(call *audit.Call, why string)
}

// audit a failure. The event of the run's start could not know it, and an interrupted step makes none.
func (o Options) audit(record *v1.RunRecord, request *anypb.Any) {
	if o.Failed == nil {
		return
	}
	by, run := record.GetCaller(), record.GetRun()
	call := audit.Describe(by.GetWho(), by.GetFrom(), "RunService/Start", &v1.StartRunRequest{Request: request})
	if request == nil {
		call.Action = run.GetTitle()
	}
	why, _, _ := strings.Cut(run.GetMessage(), "\n")
	o.Failed(call.With("operation "+run.GetId()), why)
}

// A Host runs the operations of one daemon.
type Host struct {
	life context.Context
	log  Log
	// runners are that of the file, and then that of the log.
	runners []*operation.Runner
	wake    chan struct{}

	mu     sync.Mutex
	active map[string]*work
}

// work is a run that this daemon carries out.
type work struct {
	cancel context.CancelCauseFunc
	notes  []string
	probe  operation.Probe
}

// New makes a host whose runs go on until life ends.
func New(life context.Context, o Options) *Host {
	h := &Host{life: life, log: o.Log, wake: make(chan struct{}, 1), active: map[string]*work{}}
	stores := []operation.Store{openFile(o.File)}
	if o.Log != nil {
		stores = append(stores, o.Log)
	}
	for _, store := range stores {
		h.runners = append(h.runners, &operation.Runner{
			Node: o.Node, Kinds: o.Kinds, World: world{o.Dial}, Store: store, Show: h.show, Failed: o.audit,
		})
	}
	return h
}

// Plan is a dry run.
func (h *Host) Plan(ctx context.Context, as *v1.RunCaller, request *anypb.Any) (*v1.Run, error) {
	draft, err := h.runners[0].Plan(ctx, as, request)
	if err != nil {
		return nil, err
	}
	if err := draft.Forecast(ctx); err != nil {
		return nil, err
	}
	return draft.Shown(), nil
}

var validID = regexp.MustCompile(`^run-[a-z0-9]{8,32}$`)

// Start a run, or return the one that has its id.
func (h *Host) Start(ctx context.Context, as *v1.RunCaller, q *v1.StartRunRequest) (*v1.Run, error) {
	id := cmp.Or(q.GetId(), apiclient.NewRunID())
	if !validID.MatchString(id) {
		return nil, operation.Refuse(errcode.BadRequest, "", "an id is run- and 8 to 32 small letters or digits")
	}
	if run := h.Get(ctx, id); run != nil {
		return run, nil
	}
	draft, err := h.runnerNow(ctx).Plan(ctx, as, q.GetRequest())
	if err == nil && h.outwait(ctx, draft.Record().GetLock()) { // the facts have changed
		draft, err = h.runnerNow(ctx).Plan(ctx, as, q.GetRequest())
	}
	if err != nil {
		return nil, err
	}
	if refused := state.MayBeginRun(h.records(ctx), draft.Record()); refused != nil { // also beside the other store's
		return nil, refused
	}
	running, ok := h.claim(id)
	if !ok {
		return nil, operation.Refuse(errcode.Conflict, "", "operation %s is being started", id)
	}
	if err := draft.Begin(ctx, id, q.GetConsent()); err != nil {
		h.release(id)
		return nil, err
	}
	run := proto.CloneOf(draft.Record().GetRun())
	go h.work(id, func() { draft.CarryOut(h.life, running) })
	return run, nil
}

// ByItself is the caller of the runs that no person has asked for.
const ByItself = "clusterd"

// A run waits so long for one that the cluster has begun by itself, with such pauses.
const ownRunPatience, ownRunPause = 10 * time.Second, 100 * time.Millisecond

// outwait a run of the cluster's own that has a lock: a script can't foresee it. False: there was none.
func (h *Host) outwait(ctx context.Context, lock string) (hasWaited bool) {
	blocks := func(r *v1.RunRecord) bool {
		return state.IsOpen(r) && lock != "" && r.GetLock() == lock && r.GetCaller().GetWho() == ByItself
	}
	patient, cancel := context.WithTimeout(ctx, ownRunPatience)
	defer cancel()
	for slices.ContainsFunc(h.records(ctx), blocks) && retry.Sleep(patient, ownRunPause) == nil {
		hasWaited = true
	}
	return hasWaited
}

// runnerNow is the one whose store takes new runs.
func (h *Host) runnerNow(ctx context.Context) *operation.Runner {
	if h.log != nil && h.log.Writable(ctx) {
		return h.runners[1]
	}
	return h.runners[0]
}

// StartJournal records a run with a new id, and calls do in a goroutine. Its context ends when the run is cancelled.
func (h *Host) StartJournal(
	ctx context.Context, as *v1.RunCaller, run *v1.Run, do func(context.Context, *operation.Journal),
) error {
	running, _ := h.claim(run.Id)
	journal, err := h.runnerNow(ctx).Journal(h.life, ctx, as, run)
	if err != nil {
		h.release(run.Id)
		return err
	}
	go h.work(run.Id, func() { do(running, journal) })
	return nil
}

// claim a run for a new goroutine; false: it has one.
func (h *Host) claim(id string) (context.Context, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.active[id] != nil {
		return nil, false
	}
	ctx, cancel := context.WithCancelCause(h.life)
	h.active[id] = &work{cancel: cancel}
	return context.WithValue(ctx, runEndKey{}, ctx.Done()), true
}

// work on a claimed run. A panic interrupts only the run.
func (h *Host) work(id string, do func()) {
	defer h.release(id)
	defer func() {
		if r := recover(); r != nil {
			slog.Error("an operation has crashed", "id", id, "panic", r)
		}
	}()
	do()
}

func (h *Host) release(id string) {
	h.with(id, func(w *work) {
		w.cancel(nil)
		delete(h.active, id)
	})
	h.Wake()
}

// with calls f if this daemon carries the run out.
func (h *Host) with(id string, f func(*work)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if w := h.active[id]; w != nil {
		f(w)
	}
}

func (h *Host) show(id string, notes []string, probe operation.Probe) {
	h.with(id, func(w *work) { w.notes, w.probe = notes, probe })
}

func (h *Host) interrupt(id string) {
	h.with(id, func(w *work) { w.cancel(operation.ErrCancelled) })
}

// recordsOf a store. A node that has no state yet knows of no runs.
func recordsOf(ctx context.Context, r *operation.Runner) []*v1.RunRecord {
	all, _ := r.Store.Records(ctx)
	return all
}

func (h *Host) records(ctx context.Context) (all []*v1.RunRecord) {
	for _, r := range h.runners {
		all = append(all, recordsOf(ctx, r)...)
	}
	return all
}

// Get a run; nil: there is none.
func (h *Host) Get(ctx context.Context, id string) *v1.Run {
	return h.shown(ctx, state.RunOf(h.records(ctx), id))
}

// List the open runs, or all.
func (h *Host) List(ctx context.Context, all bool) (runs []*v1.Run) {
	for _, record := range h.records(ctx) {
		if all || state.IsOpen(record) {
			runs = append(runs, h.shown(ctx, record))
		}
	}
	return runs
}

func (h *Host) shown(ctx context.Context, record *v1.RunRecord) *v1.Run {
	run := proto.CloneOf(record.GetRun())
	if !state.IsOpen(record) {
		return run
	}
	run.Message, run.Result = "", nil // they are true only at its end
	run.Lock = record.GetLock()
	var now work
	h.with(run.Id, func(w *work) { now = *w })
	if len(now.notes) > len(run.Notes) {
		run.Notes = now.notes
	}
	if now.probe != nil {
		ctx, cancel := context.WithTimeout(ctx, probePatience)
		defer cancel()
		run.Progress = now.probe(ctx)
	}
	return run
}

// Cancel a run. If this daemon carries it out, that works even without a quorum.
func (h *Host) Cancel(ctx context.Context, id string) error {
	defer h.interrupt(id)
	for _, r := range h.runners {
		if state.RunOf(recordsOf(ctx, r), id) != nil {
			return r.Cancel(ctx, id)
		}
	}
	return NotFound(id)
}

// NotFound is the error for an id that nobody knows.
func NotFound(id string) error {
	return operation.Refuse(errcode.NotFound, "holdfast operation list --all lists those that are kept",
		"there is no operation %.80q", id)
}

// Wake Tend, because the log has an open run. It never blocks.
func (h *Host) Wake() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// Tend resumes the runs that nobody carries out, until the daemon ends.
func (h *Host) Tend() {
	for {
		for _, r := range h.runners {
			h.tend(r)
		}
		if retry.Sleep(h.life, tendEvery) != nil {
			return
		}
		select {
		case <-h.wake:
		case <-h.life.Done():
			return
		}
	}
}

func (h *Host) tend(r *operation.Runner) {
	for _, record := range recordsOf(h.life, r) {
		run := record.GetRun()
		if !state.IsOpen(record) {
			continue
		}
		h.Wake()
		if run.CancelAsked {
			h.interrupt(run.Id)
		}
		if r != h.runners[0] && run.Node != r.Node && !h.log.Inherits(h.life, run.Node) {
			continue
		}
		if running, ok := h.claim(run.Id); ok {
			go h.work(run.Id, func() { r.Resume(h.life, running, record) })
		}
	}
}
