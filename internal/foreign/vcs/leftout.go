package vcs

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// What needs a resource that is left out.

// volumeGroupOf names the resource that activates an LVMLogicalVolume in its own group; empty: there is none.
func (im *importer) volumeGroupOf(volume *cf.Object) string {
	name, _ := volume.Find("VolumeGroup")
	g := im.groups[im.groupOf[volume.Name]]
	if g == nil {
		return ""
	}
	for _, o := range g.Resources {
		if other, _ := o.Find("VolumeGroup"); o.Kind == "LVMVolumeGroup" && other.Word() == name.Word() {
			return o.Name
		}
	}
	return ""
}

// requireVolumeGroups lets what needs a logical volume wait for its volume group, once the volume is left out.
func (im *importer) requireVolumeGroups(g *v1.Group) {
	for _, r := range g.Resources {
		if o := im.resources[r.Name]; o != nil && o.Kind == "LVMLogicalVolume" && im.volumeGroupOf(o) != "" {
			foreign.Require(r, im.volumeGroupOf(o))
		}
	}
}

// reportHeldBack tells of a resource that is left out, and that VCS did not start with its group.
func (im *importer) reportHeldBack(o *cf.Object) {
	for _, a := range o.Attrs {
		if slices.Contains([]string{"Enabled=0", "AutoStart=0", "MonitorOnly=1"}, a.Name+"="+a.Word()) {
			im.Report.Add(a.At, o.Kind+" "+o.Name, shown(a), notHeldBack)
		}
	}
}

// checkProxies holds the groups whose proxy mirrors a resource that is left out. It would never come online.
func (im *importer) checkProxies() {
	var kept []string
	for _, g := range im.Config.Groups {
		for _, r := range g.Resources {
			kept = append(kept, r.Name)
		}
	}
	slices.Sort(kept)
	for _, g := range im.Config.Groups {
		for _, r := range g.Resources {
			target := r.Attributes["TargetResName"]
			_, isKept := slices.BinarySearch(kept, target)
			if r.Type == "Proxy" && im.resources[target] != nil && !isKept {
				im.reportOn(r, "TargetResName = "+target, lostTarget)
				im.Hold(g.Name, "the target of proxy "+r.Name+" is missing")
			}
		}
	}
}
