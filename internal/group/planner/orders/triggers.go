package orders

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// Triggers that the planner has run. Those about transitions of resources and
// nodes are added where these are applied (package state), since the planner sees no transitions.

// TellTimeout is how long a trigger may run that nobody waits for.
const TellTimeout = 5 * time.Minute

// Tell runs a trigger that nobody waits for.
func Tell(gr *model.Group, trigger, node string, facts map[string]string) {
	if node == "" || !gr.Enables(trigger) {
		return
	}
	gr.Plan.Triggers = append(gr.Plan.Triggers, &statepb.TriggerRun{
		Trigger: trigger, Node: node, Group: gr.Config.GetName(), Facts: facts,
		Program: state.TriggerProgram(gr.State, gr.Config, trigger), Timeout: durationpb.New(TellTimeout),
		ClockMs: gr.NowMs,
	})
}

// Lowest is the member that runs what any member can run.
func Lowest(p *model.Pass) string {
	for _, m := range p.State.GetView().GetMembers() {
		if p.State.GetNodeStatus()[m.GetNode()].GetPhase() == statepb.NodePhase_NODE_PHASE_RUNNING {
			return m.GetNode()
		}
	}
	return ""
}

// timeout of a trigger that is waited for.
func timeout(gr *model.Group, trigger string) *durationpb.Duration {
	own, unset := gr.Config.GetPreOnlineTimeout(), gr.Unset.Group.GetPreOnlineTimeout()
	switch trigger {
	case model.PreOffline:
		own, unset = gr.Config.GetPreOfflineTimeout(), gr.Unset.Group.GetPreOfflineTimeout()
	case model.PreSwitch:
		own, unset = gr.Config.GetPreSwitchTimeout(), gr.Unset.Group.GetPreSwitchTimeout()
	}
	if own != nil {
		return own
	}
	return unset
}

// A gate is how a trigger stands that is run before something is done.
type gate struct {
	// What is waited for; empty: it is over.
	Waits string
	// It ended well.
	Passed bool
	// How it ended, if not well.
	Why string
}

// Before runs a trigger on a node and waits for its end or its time-out. It is called in
// each pass until then, and a run of which it is not called any more is forgotten ([ForgetRun]): what it was run for is
// not due any more.
func Before(w *model.Instance, trigger, node string, facts map[string]string) gate {
	if !w.Enables(trigger) {
		return gate{Passed: true}
	}
	w.Gated = true
	if w.Run.GetTrigger() != trigger || w.Run.GetNode() != node {
		if w.NewRun == 0 {
			dropRun(w)
			w.Plan.Triggers = append(w.Plan.Triggers, &statepb.TriggerRun{
				Trigger: trigger, Node: node, Group: w.Config.GetName(), Facts: facts, Blocking: true,
				Program: state.TriggerProgram(w.State, w.Config, trigger), Timeout: timeout(w.Group, trigger),
				ClockMs: w.NowMs,
			})
			w.NewRun = uint32(len(w.Plan.Triggers))
		}
		return awaiting(w, trigger, node)
	}
	return outcome(w)
}

func awaiting(w *model.Instance, trigger, node string) gate {
	return gate{Waits: fmt.Sprintf("%s of %s runs on %s", trigger, w.Config.GetName(), node)}
}

// outcome of the run that is waited for. One that is over is dropped.
func outcome(w *model.Instance) gate {
	run, trigger, node := w.Run, w.Run.GetTrigger(), w.Run.GetNode()
	if !run.GetEnded() {
		if !w.Due(run.GetClockMs() + timeout(w.Group, trigger).AsDuration().Milliseconds()) {
			return awaiting(w, trigger, node)
		}
		dropRun(w) // before its node could say so
		w.Event(v1.Severity_SEVERITY_WARNING, "trigger.failed",
			node, fmt.Sprintf("trigger %s on %s: it did not end within %v",
				trigger, node, timeout(w.Group, trigger).AsDuration()))
		return gate{Why: fmt.Sprintf("%s of %s took too long on %s", trigger, w.Config.GetName(), node)}
	}
	dropRun(w)
	if run.GetExitStatus() == 0 {
		return gate{Passed: true}
	}
	why := fmt.Sprintf("%s of %s failed on %s (exit status %d)", trigger, w.Config.GetName(), node, run.GetExitStatus())
	if said := run.GetMessage(); said != "" {
		why += ": " + said[strings.LastIndexByte(said, '\n')+1:] // the event has all lines
	}
	return gate{Why: why}
}

// dropRun: the run that was waited for is over.
func dropRun(w *model.Instance) {
	if w.Book.GetTrigger() != 0 {
		w.Plan.TriggersSeen = append(w.Plan.TriggersSeen, w.Book.GetTrigger())
	}
	if w.Run != nil && w.Book.Waiting == awaiting(w, w.Run.GetTrigger(), w.Run.GetNode()).Waits {
		w.Book.Waiting = ""
	}
	w.Book.Trigger, w.Run = 0, nil
}

// ForgetRun: nobody has asked in this pass for the trigger that was waited for.
func ForgetRun(w *model.Instance) {
	if !w.Gated && w.Book.GetTrigger() != 0 {
		dropRun(w)
	}
}

// MayGoOff says whether preoffline is over, so that the instance can be taken offline there.
func MayGoOff(w *model.Instance, sp *model.Spot, why string) bool {
	if !sp.Member || w.Book.GetParting() != "" && sp == w.Home() { // while it parts, that is over
		return true
	}
	if g := Before(w, model.PreOffline, sp.Node, map[string]string{state.FactWhy: why}); g.Waits != "" {
		w.Book.Waiting = g.Waits
		return false
	}
	return true
}

// WentOff runs postoffline where the instance has gone offline.
func WentOff(w *model.Instance) {
	w.Book.GoingOff = slices.DeleteFunc(w.Book.GoingOff, func(n string) bool {
		sp := w.Spot(n)
		if sp == nil || !sp.Member || sp.Want() != model.WantOffline {
			return true
		}
		if sp.Runs() || !sp.Confirmed() {
			return false
		}
		Tell(w.Group, model.PostOffline, n, nil)
		return true
	})
}

// Violated tells of something that runs where it must not, unless that is ending already.
func Violated(w *model.Instance, sp *model.Spot, why string) {
	if w.Leaves(sp) {
		return
	}
	w.Event(v1.Severity_SEVERITY_CRITICAL, "group.violation", sp.Node, why)
	Tell(w.Group, model.Violation, sp.Node, nil)
}
