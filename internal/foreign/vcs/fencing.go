package vcs

import (
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// fencing lets groups wait for it, if the cluster had I/O fencing (I5).
func (im *importer) fencing() {
	for _, g := range im.Config.Groups {
		in := im.groups[g.Name]
		if in != nil && !g.Parallel && len(g.SystemList) > 1 && slices.ContainsFunc(in.Resources, isRawDisk) {
			g.Takeover = v1.Takeover_TAKEOVER_STORAGE
		}
	}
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
	protected := hasDiskGroup(cfg, g, map[string]bool{}) && !slices.ContainsFunc(g.GetResources(), escapesGuard)
	return foreign.NeedsFencing(cfg, g) && !protected
}

// isRawDisk: the resource is left out, and with it what kept a lost node off a disk outside all disk groups.
func isRawDisk(o *cf.Object) bool { return o.Kind == "DiskReservation" || o.Kind == "Disk" }

// escapesGuard: systemd runs the service, so it goes on where the lease has ended.
func escapesGuard(r *v1.Resource) bool {
	return strings.Contains(r.GetAttributes()["StartProgram"], "systemctl")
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
		return state.Enabled(r) && slices.Contains([]string{"DiskGroup", "CVMVolDg", "CFSMount"}, r.GetType())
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
