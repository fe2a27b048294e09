package manager

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A disk may be here and yet not be used. People then get the cause: "missing" would send them to look for it.

// refusal says why a device must not be used for one of the group's disks. One that the import has not found is judged
// here, too, since the volumes start before the first rescan.
func (g *group) refusal(d *session.Device) error {
	if err := g.refused[d.Path]; err != nil {
		return err
	}
	r := layout.DiskByID(g.Config(), d.Disk[:])
	if r == nil || r.Removed || g.Standing(d.Disk).Err != diskgroup.ErrAbsent {
		return nil
	}
	return d.CheckNotReused(g.ID())
}

// noteObstacle finds out why a disk is not used although a scan has found its device.
func (g *group) noteObstacle(scan *session.Scan, r *recordpb.Disk) {
	d, id := g.disk(r.Id), ondisk.IDOf(r.Id)
	for _, x := range scan.Devices {
		switch w := x.Withheld(); {
		case w != nil && (w.Header == nil && x.Path == r.LastPath || w.Header != nil && w.Header.Disk == id):
			d.obstacle = w.Error()
			d.hangsAt = x.Path // iod may still use it
		case x.Err == nil && x.Disk == id && g.refusal(x) != nil:
			d.obstacle = g.refusal(x).Error()
		}
	}
}

// obstacleOf a disk; empty: it is used, or it is not here.
func (g *group) obstacleOf(r *recordpb.Disk) string {
	switch d := g.disk(r.Id); {
	case r.Removed:
		return ""
	case d.obstacle != "":
		return fmt.Sprintf("disk %s is not used: %s", r.Name, d.obstacle)
	case d.path == "" || d.openFault == nil:
		return ""
	case errtag.Of(d.openFault).Has(errtag.OlderCopy):
		return fmt.Sprintf("disk %s is not used: its paths show only an older copy of it. Bring back a path to the "+
			"disk; if you have restored it, run holdfast dg deport %s and import the group again",
			r.Name, g.Config().Name)
	default:
		return fmt.Sprintf("disk %s can't be opened: %s", r.Name, d.openFault)
	}
}

// unwritableDisks says which disks are here and take no records, and why.
func (g *group) unwritableDisks(c *recordpb.Group) (list []string) {
	for _, r := range c.Disks {
		if !r.Removed && !g.Missing(r.Id) && g.Standing(ondisk.IDOf(r.Id)).Err != nil {
			list = append(list, g.diskProblem(r))
		}
	}
	return list
}

// errImported refuses the import of a group that is here. Who asks may be trying to get a disk back.
func (g *group) errImported() error {
	c := g.Config()
	for _, r := range c.Disks {
		if why := g.obstacleOf(r); why != "" {
			return refused("disk group %s is imported here already, but %s", c.Name, why)
		}
	}
	return refused("disk group %s is imported here already", c.Name)
}

// withheldDisks describes the withheld devices that belong to a group, or may.
func withheldDisks(scan *session.Scan, group string) string {
	var list []string
	for _, x := range scan.Devices {
		w := x.Withheld()
		if w != nil && (w.Header == nil || w.Header.GetGroupName() == group || w.Header.GroupID().String() == group) {
			list = append(list, fmt.Sprintf("%s is not used: %v", x.Path, w))
		}
	}
	return strings.Join(list, "; ")
}

// withWithheld adds to a list of groups what waits for withheld disks. A scan finds no group that has only such disks.
func withWithheld(scan *session.Scan, list []*v1.DiskGroupInfo) []*v1.DiskGroupInfo {
	for _, x := range scan.Devices {
		w := x.Withheld()
		if w == nil || w.Header == nil || w.Header.GroupID().IsZero() {
			continue
		}
		id := w.Header.GroupID().String()
		i := slices.IndexFunc(list, func(g *v1.DiskGroupInfo) bool { return g.Id == id })
		if i < 0 {
			i, list = len(list), append(list, &v1.DiskGroupInfo{Name: w.Header.GetGroupName(), Id: id})
		}
		if !list[i].Imported {
			list[i].Conditions = []string{withheldDisks(scan, id)}
		}
	}
	return list
}
