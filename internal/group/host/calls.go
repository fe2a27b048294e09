package host

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// stuckTime is how long after its time limit a call that does not return is given up.
const stuckTime = 2 * KillTime

// Run carries out a call once the pool lets it, and calls done once, from another goroutine.
func (h *Host) Run(c agent.Call, done func(agent.Result)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.closed:
		go done(agent.Result{Err: "the engine is stopping"})
		return
	case c.Entry == agent.Monitor && h.stuck[KeyOf(c)]:
		// As slow as a call that hangs, or the runtime would ask again at once.
		time.AfterFunc(c.Timeout, func() {
			done(agent.Result{TimedOut: true, Err: "an earlier call still hangs in the kernel"})
		})
		return
	}
	h.pool.add(&ticket{call: c, done: done})
	h.dispatch()
}

// dispatch begins what may begin. The caller holds mu.
func (h *Host) dispatch() {
	for t := h.pool.next(); t != nil; t = h.pool.next() {
		ctx, cancel := context.WithCancel(h.ctx)
		h.calls[t.call.Token] = cancel
		h.running.Add(1)
		go h.serve(ctx, t)
	}
}

// serve runs a call in a goroutine of its own. It is answered even if the agent never returns (H5).
func (h *Host) serve(ctx context.Context, t *ticket) {
	timed, cancel := context.WithTimeout(ctx, t.call.Timeout)
	defer cancel()
	patience := time.AfterFunc(h.pool.patience, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.pool.leave(t)
		h.dispatch()
	})
	defer patience.Stop()
	k := KeyOf(t.call)
	giveUp := time.AfterFunc(t.call.Timeout+h.giveUpAfter, func() {
		if h.ended(t, func() { h.stuck[k] = true }) {
			h.Log.Error("a call hangs in the kernel", "group", t.call.Group, "resource", t.call.Resource, "entry",
				t.call.Entry.String())
			t.done(agent.Result{TimedOut: true, Err: "the call hangs in the kernel"})
			h.running.Done()
		}
	})
	r := h.CarryOut(timed, t.call)
	for _, f := range h.Families {
		if f.Review != nil {
			r = f.Review(ctx, h, t.call, r)
		}
	}
	giveUp.Stop()
	if h.ended(t, func() {}) {
		t.done(r)
		h.running.Done()
		return
	}
	h.mu.Lock()
	delete(h.stuck, k)
	h.mu.Unlock()
}

// ended gives back what a call has taken, once; false: it had ended before. note is called with mu held.
func (h *Host) ended(t *ticket, note func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t.ended {
		return false
	}
	note()
	h.calls[t.call.Token]()
	delete(h.calls, t.call.Token)
	h.pool.end(t)
	if !h.closed {
		h.dispatch()
	}
	return true
}

// refuse answers calls that have not begun and never will.
func (h *Host) refuse(calls []*ticket, why string) {
	for _, t := range calls {
		go t.done(agent.Result{Err: why})
	}
}

// agentOf is the agent that carries out a call.
func (h *Host) agentOf(c agent.Call) *Kind {
	for _, f := range h.Families {
		if f.Adapt == nil {
			continue
		}
		if k := f.Adapt(c.Definition); k != nil {
			return k
		}
	}
	return FindKind(h.Families, c.Type)
}

// withNewDefaults adds the attributes that a bundled type has gained in an upgrade. The cluster keeps its definition
// of the type until the next change of the configuration.
func withNewDefaults(c agent.Call, current *v1.ResourceType) map[string]string {
	if !c.Definition.GetBundled() || len(c.Definition.GetAttributes()) == len(current.GetAttributes()) {
		return c.Attributes
	}
	all := map[string]string{}
	for _, a := range current.GetAttributes() {
		if a.GetDefault() != "" {
			all[a.GetName()] = a.GetDefault()
		}
	}
	maps.Copy(all, c.Attributes)
	return all
}

// CarryOut has the agent do what is asked. ctx ends when the time of the call is over, or when it is cancelled.
func (h *Host) CarryOut(ctx context.Context, c agent.Call) agent.Result {
	kind := h.agentOf(c)
	if kind == nil {
		return agent.Result{Err: fmt.Sprintf("there is no agent for type %q", c.Type)}
	}
	c.Attributes = withNewDefaults(c, kind.Type)
	if c.Entry == agent.Monitor || c.Entry == agent.Online {
		if errs := kind.Faults(c.Attributes); len(errs) > 0 {
			return Failed(errors.Join(errs...))
		}
	}
	if c.Starts && h.MayStart != nil {
		if err := h.MayStart(ctx); err != nil {
			return Failed(err)
		}
	}
	if c.Entry == agent.Close {
		defer h.unwatch(KeyOf(c))
	}
	run := kind.Run
	if c.Entry == agent.Action && c.Name == agent.DrillAction && kind.Drill != nil {
		run = kind.runDrill
	}
	r := h.checked(ctx, c, kind.Weigh, run(ctx, h, c))
	if c.Bids && r.Err == "" {
		r.Bid, r.Recheck = h.bidOf(ctx, c)
	}
	if r.Err != "" || c.Entry == agent.Monitor && r.State != v1.ResourceState_RESOURCE_STATE_ONLINE {
		if p := h.Place(KeyOf(c)); !Missing(p.LogFile()) {
			r.LastWords, r.Log = LastLines(p.LogTail()), p.LogFile()
			if r.Err == "" {
				r.ExitLine = p.exitLine()
			}
		}
	}
	switch {
	case r.Err == "":
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		r.TimedOut = true
		if r.Message == "" && r.Err != ctx.Err().Error() {
			r.Message = r.Err
		}
		h.Log.Warn("a call did not end in time", "group", c.Group, "resource", c.Resource, "entry", c.Entry.String(),
			"limit", c.Timeout, "detail", r.Message)
	case ctx.Err() != nil:
		r.Err = "cancelled"
	}
	return r
}

// Cancel ends a call early, with everything that it has started. It still gets its answer.
func (h *Host) Cancel(token uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.pool.withdraw(token); t != nil {
		h.refuse([]*ticket{t}, "cancelled before it began")
		return
	}
	if cancel := h.calls[token]; cancel != nil {
		cancel()
	}
}

// bidOf asks a copy for its bid on a node that has no Leader for it.
func (h *Host) bidOf(ctx context.Context, monitor agent.Call) (*v1.Bid, time.Duration) {
	c := monitor
	c.Entry, c.Bids, c.Checks = agent.Role, false, nil
	r := h.CarryOut(ctx, c)
	return r.Bid, r.Recheck
}
