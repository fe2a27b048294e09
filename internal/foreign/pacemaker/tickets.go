package pacemaker

import (
	"cmp"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A ticketNeed is one part of an rsc_ticket.
type ticketNeed struct {
	from *element
	part *resource
}

func (n ticketNeed) ticket() string { return n.from.attrs["ticket"] }

func (im *importer) ticket(e *element) {
	for _, s := range im.sets(e, "role", "rsc", "rsc-role") {
		for _, r := range s.members {
			for _, p := range im.ends(r, s.word, "collocated", head) {
				p.tickets = append(p.tickets, e.attrs["ticket"])
				im.ticketNeeds = append(im.ticketNeeds, ticketNeed{e, p})
			}
		}
	}
}

// globalGroups translates tickets. Each global group has a ticket of its own, so groups that shared one would part.
func (im *importer) globalGroups() {
	unitOf, shared := map[string]*unit{}, map[string]bool{}
	for _, n := range im.ticketNeeds {
		unitOf[n.ticket()] = cmp.Or(unitOf[n.ticket()], n.part.unit)
		shared[n.ticket()] = shared[n.ticket()] || unitOf[n.ticket()] != n.part.unit
	}
	for _, n := range im.ticketNeeds {
		what := n.part.id() + " needs ticket " + n.ticket()
		// The copies of a promoted role would lie at several sites, and so would those of DRBD.
		promotes := slices.ContainsFunc(n.part.unit.parts, func(p *resource) bool { return p.led != nil })
		switch {
		case len(im.Sites) == 0:
			im.lost(n.from, n.part, what, ticket.With(im.newName()))
		case shared[n.ticket()] || promotes || !n.part.keep:
			im.lost(n.from, n.part, what, sharedTicket)
		default:
			n.part.global = true
			n.part.hold(foreign.AwaitsSite)
			im.Report.Add(n.from.at, "ticket "+n.from.id(), what, foreign.GlobalGroup)
			im.Report.Add(n.from.at, "ticket "+n.from.id(), what, ticketStays)
		}
	}
}

// newName is the name that the cluster will have.
func (im *importer) newName() string {
	return cmp.Or(im.Base.GetCluster().GetName(), im.Config.Cluster.Name, "THIS")
}
