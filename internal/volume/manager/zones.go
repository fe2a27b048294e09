package manager

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// The cluster's view has the zones of the nodes. This file gives them to the disks.

func (g *group) knowsZones() bool { return len(g.m.cluster.view.GetZones()) > 0 }

// withZones returns a copy of some records for package layout. [adoptLayout] takes the zones out again.
func (g *group) withZones(c *recordpb.Group) *recordpb.Group { return layout.WithZones(c, g.zonesOf) }

// zonesOf returns the zones with which a disk fails: that of its domain site, and that of its node.
func (g *group) zonesOf(d *recordpb.Disk) (zones []string) {
	if !g.knowsZones() {
		return nil
	}
	for _, domain := range d.Domains {
		if zone, ok := strings.CutPrefix(domain, "site="); ok {
			zones = append(zones, zone)
		}
	}
	if zone := g.m.cluster.view.GetZones()[g.serverOf(d)]; zone != "" {
		zones = append(zones, zone)
	}
	return zones
}

// serverOf returns the node that serves a disk to the others; empty: none does, as in a SAN.
func (g *group) serverOf(d *recordpb.Disk) string {
	switch seen := g.disks[string(d.Id)]; {
	case !g.Shared():
		return ""
	case seen == nil || seen.path == "":
		return layout.HostOf(d)
	case nodeOf(seen.path) != "":
		return nodeOf(seen.path)
	case g.m.cluster.shares(seen.path):
		return g.m.cluster.Node()
	}
	return ""
}

// zonesOfCopies says which zones a volume and its logs can't do without now; nil: the cluster has none.
func (g *group) zonesOfCopies(v *recordpb.Volume) *v1.VolumeZones {
	if !g.knowsZones() {
		return nil
	}
	c := g.Config()
	isComplete := func(_ *recordpb.Volume, p *recordpb.Plex) bool { return g.isCompleteCopy(c, p) }
	zoned, zones := g.withZones(&recordpb.Group{Disks: c.Disks}), &v1.VolumeZones{}
	for _, needed := range layout.WithLogs(c, v) {
		sole, unknown := layout.SoleZones(zoned, needed, isComplete)
		zones.Sole = slices.Compact(slices.Sorted(slices.Values(append(zones.Sole, sole...))))
		zones.Unknown = zones.Unknown || unknown
	}
	return zones
}

// zoneWarnings name the mirrors that a change has placed, and that will depend on one zone.
func (g *group) zoneWarnings(old, next *recordpb.Group) (warnings []string) {
	if !g.knowsZones() {
		return nil
	}
	zoned := g.withZones(&recordpb.Group{Disks: next.Disks})
	for _, v := range next.Volumes {
		was := layout.ByID(old, v.Id)
		differs := func(d *recordpb.Disk) bool { return layout.UsesDisk(was, d.Id) != layout.UsesDisk(v, d.Id) }
		if v.Rules.GetMirrors() < 2 || was != nil && !slices.ContainsFunc(next.Disks, differs) {
			continue
		}
		if warning := zoneWarning(zoned, v); warning != "" {
			warnings = append(warnings, fmt.Sprintf("Warning: %s %s.", records.Title(next, v), warning))
		}
	}
	return warnings
}

// warned adds the warnings about a change to the volume that a command answers with.
func (g *group) warned(info *v1.VolumeInfo, before *recordpb.Group) *v1.VolumeInfo {
	if info != nil {
		info.Conditions = append(info.Conditions, g.zoneWarnings(before, g.Config())...)
	}
	return info
}

func zoneWarning(zoned *recordpb.Group, v *recordpb.Volume) string {
	switch sole, unknown := layout.SoleZones(zoned, v, layout.Stays); {
	case len(sole) > 0:
		return "would not survive the loss of zone " + strings.Join(sole, " or ") +
			": put a copy on disks of another zone"
	case unknown:
		return "may not survive the loss of a zone: some of its disks have none, see holdfast zone list"
	}
	return ""
}
