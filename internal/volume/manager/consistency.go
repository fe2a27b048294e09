package manager

import (
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// In a site-consistent group, the copies at a site leave service in one transaction, and return together. So those
// that are out of service show all volumes as one power cut would have left them: R 11.06.

// consistentSites are the domains whose copies stay together.
func consistentSites(c *recordpb.Group) (sites []string) {
	for i := 0; c.SiteConsistent && i < len(c.Disks); i++ {
		for _, domain := range c.Disks[i].Domains {
			if strings.HasPrefix(domain, "site=") && !slices.Contains(sites, domain) {
				sites = append(sites, domain)
			}
		}
	}
	return sites
}

// setSiteConsistent turns the policy on or off.
func setSiteConsistent(next *recordpb.Group, on bool) error {
	next.SiteConsistent = on
	if !on {
		return nil
	}
	if len(consistentSites(next)) < 2 {
		return refused("the disks of group %s are not at two sites: name each one's with "+
			"holdfast dg set-disk %[1]s DISK --domain site=NAME", next.Name)
	}
	return records.NeedLevel(next, 2, "site consistency")
}

func liesAt(c *recordpb.Group, p *recordpb.Plex, site string) bool {
	return records.DiskOf(c, p, func(d *recordpb.Disk) bool { return slices.Contains(d.Domains, site) }) != nil
}

// hasAt reports whether a part has such a plex at a site.
func hasAt(c *recordpb.Group, part *recordpb.Volume, site string, such func(*recordpb.Plex) bool) bool {
	return slices.ContainsFunc(part.GetPlexes(), func(p *recordpb.Plex) bool { return such(p) && liesAt(c, p, site) })
}

// lacksSecondSite says whether a mirror of a site-consistent group may not survive the loss of a site. It may be older
// than the disks' domains, or a spare without a site may have taken a copy over.
func lacksSecondSite(c *recordpb.Group, part *recordpb.Volume) bool {
	all := consistentSites(c)
	if len(all) < 2 || len(part.Plexes) < 2 {
		return false
	}
	sitesUsed := 0
	for _, site := range all {
		copies := 0
		for _, p := range part.Plexes {
			if liesAt(c, p, site) {
				copies++
			}
		}
		if copies == len(part.Plexes) { // a copy that spans two sites is lost with either
			return true
		}
		sitesUsed += min(copies, 1)
	}
	return sitesUsed < 2
}

// leaveSites at which a change takes the last copy of some volume out of service.
func (g *group) leaveSites(next *recordpb.Group, state *iodpb.StateResponse) {
	old := g.Config()
	serves := func(p *recordpb.Plex) bool { return records.InUse(p.State) }
	for _, site := range consistentSites(next) {
		before := map[string]bool{}
		for _, part := range records.PartsOf(old) {
			before[string(part.Id)] = hasAt(old, part, site, serves)
		}
		for v, part := range records.PartsOf(next) {
			if before[string(part.Id)] && !hasAt(next, part, site, serves) {
				g.leaveSite(next, state, site, leftWithSite+site+", where volume "+v.Name+" has lost its copy")
				break
			}
		}
	}
}

// leaveSite spares each part's last complete copy: no volume stops for the sake of a site.
func (g *group) leaveSite(c *recordpb.Group, state *iodpb.StateResponse, site, reason string) {
	for v, part := range records.PartsOf(c) {
		live := state.Volume(v.Id).Mirror(part.Id)
		stays := func(p *recordpb.Plex) bool {
			lacks := func(x *iodpb.PlexProgress) bool { return x.Number == p.Number && !whole(x) }
			return p.State == records.PlexActive && !liesAt(c, p, site) && g.UnopenedDiskOf(c, p) == "" &&
				g.missingDiskOf(c, p) == "" &&
				!slices.ContainsFunc(live.GetPlexes(), lacks)
		}
		for i := 0; slices.ContainsFunc(part.Plexes, stays) && i < len(part.Plexes); i++ {
			if liesAt(c, part.Plexes[i], site) {
				records.DetachPlex(part.Plexes[i], records.PlexStale, reason)
			}
		}
	}
}

// waitsForSite returns a test for plexes that may not return yet, because a volume that is served would still lack its
// copy at their site.
func waitsForSite(
	c *recordpb.Group, state *iodpb.StateResponse, unproven func(*recordpb.Disk) bool,
) func(*recordpb.Plex) bool {
	failed := func(p *recordpb.Plex) bool { return p.State == records.PlexStale || p.State == records.PlexIOFail }
	fit := func(p *recordpb.Plex) bool {
		return records.InUse(p.State) || p.State == records.PlexStale && records.DiskOf(c, p, unproven) == nil
	}
	lacking := slices.DeleteFunc(consistentSites(c), func(site string) bool {
		for v, part := range records.PartsOf(c) {
			if state.Volume(v.Id) != nil && hasAt(c, part, site, failed) && !hasAt(c, part, site, fit) {
				return false
			}
		}
		return true
	})
	return func(p *recordpb.Plex) bool {
		return slices.ContainsFunc(lacking, func(site string) bool { return liesAt(c, p, site) })
	}
}

// onlyWaits reports whether nothing is wrong with a plex but its site, so it needs no spare.
func (g *group) onlyWaits(c *recordpb.Group, p *recordpb.Plex) bool {
	return p.State == records.PlexStale && leftForSite(p) && g.missingDiskOf(c, p) == ""
}
