package replication

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// inquiryTimeout is how long a takeover waits for the sites that it asks. A silent one must not delay it much.
const inquiryTimeout = time.Second

// An inquiry is what the sites without a link say before a takeover. The replica itself sees only links that are down,
// and would take each of these sites for lost.
type inquiry struct {
	// refusal names a site at which a Primary may still take writes. It is nil if there is none.
	refusal error
	// left are the members that answer, and no longer have the replica.
	left []string
	// silent are the paired sites that are no known members, and do not answer.
	silent []string
}

// inquireOfSites asks the members that refuse their link, and the paired sites that may have become members while this
// one was away.
func (r Replica) inquireOfSites(ctx context.Context, live *replicapb.State) (found inquiry) {
	var peers []*recordpb.Peer
	for _, m := range r.others() {
		if l := LinkTo(live, m.Name); !l.GetConnected() && l.GetTraffic().GetRefused() {
			peers = append(peers, r.contact(m))
		}
	}
	site, config := r.g.Config().Site, r.Config()
	for _, p := range site.GetPeers() {
		if layout.MemberNamed(config, p.Name) == nil {
			peers = append(peers, p)
		}
	}
	fiber.Each(r.g.m.Scheduler, peers, len(peers), func(p *recordpb.Peer) {
		member := layout.MemberNamed(config, p.Name) != nil
		limit := inquiryTimeout
		if member {
			limit = calls.DefaultTimeout // it has just refused a link, so it is there
		}
		brief, cancel := r.g.m.WithTimeout(ctx, limit)
		defer cancel()
		answer, err := askSite[*sitepb.MembershipResponse](brief, r.g.m, site, p,
			&sitepb.MembershipRequest{Replica: config.GetId()})
		unpaired := errtag.Of(err).Has(errtag.Unpaired)
		switch {
		case member && (unpaired || answer.GetLeads() || isRemoval(answer, r.Record())):
			found.refusal = refused("site %s answers, but refuses the link: it may have removed this site from "+
				"replica %s, and a Primary may still take writes. Run holdfast replica status there. If you want a "+
				"Primary here all the same, use --force", p.Name, r)
		case answer.GetLeads():
			found.refusal = refused("site %s has joined replica %s while this site was away, and is its Primary. "+
				"Bring back a site that knows both. If you want a second Primary here, use --force", p.Name, r)
		case member && answer.GetStanding() == standingStranger && answer.GetVersion() == 0:
			found.left = append(found.left, p.Name)
		case !member && err != nil:
			found.silent = append(found.silent, p.Name)
		}
	})
	return found
}

// warnings name the sites that may go on writing beside the new Primary.
func (q inquiry) warnings() (notes []string) {
	for _, site := range slices.Sorted(slices.Values(q.left)) {
		notes = append(notes, fmt.Sprintf("WARNING: site %s answers, and has deleted its part of this replica. Its "+
			"volumes still take writes, and it will not become a Secondary: stop the application there.", site))
	}
	for _, site := range slices.Sorted(slices.Values(q.silent)) {
		notes = append(notes, fmt.Sprintf("The paired site %s does not answer. If it has joined this replica and got "+
			"the role meanwhile, both sites take writes.", site))
	}
	return notes
}
