package groupcmd

import (
	"fmt"
	"io"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// leaderNote says in one line how a leader replicates, and what its loss would mean.
func leaderNote(lead *v1.Leadership) string {
	note := lead.GetFailover()
	if lead != nil && lead.GetSuccessor() == "" && !lead.GetManual() {
		note = "no copy can take over" // the conditions have the reason
	}
	if mode := kit.Word(lead.GetReplication()); mode != "" {
		return mode + "; " + note
	}
	return note
}

func writeFollowers(w io.Writer, lead *v1.Leadership) {
	rows := [][]string{{"NODE", "STATE", "BEHIND", "SYNCHRONOUS"}}
	for _, f := range lead.GetFollowers() {
		state, behind, synchronous := kit.Word(f.GetState()), "", "no"
		if state == "" {
			state = "not connected"
		}
		if f.GetPosition() != 0 {
			behind = kit.Size(int64(lead.GetPosition() - min(lead.GetPosition(), f.GetPosition())))
		}
		if slices.Contains(lead.GetSynchronous(), f.GetNode()) {
			synchronous = "yes"
		}
		rows = append(rows, []string{f.GetNode(), state, behind, synchronous})
	}
	kit.Section(w, "Followers", rows...)
}

func writeSimulatedLosses(w io.Writer, groups []*v1.SimulatedGroup) {
	for _, g := range groups {
		if g.GetLoss() != "" {
			fmt.Fprintf(w, "\nData can be lost: %s on %s may lack %s.\n", g.GetGroup(), g.GetAfter(), g.GetLoss())
		}
	}
}
