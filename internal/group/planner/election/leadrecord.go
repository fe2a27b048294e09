package election

import (
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
)

// noteLead keeps the record of the leader on its node h.
func noteLead(w *model.Instance, h *model.Spot) {
	switch {
	case w.Tally != nil && h.Order != nil:
		placement.Record(w).Begin(h.Node, w.Tally)
	case w.Leads(h):
		placement.Record(w).Follow(h.Node, w.LeaderStatus(h).GetBid())
	}
}

// noteDemotion remembers since when the last leader is a follower again, and where its data ends.
func noteDemotion(w *model.Instance) {
	b := w.Book
	if sp := w.Spot(b.LastOnline); sp != nil && b.DemotedMs == 0 && w.NotClear(sp) == "" {
		b.DemotedMs = max(w.NowMs, 1)
	}
	if sp := w.Spot(b.GetLead().GetNode()); sp != nil && w.NotClear(sp) == "" {
		placement.Record(w).NoteEnd()
	}
}
