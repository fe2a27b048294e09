package model

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

const (
	WantOnline  = v1.Want_WANT_ONLINE
	WantOffline = v1.Want_WANT_OFFLINE
	WantNothing = v1.Want_WANT_NOTHING
)

// Status of a resource there, as reported; nil: never.
func (w *Instance) Status(sp *Spot, i int) *v1.ResourceStatus {
	return sp.On.GetResources()[w.Resources[i].Name]
}

func (sp *Spot) note(i int, r *Resource, st *v1.ResourceStatus) {
	if r.Persistent() {
		if s := st.GetState(); s == v1.ResourceState_RESOURCE_STATE_OFFLINE ||
			s == v1.ResourceState_RESOURCE_STATE_FAULTED {
			sp.Down = append(sp.Down, i)
		}
		return
	}
	// One that waits to be restarted has died while the group was frozen: its agent tries that first.
	if st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED &&
		st.GetActivity() != v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE {
		sp.Faulted = append(sp.Faulted, i)
	}
	if st.GetAdminWait() != v1.AdminWait_ADMIN_WAIT_UNSPECIFIED {
		sp.Waiting = append(sp.Waiting, i)
	}
	if st.GetVerdict() == v1.Verdict_VERDICT_HALT_ABORTED && Idle(st) {
		sp.Aborted = append(sp.Aborted, i)
	}
	if st.GetIntentional() && st.GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE && Idle(st) {
		sp.absent = append(sp.absent, i)
	}
	if !r.Counts() {
		return
	}
	if st.GetUnableToOffline() {
		sp.Stuck = append(sp.Stuck, i)
	}
	if !Idle(st) {
		sp.Moving = append(sp.Moving, i)
	}
	switch st.GetState() {
	case v1.ResourceState_RESOURCE_STATE_ONLINE:
		sp.Online = append(sp.Online, i)
	case v1.ResourceState_RESOURCE_STATE_OFFLINE, v1.ResourceState_RESOURCE_STATE_FAULTED:
	default:
		sp.Unknown = append(sp.Unknown, i)
	}
}

func Idle(st *v1.ResourceStatus) bool {
	a := st.GetActivity()
	return a == v1.ResourceActivity_RESOURCE_ACTIVITY_UNSPECIFIED || a == v1.ResourceActivity_RESOURCE_ACTIVITY_NONE
}

// Want is what is wanted of the group there, this pass included.
func (sp *Spot) Want() v1.Want {
	if sp.Order != nil {
		return sp.Order.GetWant()
	}
	return sp.On.GetWant()
}

func (sp *Spot) ResourceWants() map[string]v1.Want {
	if sp.Order != nil {
		return sp.Order.GetResourceWants()
	}
	return sp.On.GetResourceWants()
}

// Held are the resources that stay offline there until an administrator says otherwise.
func (sp *Spot) Held() []string {
	if sp.Order != nil {
		return sp.Order.GetHeldResources()
	}
	return sp.On.GetHeldResources()
}

// Alone returns a resource that is wanted online there though the group is not; empty: none.
func (sp *Spot) Alone() string {
	if sp.Want() == WantOnline {
		return ""
	}
	wants := sp.ResourceWants()
	for _, name := range state.SortedKeys(wants) {
		if wants[name] == WantOnline {
			return name
		}
	}
	return ""
}

// Confirmed: the node has seen its newest order, and what it reported came after that.
func (sp *Spot) Confirmed() bool {
	return sp.Order == nil && sp.On.GetReportedIntent() == sp.On.GetIntent()
}

// Running are the resources that are online there or on their way.
func (sp *Spot) Running() []int {
	at := append(slices.Clone(sp.Online), sp.Moving...)
	slices.Sort(at)
	return slices.Compact(at)
}

// Leaves: all that runs of the group there is on its way offline by itself, as what has outlived the end of its node's
// lease.
func (w *Instance) Leaves(sp *Spot) bool {
	return !slices.ContainsFunc(sp.Running(), func(i int) bool {
		switch w.Status(sp, i).GetActivity() {
		case v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_OFFLINE, v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE,
			v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN:
			return false
		}
		return true
	})
}

// Runs: something of the group is online there, or may be.
func (sp *Spot) Runs() bool { return len(sp.Online)+len(sp.Moving)+len(sp.Stuck) > 0 }

func (w *Instance) Position(name string) int {
	for i := range w.Resources {
		if w.Resources[i].Name == name {
			return i
		}
	}
	return -1
}

// NotClear says why something of the group may run on that node, or be
// started there by an order that is on its way; empty: the node is clear (P2).
func (w *Instance) NotClear(sp *Spot) string {
	if sp.hearsay {
		w.Study(sp)
	}
	switch {
	case sp.Fence != nil:
		return w.NotProven(sp)
	case !sp.Member:
		return ""
	case sp.On == nil || !sp.On.GetProbed() && !sp.On.GetVouched():
		return w.NotProbed(sp)
	case w.MustWait(sp) != "":
		return w.MustWait(sp)
	case len(sp.Stuck) > 0:
		return w.StuckSentence(sp)
	case sp.Want() == WantOnline:
		return fmt.Sprintf("%s is wanted online on %s", w.Config.GetName(), sp.Node)
	case sp.Alone() != "":
		return fmt.Sprintf("%s is wanted online on %s by itself", sp.Alone(), sp.Node)
	case sp.Want() == WantOffline && (sp.Runs() || !sp.Confirmed()):
		// One sentence for the whole way down: each new one costs a commit just when time matters.
		return fmt.Sprintf("%s is going offline on %s", w.Config.GetName(), sp.Node)
	case sp.Runs():
		return fmt.Sprintf("%s running on %s", w.AreNames(sp.Running()), sp.Node)
	case w.Untold(sp) != "":
		return w.Untold(sp)
	case len(sp.Unknown) > 0 && !sp.On.GetVouched():
		return fmt.Sprintf("%s cannot tell the state of %s", sp.Node, w.Names(sp.Unknown))
	case !sp.Confirmed():
		return fmt.Sprintf("%s has not yet confirmed its newest order about %s", sp.Node, w.Config.GetName())
	}
	return ""
}

// Untold says that nobody can tell whether the instance runs there, as it has not been looked after by an order since;
// empty: it is known.
func (w *Instance) Untold(sp *Spot) string {
	if !sp.Member || sp.On == nil || sp.On.GetVouched() || sp.Runs() || !sp.Confirmed() || sp.Want() == WantOnline {
		return ""
	}
	return state.Untold(w.Config, sp.On, sp.Node)
}

// UntoldAnywhere is untold of the first such node. The instance can start nowhere then, so nothing may move it.
func (w *Instance) UntoldAnywhere() string {
	for _, sp := range w.Spots {
		if why := w.Untold(sp); why != "" {
			return why
		}
	}
	return ""
}

// NotProven says what is missing of the proof that a lost node runs nothing of the group.
func (w *Instance) NotProven(sp *Spot) string {
	node, f := sp.Node, sp.Fence
	if sp.On.GetDetached() {
		return w.Detached(sp)
	}
	need := state.Requirement(w.State.GetTypes(), w.Config)
	if state.Awaits(sp.On) && state.Suffices(need, statepb.Proof_PROOF_TIME) {
		// it was on its way there while it ran, and may come after its guard has stopped everything
		need = v1.Takeover_TAKEOVER_POWER
	}
	if state.Suffices(need, statepb.Proof_PROOF_TIME) {
		return fmt.Sprintf("%s was evicted in epoch %d and is not yet proven to have stopped", node, f.GetEpoch())
	}
	if f.GetCut() && state.Suffices(need, statepb.Proof_PROOF_STORAGE) {
		return fmt.Sprintf("%s was evicted in epoch %d and is cut off from its storage; "+
			"it is not yet proven that nothing runs there", node, f.GetEpoch())
	}
	text := fmt.Sprintf("%s was evicted in epoch %d and %s waits until it is proven off: takeover of %s requires %s",
		node, f.GetEpoch(), w.Config.GetName(), w.Config.GetName(), TakeoverWord(need))
	if r := state.SharesData(w.State.GetTypes(), w.Config); r != nil &&
		w.Config.GetTakeover() == v1.Takeover_TAKEOVER_UNSPECIFIED {
		text += fmt.Sprintf(", as %s writes data that other nodes can reach", r.GetName())
	}
	op, _ := state.FenceOf(w.State, node, f.GetRaftId())
	byHand := "; if you are sure that it is off: holdfast node confirm-down " + node
	switch op.GetResult() {
	case v1.FenceResult_FENCE_RESULT_RUNNING:
		return text + "; " + op.GetBy() + " switches it off"
	case v1.FenceResult_FENCE_RESULT_FAILED:
		return text + "; switching it off has failed and is tried again (holdfast fence history)" + byHand
	case v1.FenceResult_FENCE_RESULT_STORAGE:
		return text + "; it is cut off from its storage, but may still run, " +
			"and switching it off is tried again (holdfast fence history)" + byHand
	case v1.FenceResult_FENCE_RESULT_LIED:
		return text + "; its fence agents say that it is off, but it is alive (holdfast fence history)"
	}
	if len(w.State.GetNodes()[node].GetFenceLevels()) == 0 {
		return text + "; it has no fence levels, so that nothing can switch it off" + byHand
	}
	return text
}

// Detached says that the group goes on there without the cluster.
func (w *Instance) Detached(sp *Spot) string {
	if sp.Member {
		return fmt.Sprintf("%s is back, and has not yet probed its detached group %s", sp.Node, w.Config.GetName())
	}
	return fmt.Sprintf("%s still runs on %s, which was detached: start it again, or if you are sure that it is off: "+
		"holdfast node confirm-down %s", w.Config.GetName(), sp.Node, sp.Node)
}

func (w *Instance) StuckSentence(sp *Spot) string {
	r, because := w.Resources[sp.Stuck[0]].Name, ""
	if m := w.Status(sp, sp.Stuck[0]).GetMessage(); m != "" {
		because = " (" + m + ")"
	}
	return fmt.Sprintf("%s on %s could not be taken offline%s; something of it may still run: "+
		"make sure on %s that nothing of it runs, then holdfast resource clear %s --node %s",
		r, sp.Node, because, sp.Node, r, sp.Node)
}

// Hindrance is what is in the way of a group on the node where it is wanted online.
func (w *Instance) Hindrance(sp *Spot) string {
	if len(sp.Stuck) == 0 {
		return ""
	}
	return w.StuckSentence(sp)
}

// Blocked returns the first reason for which no node may be ordered online,
// not counting except.
func (w *Instance) Blocked(except *Spot) string {
	if w.Permit.Lacks != "" { // P12
		return w.Permit.Lacks
	}
	for _, sp := range w.Spots {
		if sp == except {
			continue
		}
		if why := w.NotClear(sp); why != "" {
			return why
		}
	}
	return ""
}

// Rival says what is known to run of the group on another node than h, or may run at another site.
func (w *Instance) Rival(h *Spot) string {
	if w.Permit.Lacks != "" { // P12
		return w.Permit.Lacks
	}
	for _, sp := range w.Spots {
		if sp == h || !sp.Member && sp.Fence == nil {
			continue
		}
		if why := w.NotClear(sp); sp.Runs() {
			return why
		}
	}
	return ""
}

// Names joins up to three names of resources.
func (w *Instance) Names(at []int) string {
	var s []string
	for _, i := range at {
		s = append(s, w.Resources[i].Name)
	}
	return List(s)
}

func (w *Instance) AreNames(at []int) string {
	if len(at) == 1 {
		return w.Names(at) + " is"
	}
	return w.Names(at) + " are"
}

// List joins up to three names as a sentence has them.
func List(names []string) string {
	return human.ShortList(names, 3)
}

func TakeoverWord(t v1.Takeover) string {
	return strings.ToLower(strings.TrimPrefix(t.String(), "TAKEOVER_"))
}

// IsActive: something of the group runs there, or is ordered to.
func (sp *Spot) IsActive() bool { return sp.Runs() || sp.Want() == WantOnline || sp.Alone() != "" }

func AppendNew(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
