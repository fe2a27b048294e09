package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func (j *judge) dependencies() {
	byName := map[string]*v1.GroupInfo{}
	for _, g := range j.Groups {
		byName[g.GetName()] = g
	}
	for _, parent := range j.Groups {
		for _, d := range j.GetGroups()[parent.GetName()].GetDependsOn() {
			if child := byName[d.GetGroup()]; child != nil {
				j.dependency(parent, child, Completed(d))
			}
		}
	}
}

func (j *judge) dependency(parent, child *v1.GroupInfo, d *v1.GroupDependency) {
	waits := d.GetCategory() == v1.GroupDependency_ONLINE && parent.GetState() == v1.GroupState_GROUP_STATE_OFFLINE
	if c := j.ofGroup[parent.GetName()]; c != nil && c.cause == nil && waits && len(child.GetActiveOn()) == 0 {
		c.cause = j.ofGroup[child.GetName()] // a configuration has no cycles
	}
	// The planner leaves a frozen group alone, also without what it requires.
	if !parent.GetFrozen() || d.GetRigidity() == v1.GroupDependency_SOFT {
		return
	}
	if why := j.BrokenBy(parent, child, d); why != "" {
		j.add(dependencyBroken, args{"group": parent.GetName(), "name": child.GetName(), "why": why})
	}
}

// Completed fills in the defaults of a dependency.
func Completed(d *v1.GroupDependency) *v1.GroupDependency {
	return &v1.GroupDependency{
		Group: d.GetGroup(), Category: cmp.Or(d.GetCategory(), v1.GroupDependency_ONLINE),
		Location: cmp.Or(d.GetLocation(), v1.GroupDependency_LOCAL),
		Rigidity: cmp.Or(d.GetRigidity(), v1.GroupDependency_FIRM),
	}
}

// BrokenBy says why a dependency of an active parent is not kept now; empty: it
// is, or the parent is offline.
func (f *Facts) BrokenBy(parent, child *v1.GroupInfo, d *v1.GroupDependency) string {
	site := func(n string) string { return f.GetNodes()[n].GetSite() }
	for _, at := range parent.GetActiveOn() {
		here := slices.Contains(child.GetActiveOn(), at)
		elsewhere := slices.ContainsFunc(child.GetActiveOn(), func(n string) bool { return n != at })
		name := d.GetGroup()
		switch {
		case d.GetCategory() == v1.GroupDependency_OFFLINE:
			switch {
			case here:
				return fmt.Sprintf("%s and %s are both active on %s", parent.GetName(), name, at)
			case d.GetLocation() != v1.GroupDependency_LOCAL && elsewhere:
				return fmt.Sprintf("%s is active on %s, and %s on %s",
					parent.GetName(), at, name, strings.Join(child.GetActiveOn(), ", "))
			}
		case len(child.GetActiveOn()) == 0:
			return fmt.Sprintf("%s is active on %s, and %s is online nowhere", parent.GetName(), at, name)
		case d.GetLocation() == v1.GroupDependency_LOCAL && !here, d.GetLocation() == v1.GroupDependency_REMOTE &&
			!elsewhere,
			d.GetLocation() == v1.GroupDependency_SITE &&
				!slices.ContainsFunc(child.GetActiveOn(), func(n string) bool { return site(n) == site(at) }):
			return fmt.Sprintf("%s is active on %s, and %s on %s",
				parent.GetName(), at, name, strings.Join(child.GetActiveOn(), ", "))
		}
	}
	return ""
}

// lacksChildToMove names a group that runs, but would start on no other node because a child is offline there; empty:
// there is none. A soft dependency allows that, and so does a parallel child that is taken off the other nodes.
func (f *Facts) lacksChildToMove() string {
	wanted := func(group, node string) bool {
		return f.GetGroupStatus()[group].GetNodes()[node].GetWant() == v1.Want_WANT_ONLINE
	}
	for _, g := range f.sortedGroups() {
		if len(g.GetDependsOn()) == 0 {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(g.GetSystemList()), func(n string) bool { return wanted(g.Name, n) })
		if g.GetParallel() || len(others) == 0 || len(others) == len(g.GetSystemList()) {
			continue
		}
		for _, d := range g.GetDependsOn() {
			child, needed := f.GetGroups()[d.GetGroup()], others
			if d = Completed(d); !child.GetParallel() || d.GetLocation() != v1.GroupDependency_LOCAL {
				needed = child.GetSystemList() // it comes along, or serves from anywhere
			}
			there := slices.ContainsFunc(needed, func(n string) bool { return wanted(d.GetGroup(), n) })
			if !there && d.GetCategory() == v1.GroupDependency_ONLINE {
				return fmt.Sprintf("%s can't fail over, since %s is offline on %s", g.GetName(), d.GetGroup(),
					strings.Join(needed, ", "))
			}
		}
	}
	return ""
}
