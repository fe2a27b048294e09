package model

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Holds: a temporary freeze holds. One that has run out has ended in this very pass.
func (p *Pass) Holds(f *statepb.Freeze) bool {
	return f != nil && (f.GetUntilClockMs() == 0 || !p.Due(f.GetUntilClockMs()))
}

// Frozen says why nothing is done with the group; empty: it is not frozen (P5).
func (gr *Group) Frozen() string {
	g := gr.Config.GetName()
	switch {
	case gr.Config.GetFrozen():
		return fmt.Sprintf("%s is frozen: holdfast group unfreeze %s", g, g)
	case gr.Holds(gr.GroupStatus.GetFreeze()):
		return fmt.Sprintf("%s is frozen for a time: holdfast group unfreeze %s", g, g)
	}
	return ""
}

// SwitchedOff says that the group neither starts nor moves by itself, and why; empty: it does.
func (gr *Group) SwitchedOff() string {
	if gr.Off == "" {
		return ""
	}
	return fmt.Sprintf("switching of %s is off (%s): holdfast group switching on %s",
		gr.Config.GetName(), gr.Off, gr.Config.GetName())
}

// DisabledOn says why the group may not run on that node; empty: it may.
func (w *Instance) DisabledOn(sp *Spot) string {
	if why := w.GroupStatus.GetDisabled()[sp.Node]; why != "" {
		return why
	}
	if sp.Place != nil && sp.Place.GetDisabled() != "" {
		return sp.Place.GetDisabled()
	}
	if slices.Contains(w.Config.GetDisabledNodes(), sp.Node) {
		return "disabledNodes"
	}
	return ""
}

// MustWait says that something of the group waits for a person there; empty:
// nothing does. Nothing is ordered of it there before.
func (w *Instance) MustWait(sp *Spot) string {
	switch {
	case !sp.Member:
	case len(sp.Waiting) > 0:
		r := w.Resources[sp.Waiting[0]].Name
		return fmt.Sprintf("%s on %s waits for an administrator (%s): holdfast resource clear-admin-wait %s --node %s",
			r, sp.Node, adminWaits[w.Status(sp, sp.Waiting[0]).GetAdminWait()], r, sp.Node)
	case len(sp.Aborted) > 0 && sp.Confirmed():
		return fmt.Sprintf("taking %s offline on %s stopped half-way at %s: repair that, then repeat it with "+
			"holdfast group offline %s --node %s (--force: whatever still fails)",
			w.Config.GetName(), sp.Node, w.Resources[sp.Aborted[0]].Name, w.Config.GetName(), sp.Node)
	}
	return ""
}

var adminWaits = map[v1.AdminWait]string{
	v1.AdminWait_ADMIN_WAIT_OFFLINE_HUNG:        "offline took too long",
	v1.AdminWait_ADMIN_WAIT_OFFLINE_INEFFECTIVE: "offline had no effect",
	v1.AdminWait_ADMIN_WAIT_ONLINE_HUNG:         "online took too long",
	v1.AdminWait_ADMIN_WAIT_ONLINE_INEFFECTIVE:  "online had no effect",
	v1.AdminWait_ADMIN_WAIT_UNEXPECTED_OFFLINE:  "it went offline by itself",
	v1.AdminWait_ADMIN_WAIT_MONITOR_HUNG:        "its monitor took too long",
}

// WaitsForPerson says what of the instance waits for a person; empty: nothing does.
func (w *Instance) WaitsForPerson() string {
	for _, sp := range w.Spots {
		if why := w.MustWait(sp); why != "" {
			return why
		}
	}
	return ""
}
