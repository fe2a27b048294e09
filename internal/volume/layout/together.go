package layout

import (
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// SharedDomain names a domain, such as host=n2, that has two copies of a volume although its rules keep them apart;
// empty: there is none. Holdfast places nothing like that (Y2), but an administrator may put a new disk there.
func SharedDomain(g *recordpb.Group, v *recordpb.Volume) string {
	for _, part := range below(v) {
		var taken []string
		for _, p := range part.Plexes {
			if succeeded(part, p) {
				continue
			}
			own := domainsOf(g, p, rulesFor(v, part).GetApart())
			if i := slices.IndexFunc(own, func(domain string) bool { return slices.Contains(taken, domain) }); i >= 0 {
				return own[i]
			}
			taken = append(taken, own...)
		}
	}
	return ""
}

// domainsOf returns the domains of some kinds that the disks of a plex have.
func domainsOf(g *recordpb.Group, p *recordpb.Plex, kinds []string) (domains []string) {
	for _, d := range g.Disks {
		for _, domain := range d.Domains {
			if kind, _, _ := strings.Cut(domain, "="); slices.Contains(kinds, kind) && PlexUses(p, d.Id) {
				domains = append(domains, domain)
			}
		}
	}
	return domains
}

// HostOf returns the node with which a disk fails; empty: none.
func HostOf(d *recordpb.Disk) string {
	for _, domain := range d.Domains {
		if node, ok := strings.CutPrefix(domain, "host="); ok {
			return node
		}
	}
	return ""
}
