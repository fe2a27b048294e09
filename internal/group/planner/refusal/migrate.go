package refusal

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// Immovable says why the instance can't go to that node while it runs; empty: it can. One resource moves; what else
// there is must be online on both nodes.
func Immovable(w *model.Instance, to *model.Spot) string {
	g := w.Config.GetName()
	var movers []int
	for i := range w.Resources {
		switch r := &w.Resources[i]; {
		case r.Migrates:
			movers = append(movers, i)
		case r.Counts():
			return fmt.Sprintf("%s can't be online on two nodes at once: a group that moves while it runs has one "+
				"resource that can, and others that are only monitored or stay online everywhere", r.Name)
		case !r.Persistent() && w.Status(to, i).GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE:
			return fmt.Sprintf("%s is not online on %s, and would have to be before %s comes there", r.Name, to.Node, g)
		}
	}
	switch len(movers) {
	case 0:
		return fmt.Sprintf("%s has no resource of a type that can be moved while it runs (migrate): holdfast group "+
			"switch %s", g, g)
	case 1:
		return cmp.Or(renamed(w, movers[0]), otherDisk(w, movers[0], to))
	}
	return fmt.Sprintf("%s would have to be moved at the same moment: give each a group of its own", w.Names(movers))
}

// renamed says that a resource runs as another guest than its configuration names now; empty: it does not. The target
// would leave what arrives alone, and start the other one. A guest that is handed over brings its attributes along.
func renamed(w *model.Instance, mover int) string {
	h, name := w.Home(), w.Resources[mover].Name
	if h == nil || w.Resources[mover].HandsOver {
		return ""
	}
	inForce := w.Status(h, mover).GetAttributes()
	i := slices.IndexFunc(w.Config.GetResources(), func(r *v1.Resource) bool { return r.GetName() == name })
	if len(inForce) == 0 || i < 0 {
		return ""
	}
	r := w.Config.GetResources()[i]
	t := w.State.GetTypes()[r.GetType()]
	configured := state.Attributes(r, t, h.Node)
	for _, a := range t.GetAttributes() {
		if key := a.GetName(); a.GetUnique() && inForce[key] != configured[key] {
			return fmt.Sprintf("%s runs with %s %q, and is configured with %q: run holdfast group switch %s, or "+
				"change that back", name, key, inForce[key], configured[key], w.Config.GetName())
		}
	}
	return ""
}

// otherDisk says that a guest would go on with the target's own disk; empty: that is not known. libvirt compares no
// block devices. A guest that is handed over compares its disks itself.
func otherDisk(w *model.Instance, mover int, to *model.Spot) string {
	h := w.Home()
	if h == nil || w.Resources[mover].HandsOver {
		return ""
	}
	standby := state.Standby{Group: w.Config, Status: w.GroupStatus, Node: to.Node, Active: h.Node}
	if path := standby.OwnDisk(w.Resources[mover].Name); path != "" {
		return fmt.Sprintf("%s on %s is not the disk that the guest writes: use a shared volume or shared storage, "+
			"and run holdfast group drill %s --node %[2]s", path, to.Node, w.Config.GetName())
	}
	return ""
}

func ofMigrate(w *model.Instance, op *v1.Operation) string {
	if why := ofSwitch(w, op); why != "" && w.Book.GetMigratesTo() == "" {
		return why
	}
	h, to := w.Home(), w.Spot(op.GetNode())
	switch {
	case to == nil:
		return "name the target with --to"
	case w.Book.GetMigratesTo() != "":
		return fmt.Sprintf("%s is being moved to %s: wait until that has ended, or run holdfast group "+
			"cancel-migration %[1]s", w.Config.GetName(), w.Book.GetMigratesTo())
	case op.GetBandwidth() != 0 && Immovable(w, to) == "" && !w.HandsOver():
		return fmt.Sprintf("the agent of %s takes no bandwidth: leave out --bandwidth", w.Resources[w.Mover()].Name)
	case !w.Complete(h) || h.Takes(model.Send):
		return fmt.Sprintf("%s is not wholly online on %s: only a running group can migrate",
			w.Config.GetName(), h.Node)
	case Immovable(w, to) != "":
		return Immovable(w, to)
	}
	return w.NotClear(to)
}
