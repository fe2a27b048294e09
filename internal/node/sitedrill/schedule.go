package sitedrill

import (
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// window is how long after its time a scheduled drill may still begin. Others may be ahead of it on its node.
const window = 3 * time.Hour

// patience is how long a scheduled drill waits for a site that could not start the group, as during its boot.
const patience = 2 * time.Hour

// Begin is the command that begins a drill.
func Begin(d *v1.SiteDrill) *statepb.Command {
	return command(&statepb.ChangeSites{What: &statepb.ChangeSites_BeginDrill{BeginDrill: d}})
}

// Cancel is the command that asks a group's running drill to end.
func Cancel(group string) *statepb.Command {
	return command(&statepb.ChangeSites{What: &statepb.ChangeSites_CancelDrill{CancelDrill: group}})
}

// End is the command that records a drill's result.
func End(d *v1.SiteDrill) *statepb.Command {
	return command(&statepb.ChangeSites{What: &statepb.ChangeSites_EndDrill{EndDrill: d}})
}

func command(c *statepb.ChangeSites) *statepb.Command {
	return &statepb.Command{Change: &statepb.Command_ChangeSites{ChangeSites: c}}
}

// Newest drill of a group; nil: it has none.
func Newest(s *statepb.State, group string) *v1.SiteDrill {
	return state.LastDrill(s, group, state.DrillRunning, state.DrillPassed, state.DrillFailed, state.DrillCancelled)
}

// ChooseNode prefers the one that a takeover would use. On any other, the drill finds out what it lacks.
func ChooseNode(s *statepb.State, group string) string {
	here := planner.Globals(s, planner.Env{Seeded: true})[group]
	for _, node := range slices.Concat([]string{here.Target}, here.ReadyNodes, s.GetGroups()[group].GetSystemList()) {
		if state.MemberOf(s, node) != nil {
			return node
		}
	}
	return ""
}

// Due returns a scheduled drill that should begin now; nil: none should.
func Due(s *statepb.State, now time.Time) *v1.SiteDrill {
	for _, group := range state.SortedKeys(s.GetSites().GetTickets()) {
		at, err := time.Parse(state.DrillTimeLayout, s.GetGroups()[group].GetSiteDrillAt())
		if err != nil || state.HoldsTicket(s, group) {
			continue
		}
		due := time.Date(now.Year(), now.Month(), now.Day(), at.Hour(), at.Minute(), 0, 0, now.Location())
		if due.After(now) {
			due = due.AddDate(0, 0, -1)
		}
		if now.Sub(due) >= window || Newest(s, group).GetStartedMs() >= due.UnixMilli() {
			continue
		}
		if now.Sub(due) < patience && planner.Globals(s, planner.Env{Seeded: true})[group].CannotStart != "" {
			continue
		}
		if node := ChooseNode(s, group); state.MayDrill(s, group, node) == nil {
			return &v1.SiteDrill{Group: group, Node: node, Scheduled: true}
		}
	}
	return nil
}
