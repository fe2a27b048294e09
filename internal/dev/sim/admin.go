package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// An admin works on one group of a cluster that is well, one step after the other, and expects what the manual says.
// Once a rule is broken all steps return at once.
type admin struct {
	*cluster
	r    *rand.Rand
	g    *v1.Group
	rule string
}

// promptly is the time for anything that waits for no timer of the planner.
const promptly = 25 * time.Second

func (a *admin) state() *pb.State { return a.check.newest }

func (a *admin) book() *pb.Instance { return state.Book(a.state().GetGroupStatus()[a.g.GetName()], "") }

func (a *admin) expect(holds bool, format string, args ...any) {
	if !holds {
		a.fail(a.rule, "%s: expected that %s (it waits for %q)",
			a.g.GetName(), fmt.Sprintf(format, args...), a.book().GetWaiting())
	}
}

// within lets time pass until something holds, and says whether it does.
func (a *admin) within(d time.Duration, holds func() bool) bool {
	for end := a.now + d; a.failed == nil && a.now < end && !holds(); {
		a.runUntil(a.now + 100*time.Millisecond)
	}
	return holds()
}

func (a *admin) awaitWell(d time.Duration, after string) {
	well := a.within(d, func() bool { return a.check.settled() == "" })
	a.expect(well, "all is well %v after %s, but %s", d, after, a.check.settled())
}

// submit repeats a request until it is applied. Then an engine may be replaced, which must change no outcome.
func (a *admin) submit(what string, ask func() error) {
	a.tell("--", "administrator: %s", what)
	before := a.cover["admin.applied"]
	applied := func() bool { return a.cover["admin.applied"] > before }
	a.expect(a.within(time.Minute, func() bool {
		if !applied() && ask() == nil {
			token := a.tokens
			a.within(promptly, func() bool { return a.asked[token].node == nil })
		}
		return applied()
	}), "%q is accepted", what)
	if a.r.IntN(5) == 0 {
		a.runUntil(a.now + upTo(a.r, 300*time.Millisecond))
		_ = pick(a.r, a.nodes...).killEngine("replaced") // it may not be back from the last time
	}
}

// say gives a command of the language.
func (a *admin) say(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	a.submit(line, func() error { return a.do(line) })
}

// operate waits for the end of an operation, and says whether it succeeded.
func (a *admin) operate(format string, args ...any) bool {
	a.say(format, args...)
	var op *v1.Operation
	ended := a.within(2*time.Minute, func() bool {
		if all := a.state().GetOperations(); len(all) > 0 {
			op = all[len(all)-1]
		}
		return op.GetState() != v1.OperationState_OPERATION_STATE_RUNNING
	})
	a.expect(ended, "the operation ends: %s", op.GetMessage())
	a.tell("--", "%s: %s", op.GetState(), op.GetMessage())
	return op.GetState() == v1.OperationState_OPERATION_STATE_DONE
}

// must carries out an operation on the group that has no reason to fail.
func (a *admin) must(verb string) {
	a.expect(a.operate("%s %s", verb, a.g.GetName()), "%s succeeds", verb)
}

// apply the group as it was at the start, with a change.
func (a *admin) apply(what string, change func(*v1.Group)) {
	a.submit("apply "+what, func() error { return a.reconfigure(a.g, change) })
}

// parts of the group that can be started.
func (a *admin) parts() []*v1.Resource {
	return slices.DeleteFunc(slices.Clone(a.g.GetResources()),
		func(r *v1.Resource) bool { return persistent(r.GetName()) })
}

func (a *admin) aListedNode() *node { return a.byName[pick(a.r, a.g.GetSystemList()...)] }

// home is where something of a group runs; empty: nowhere.
func (a *admin) home(g *v1.Group) string {
	for _, n := range a.nodes {
		if n.host.alive(g.GetName()) {
			return n.name
		}
	}
	return ""
}

// startsFail has the first resource of the group fail to start on all nodes, or no longer.
func (a *admin) startsFail(fail bool) {
	a.tell("--", "starts of %s fail: %v", a.g.GetName(), fail)
	for _, n := range a.nodes {
		n.host.service(a.g.GetName(), a.parts()[0].GetName()).behaviour.onlineFails = fail
	}
}
