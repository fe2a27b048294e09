package replication

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// clearNames lets a configuration of another history have its names. A volume that the replica has or had under such a
// name, and that this configuration does not mean, keeps its content under another name.
func (o *provisioning) clearNames(log *recordpb.Volume, want *replicapb.Config) {
	for _, x := range want.Volumes {
		v := layout.Find(o.next, x.Name)
		meant := layout.BoundAs(o.next, log, x.Number)
		switch {
		case v == nil || v == meant:
		case layout.LogOf(o.next, v) == log && v != log,
			v.Binding == nil && records.ContainsID(log.Replica.Former, v.Id) &&
				!records.ContainsID(log.Replica.Offered, v.Id):
			o.setAside(v)
		}
	}
	for _, x := range want.Volumes { // a takeover that goes back to its kept state brings one back
		v := layout.BoundAs(o.next, log, x.Number)
		if v != nil && layout.Find(o.next, x.Name) == nil && !v.Attached && len(v.Users) == 0 {
			renameVolume(o.next, v, x.Name)
		}
	}
}

func (o *provisioning) setAside(v *recordpb.Volume) {
	if v.Attached || len(v.Users) > 0 {
		o.addMismatch("", fmt.Errorf("volume %s is not the one that the Primary has under that name, and gets another "+
			"name when it has no block device: holdfast volume detach %s/%[1]s", v.Name, o.next.Name))
		o.blocked = append(o.blocked, v.Name)
		return
	}
	name := layout.FreeName(o.next, v.Name, "old")
	o.aside = append(o.aside, fmt.Sprintf("volume %s/%s is not the Primary's volume of that name, and is called %s now",
		o.next.Name, v.Name, name))
	scrub.End(o.next, v.Name)
	v.Name = name // a volume set goes on with the volume that gets the name
}

func renameVolume(next *recordpb.Group, v *recordpb.Volume, name string) {
	for _, set := range next.VolumeSets {
		if i := slices.Index(set.Volumes, v.Name); i >= 0 {
			set.Volumes[i] = name
		}
	}
	scrub.End(next, v.Name)
	v.Name = name
}
