package planner

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// The steps of a migration before anything moves: its turn, the target's room, and the order to send. Evacuations take
// them without an operation on the group; book.migrates_to says where the instance is bound.

// traffic counts the migrations that leave each node, and that arrive at it.
type traffic struct{ from, to map[string]uint32 }

func (t *traffic) add(from, to string) {
	t.from[from]++
	t.to[to]++
}

// queued says why a migration between two nodes has to wait; empty: it is its turn.
func (p *pass) queued(from, to string) string {
	if p.traffic == nil {
		p.traffic = &traffic{map[string]uint32{}, map[string]uint32{}}
		for _, gr := range p.groups {
			for _, w := range gr.instances {
				if sp := w.awaited(); sp != nil && gr.frozen() == "" {
					p.traffic.add(sp.migration().GetPeer(), sp.node)
				}
			}
		}
	}
	most := value(p.s.GetCluster().MigrationsPerNode, p.unset.cluster.MigrationsPerNode)
	switch {
	case p.traffic.from[from] >= most:
		return fmt.Sprintf("it waits for its turn: migrationsPerNode lets %d leave %s at once", most, from)
	case p.traffic.to[to] >= most:
		return fmt.Sprintf("it waits for its turn: migrationsPerNode lets %d arrive at %s at once", most, to)
	}
	return ""
}

// depart takes the steps up to the order to send.
func (w *work) depart(h *spot) {
	b, g := w.book, w.g.GetName()
	to := w.spot(b.GetMigratesTo())
	switch {
	case h.takes(send) || !h.member:
	case to == nil || !to.member:
		w.stay(b.GetMigratesTo() + " was lost")
	case !w.complete(h):
		w.stay(fmt.Sprintf("it is not wholly online on %s any more", h.node))
	case w.inVain(h, to.node):
		w.stay(to.node + " is being stopped")
	case !to.takes(await):
		if no := w.reject(to, true); no != nil {
			w.stay(no.text())
		} else if why := w.notClear(to); why != "" {
			w.stay(why)
		} else if b.Waiting = w.queued(h.node, to.node); b.Waiting == "" {
			w.reserve(h, to)
			b.Waiting = w.onItsWay(h.node, to.node)
		}
	case w.transit(to) == declined:
		w.stay(or(w.said(to), to.node+" can't take it"))
	case to.confirmed() && w.inFlight(to): // it has a lease
		w.move(h, wantOnline, send, to.node)
		h.order.Migration.Bandwidth = w.op.GetBandwidth()
		w.decided(fmt.Sprintf("move %s from %s to %s", g, h.node, to.node), h.node, nil, to.node+" is ready for it")
		fallthrough
	default:
		b.Waiting = w.onItsWay(h.node, to.node)
	}
}

// inVain: the target of a migration is being stopped, and would have to send the instance back. A source that is
// being stopped as well goes on: its alternative is a boot.
func (w *work) inVain(source *spot, target string) bool {
	return w.isStopping(target) && !w.isStopping(source.node)
}

// isStopping says whether a node leaves the cluster, and is not only evacuated.
func (p *pass) isStopping(node string) bool {
	l, leaving := p.leaving[node]
	return leaving && !l.stays
}

// recall cancels a migration that is being sent in vain, as an administrator's cancel does.
func (w *work) recall(h *spot) {
	if h == nil || !h.member || !h.takes(send) || w.s.GetProtocol() < state.CancelProtocol {
		return
	}
	m := h.migration()
	copying := h.confirmed() && w.inFlight(h) && w.transit(h) != held
	if m.GetCancelled() || !copying || !w.inVain(h, m.GetPeer()) {
		return
	}
	w.move(h, wantOnline, send, m.GetPeer())
	h.order.Migration.Bandwidth = m.GetBandwidth()
	h.order.Migration.Cancelled = true
	w.decided("cancel the migration of "+w.g.GetName(), h.node, nil, w.whyCancelled(h))
}

// whyCancelled says why the order to send was cancelled.
func (w *work) whyCancelled(h *spot) string {
	if target := h.migration().GetPeer(); w.inVain(h, target) {
		return target + " is being stopped"
	}
	return state.Cancelled
}

// movesLive has an evacuation migrate the instance, now or when it is its turn. False: it can only be stopped and
// started.
func (w *work) movesLive(h *spot, evacuation uint64) bool {
	if !w.movable() || w.g.GetParallel() || w.op != nil || w.switchedOff() != "" ||
		w.refuseForDependents(&v1.Operation{Kind: opMigrate}) != "" {
		return false
	}
	if h.takes(receive) && (w.inFlight(h) || len(h.moving) > 0) {
		return true // it has just come, and is not online yet
	}
	if !w.complete(h) {
		return false
	}
	nodes := slices.DeleteFunc(w.others(h), func(n string) bool { return w.immovable(w.spot(n)) != "" })
	to := w.choose(w.byFailOver(nodes, "system list"), false).to
	if to == nil && w.isStopping(h.node) && len(w.evacuations) > 0 { // else it would be booted there
		w.mayReturn = true
		to = w.choose(w.byFailOver(nodes, "system list"), false).to
	}
	switch {
	case to == nil:
		return false
	case w.tidying(h) || w.queued(h.node, to.node) != "":
		return true
	case w.notClear(to) != "":
		return false
	}
	w.book.MigratesAgain = w.book.GetEvacuation() == evacuation
	w.book.MigratesTo, w.book.Stayed, w.book.Evacuation = to.node, "", evacuation
	w.depart(h)
	return true
}

// leavesLive migrates the instance off a node that is being stopped. It tries twice, since another link or another
// target may work. Then the instance is stopped and started like any other: its node goes in any case.
func (w *work) leavesLive(h *spot) bool {
	i := slices.IndexFunc(w.stops, func(s *nodeStop) bool { return s.op.GetNode() == h.node })
	switch {
	case w.book.GetMigratesTo() != "":
		return true
	case w.runningOperation().GetKind() == opMigrate && w.awaited() != nil:
		return true // an administrator moves it already
	case i < 0 || w.book.GetParting() != "" || w.departing(h):
		return false
	}
	b, stop := w.book, w.stops[i].op.GetId()
	switch {
	case b.GetEvacuation() != stop:
	case b.GetStayed() == "":
		return false
	case !w.backAfterMigration(h):
		return true
	case b.GetMigratesAgain() || strings.Contains(b.GetStayed(), state.Cancelled):
		return false
	}
	return w.movesLive(h, stop)
}

// backAfterMigration: the source has followed the order that ended a failed migration.
func (w *work) backAfterMigration(h *spot) bool {
	return h.order == nil && h.confirmed() && len(h.moving) == 0 && !h.takes(send)
}

// servesGuest says which guest needs this group on a node that is being stopped; empty: none does. The group must not
// even begin to part before that guest has migrated or is being stopped: a guest that loses a child is shut down.
func (gr *group) servesGuest(node string) string {
	for _, d := range gr.parents {
		p := d.parent.at(node)
		if d.offline() || !d.matches(node, node) || p == nil || d.parent.frozen() != "" || p.held != "" {
			continue
		}
		sp := p.spot(node)
		here := sp.want() == wantOnline && p.book.GetParting() == "" && !p.leftRunning(sp)
		if p.movable() && (here || sp.takes(await) || sp.takes(sent)) {
			return fmt.Sprintf("%s, which requires %s, leaves %s first", p.g.GetName(), gr.g.GetName(), node)
		}
		if why := d.parent.servesGuest(node); here && why != "" {
			return why
		}
	}
	return ""
}

// movable: the group is one resource that can move while it runs, and others that run on any node.
func (w *work) movable() bool {
	movers := 0
	for i := range w.res {
		if w.res[i].migrates {
			movers++
		} else if w.res[i].counts() {
			return false
		}
	}
	return movers == 1
}
