package pacemaker

import (
	"cmp"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// A ticketNeed is one resource of an rsc_ticket.
type ticketNeed struct {
	from     *element
	resource *resource
}

func (n ticketNeed) ticket() string { return n.from.attrs["ticket"] }

func (im *importer) ticketNeeds(e *element) (needs []ticketNeed) {
	for _, s := range im.sets(e, "role", "rsc", "rsc-role") {
		for _, r := range s.members {
			needs = append(needs, ticketNeed{e, r.inRole(s.word)})
		}
	}
	return needs
}

// globalGroups translates tickets. Each global group has a ticket of its own, so groups that shared one would part.
func (im *importer) globalGroups(needs []ticketNeed) {
	unitOf, shared := map[string]*unit{}, map[string]bool{}
	for _, n := range needs {
		u := n.resource.home()
		unitOf[n.ticket()] = cmp.Or(unitOf[n.ticket()], u)
		shared[n.ticket()] = shared[n.ticket()] || unitOf[n.ticket()] != u
	}
	for _, n := range needs {
		u, what := n.resource.home(), n.resource.id()+" needs ticket "+n.ticket()
		switch {
		case len(im.Sites) == 0:
			im.lost(n.from, n.resource, what, ticket)
		case shared[n.ticket()] || u.led != nil:
			im.lost(n.from, n.resource, what, sharedTicket)
		default:
			u.global, u.held = true, cmp.Or(u.held, foreign.AwaitsSite)
			im.Report.Add(n.from.at, "ticket "+n.from.id(), what, foreign.GlobalGroup)
			im.Report.Add(n.from.at, "ticket "+n.from.id(), what, ticketStays)
		}
	}
}
