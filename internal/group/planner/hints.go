package planner

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// What a group says of others without depending on them (P13): startsAfter orders starts and stops that happen at
// the same time, and prefersNodeOf ranks nodes. Neither makes a node eligible, nor takes a group offline.

// linkHints finds the groups that hints name.
func (p *pass) linkHints(byName map[string]*group) {
	for _, gr := range p.groups {
		gr.preferred = byName[gr.g.GetPrefersNodeOf()]
		for _, name := range gr.g.GetStartsAfter() {
			if earlier := byName[name]; earlier != nil && earlier != gr {
				gr.earlier = append(gr.earlier, earlier)
				earlier.later = append(earlier.later, gr)
			}
		}
	}
}

// awaitsEarlier says which group of startsAfter is on its way online; empty: none is.
func (w *work) awaitsEarlier() string {
	for _, earlier := range w.earlier {
		if earlier.isStarting(map[*group]bool{w.group: true}) {
			return fmt.Sprintf("%s starts after %s, which is starting", w.g.GetName(), earlier.g.GetName())
		}
	}
	return ""
}

// isStarting: agents are at work to bring an instance online, or one that it waits for. Their time limits bound that,
// so nobody waits for a group that can't start, or for a person.
func (gr *group) isStarting(seen map[*group]bool) bool {
	if seen[gr] || gr.frozen() != "" {
		return false
	}
	seen[gr] = true
	return slices.ContainsFunc(gr.instances, func(w *work) bool { return w.held == "" && w.starts(seen) })
}

func (w *work) starts(seen map[*group]bool) bool {
	if h := w.home(); h != nil {
		mayRetryForEver := slices.ContainsFunc(h.moving, func(i int) bool { return w.status(h, i).GetStartFailed() })
		return w.stays(h) && !w.book.GetOnline() && len(h.stuck) == 0 && !mayRetryForEver &&
			(!h.confirmed() || w.isAtWork(h))
	}
	if !w.seeks() || w.switchedOff() != "" {
		return false
	}
	if w.polling && w.tally == nil || slices.ContainsFunc(w.spots, w.isProbing) {
		return true
	}
	return slices.ContainsFunc(w.earlier, func(earlier *group) bool { return earlier.isStarting(seen) }) ||
		slices.ContainsFunc(w.children, func(d dependency) bool { return !d.offline() && d.child.isStarting(seen) })
}

// isAtWork: an entry point runs. A resource that only waits for another one may do so for ever.
func (w *work) isAtWork(sp *spot) bool {
	return slices.ContainsFunc(sp.moving, func(i int) bool {
		switch w.status(sp, i).GetActivity() {
		case v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE, v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING,
			v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE, v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN:
			return true
		}
		return false
	})
}

// isProbing: the first monitors of the group are still running on a node.
func (w *work) isProbing(sp *spot) bool {
	return sp.member && sp.listed && !sp.on.GetProbed() && state.Untold(w.g, sp.on, sp.node) == ""
}

// laterStops says which group that starts after this one is going offline too, and so goes first; empty: none.
func (w *work) laterStops(sp *spot) string {
	for _, later := range w.later {
		if later.frozen() != "" {
			continue
		}
		for _, l := range later.instances {
			for _, at := range l.spots {
				// Other copies of a parallel group go on, so only its own node counts.
				if (!w.several() || at.node == sp.node) && l.isGoingOff(at) {
					return fmt.Sprintf("%s, which starts after %s, goes offline on %s first", later.g.GetName(),
						w.g.GetName(), at.node)
				}
			}
		}
	}
	return ""
}

func (w *work) isGoingOff(sp *spot) bool {
	switch {
	case !sp.member || len(sp.stuck) > 0 || w.waitsForPerson() != "":
		return false
	case sp == w.home():
		return w.book.GetParting() != "" || w.stopsWithNode(sp)
	}
	return sp.want() == wantOffline && (!sp.confirmed() && sp.runs() || w.isAtWork(sp))
}

// preferring puts the nodes first on which the group of prefersNodeOf is, or is on its way.
func (w *work) preferring(r ranking) ranking {
	if w.preferred == nil {
		return r
	}
	var with, others []ranked
	for _, n := range r.nodes {
		if p := w.preferred.at(n.node); p != nil && p.stays(p.home()) && p.home().node == n.node {
			n.best = fmt.Sprintf("the node of %s, which %s prefers", w.preferred.g.GetName(), w.g.GetName())
			with = append(with, n)
		} else {
			others = append(others, n)
		}
	}
	r.nodes = append(with, others...)
	return r
}
