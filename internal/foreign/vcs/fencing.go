package vcs

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// fencing lets groups wait for it, if the cluster had I/O fencing (I5).
func (im *importer) fencing() {
	for _, o := range im.in.Objects {
		if a, _ := o.Find("UseFence"); o.Kind != "cluster" || !strings.EqualFold(a.Word(), "SCSI3") {
			continue
		}
		for _, g := range im.Config.Groups {
			if needsFencing(im.Config, g) {
				g.Takeover = v1.Takeover_TAKEOVER_STORAGE
			}
		}
	}
}

// needsFencing: I/O fencing kept a lost node off the disk groups. A group that has one keeps just that protection,
// since Holdfast's disk groups fence themselves.
func needsFencing(cfg *v1.Configuration, g *v1.Group) bool {
	return foreign.NeedsFencing(cfg, g) && !hasDiskGroup(cfg, g, map[string]bool{})
}

// hasDiskGroup also looks into the groups that one needs on its node.
func hasDiskGroup(cfg *v1.Configuration, g *v1.Group, seen map[string]bool) bool {
	seen[g.GetName()] = true
	isChild := func(other *v1.Group) bool {
		return !seen[other.GetName()] && slices.ContainsFunc(g.GetDependsOn(), func(d *v1.GroupDependency) bool {
			return d.GetGroup() == other.GetName() && d.GetCategory() != v1.GroupDependency_OFFLINE &&
				d.GetLocation() <= v1.GroupDependency_LOCAL
		})
	}
	return slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool {
		return slices.Contains([]string{"DiskGroup", "CVMVolDg", "CFSMount"}, r.GetType())
	}) || slices.ContainsFunc(cfg.GetGroups(), func(other *v1.Group) bool {
		return isChild(other) && hasDiskGroup(cfg, other, seen)
	})
}

// usesFence says whether UseFence is the way back for the takeover of all groups.
func usesFence(cfg *v1.Configuration) bool {
	waits := func(g *v1.Group) bool { return g.GetTakeover() == v1.Takeover_TAKEOVER_STORAGE }
	return slices.ContainsFunc(cfg.GetGroups(), waits) && !slices.ContainsFunc(cfg.GetGroups(), func(g *v1.Group) bool {
		return waits(g) != needsFencing(cfg, g) || !waits(g) && g.GetTakeover() != v1.Takeover_TAKEOVER_UNSPECIFIED
	})
}
