package migration

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
	"github.com/holdfast-ha/holdfast/internal/group/planner/orders"
	"github.com/holdfast-ha/holdfast/internal/group/planner/placement"
	"github.com/holdfast-ha/holdfast/internal/group/planner/refusal"
)

// The steps of a migration before anything moves: its turn, the target's room, and the order to send. Evacuations take
// them without an operation on the group; book.migrates_to says where the instance is bound.

func countTraffic(t *model.Traffic, from, to string) {
	t.From[from]++
	t.To[to]++
}

// queued says why a migration between two nodes has to wait; empty: it is its turn.
func queued(p *model.Pass, from, to string) string {
	if p.Traffic == nil {
		p.Traffic = &model.Traffic{From: map[string]uint32{}, To: map[string]uint32{}}
		for _, gr := range p.Groups {
			for _, w := range gr.Instances {
				if sp := w.Awaited(); sp != nil && gr.Frozen() == "" {
					countTraffic(p.Traffic, sp.Migration().GetPeer(), sp.Node)
				}
			}
		}
	}
	most := model.Value(p.State.GetCluster().MigrationsPerNode, p.Unset.Cluster.MigrationsPerNode)
	switch {
	case p.Traffic.From[from] >= most:
		return fmt.Sprintf("it waits for its turn: migrationsPerNode lets %d leave %s at once", most, from)
	case p.Traffic.To[to] >= most:
		return fmt.Sprintf("it waits for its turn: migrationsPerNode lets %d arrive at %s at once", most, to)
	}
	return ""
}

// Depart takes the steps up to the order to send.
func Depart(w *model.Instance, h *model.Spot) {
	b, g := w.Book, w.Config.GetName()
	to := w.Spot(b.GetMigratesTo())
	switch {
	case h.Takes(model.Send) || !h.Member:
	case to == nil || !to.Member:
		stay(w, b.GetMigratesTo()+" was lost")
	case !w.Complete(h):
		stay(w, fmt.Sprintf("it is not wholly online on %s any more", h.Node))
	case inVain(w, h, to.Node):
		stay(w, to.Node+" is being stopped")
	case !to.Takes(model.Await):
		if no := placement.Reject(w, to, true); no != nil {
			stay(w, no.Text())
		} else if why := w.NotClear(to); why != "" {
			stay(w, why)
		} else if b.Waiting = queued(w.Pass, h.Node, to.Node); b.Waiting == "" {
			Reserve(w, h, to)
			b.Waiting = onItsWay(w, h.Node, to.Node)
		}
	case w.Transit(to) == declined:
		stay(w, cmp.Or(w.Said(to), to.Node+" can't take it"))
	case to.Confirmed() && inFlight(w, to): // it has a lease
		move(w, h, model.WantOnline, model.Send, to.Node)
		h.Order.Migration.Bandwidth = w.Op.GetBandwidth()
		orders.Decided(w.Group, fmt.Sprintf("move %s from %s to %s", g, h.Node, to.Node), h.Node, nil,
			to.Node+" is ready for it")
		fallthrough
	default:
		b.Waiting = onItsWay(w, h.Node, to.Node)
	}
}

// inVain: the target of a migration is being stopped, and would have to send the instance back. A source that is
// being stopped as well goes on: its alternative is a boot.
func inVain(w *model.Instance, source *model.Spot, target string) bool {
	return isStopping(w.Pass, target) && !isStopping(w.Pass, source.Node)
}

// isStopping says whether a node leaves the cluster, and is not only evacuated.
func isStopping(p *model.Pass, node string) bool {
	l, leaving := p.Leaving[node]
	return leaving && !l.Stays
}

// Recall cancels a migration that is being sent in vain, as an administrator's cancel does.
func Recall(w *model.Instance, h *model.Spot) {
	if h == nil || !h.Member || !h.Takes(model.Send) || w.State.GetProtocol() < state.CancelProtocol {
		return
	}
	m := h.Migration()
	copying := h.Confirmed() && inFlight(w, h) && w.Transit(h) != held
	if m.GetCancelled() || !copying || !inVain(w, h, m.GetPeer()) {
		return
	}
	move(w, h, model.WantOnline, model.Send, m.GetPeer())
	h.Order.Migration.Bandwidth = m.GetBandwidth()
	h.Order.Migration.Cancelled = true
	orders.Decided(w.Group, "cancel the migration of "+w.Config.GetName(), h.Node, nil, whyCancelled(w, h))
}

// whyCancelled says why the order to send was cancelled.
func whyCancelled(w *model.Instance, h *model.Spot) string {
	if target := h.Migration().GetPeer(); inVain(w, h, target) {
		return target + " is being stopped"
	}
	return state.Cancelled
}

// MovesLive has an evacuation migrate the instance, now or when it is its turn. False: it can only be stopped and
// started.
func MovesLive(w *model.Instance, h *model.Spot, evacuation uint64) bool {
	if !movable(w) || w.Config.GetParallel() || w.Op != nil || w.SwitchedOff() != "" ||
		refusal.ForDependents(w, &v1.Operation{Kind: model.OpMigrate}) != "" {
		return false
	}
	if h.Takes(model.Receive) && (inFlight(w, h) || len(h.Moving) > 0) {
		return true // it has just come, and is not online yet
	}
	if !w.Complete(h) {
		return false
	}
	nodes := slices.DeleteFunc(w.Others(h), func(n string) bool { return refusal.Immovable(w, w.Spot(n)) != "" })
	to := placement.Choose(w, placement.ByFailOver(w, nodes, "system list"), false).To
	if to == nil && isStopping(w.Pass, h.Node) && len(w.Evacuations) > 0 { // else it would be booted there
		w.MayReturn = true
		to = placement.Choose(w, placement.ByFailOver(w, nodes, "system list"), false).To
	}
	switch {
	case to == nil:
		return false
	case tidying(w, h) || queued(w.Pass, h.Node, to.Node) != "":
		return true
	case w.NotClear(to) != "":
		return false
	}
	w.Book.MigratesAgain = w.Book.GetEvacuation() == evacuation
	w.Book.MigratesTo, w.Book.Stayed, w.Book.Evacuation = to.Node, "", evacuation
	Depart(w, h)
	return true
}

// LeavesLive migrates the instance off a node that is being stopped. It tries twice, since another link or another
// target may work. Then the instance is stopped and started like any other: its node goes in any case.
func LeavesLive(w *model.Instance, h *model.Spot) bool {
	i := slices.IndexFunc(w.Stops, func(s *model.NodeStop) bool { return s.Op.GetNode() == h.Node })
	administered := w.RunningOperation().GetKind() == model.OpMigrate
	if w.Book.GetMigratesTo() != "" && !administered {
		Depart(w, h) // if this try ends here, the next one follows in the same plan (P4)
	}
	switch {
	case w.Book.GetMigratesTo() != "":
		return true
	case administered && w.Awaited() != nil:
		return true // an administrator moves it already
	case i < 0 || w.Book.GetParting() != "" || w.Departing(h):
		return false
	}
	b, stop := w.Book, w.Stops[i].Op.GetId()
	switch {
	case b.GetEvacuation() != stop:
	case b.GetStayed() == "":
		return false
	case !backAfterMigration(w, h):
		return true
	case b.GetMigratesAgain() || state.MigrationCancelled(b):
		return false
	}
	return MovesLive(w, h, stop)
}

// backAfterMigration: the source has followed the order that ended a failed migration.
func backAfterMigration(w *model.Instance, h *model.Spot) bool {
	return h.Order == nil && h.Confirmed() && len(h.Moving) == 0 && !h.Takes(model.Send)
}

// ServesGuest says which guest needs this group on a node that is being stopped; empty: none does. The group must not
// even begin to part before that guest has migrated or is being stopped: a guest that loses a child is shut down.
func ServesGuest(gr *model.Group, node string) string {
	for _, d := range gr.Parents {
		p := d.Parent.At(node)
		if d.Offline() || !d.Matches(node, node) || p == nil || d.Parent.Frozen() != "" || p.Held != "" {
			continue
		}
		sp := p.Spot(node)
		here := sp.Want() == model.WantOnline && p.Book.GetParting() == "" && !p.LeftRunning(sp)
		if movable(p) && (here || sp.Takes(model.Await) || sp.Takes(model.Sent)) {
			return fmt.Sprintf("%s, which requires %s, leaves %s first", p.Config.GetName(), gr.Config.GetName(), node)
		}
		if why := ServesGuest(d.Parent, node); here && why != "" {
			return why
		}
	}
	return ""
}

// movable: the group is one resource that can move while it runs, and others that run on any node.
func movable(w *model.Instance) bool {
	movers := 0
	for i := range w.Resources {
		if w.Resources[i].Migrates {
			movers++
		} else if w.Resources[i].Counts() {
			return false
		}
	}
	return movers == 1
}
