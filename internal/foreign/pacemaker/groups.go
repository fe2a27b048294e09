package pacemaker

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// groups makes a group of each unit that has something to run, or that lacks something.
func (im *importer) groups() {
	var units []*unit
	seen := map[*unit]bool{}
	for _, r := range im.top {
		if u := r.home(); !seen[u] {
			seen[u], units = true, append(units, u)
		}
	}
	// A leader's nodes follow from those of its clone.
	leads := map[bool]int{true: 1}
	slices.SortStableFunc(units, func(a, b *unit) int { return leads[a.led != nil] - leads[b.led != nil] })
	spread := 0
	for _, u := range units {
		if u.led != nil && !u.led.leader.keep {
			u.held = cmp.Or(u.held, "nothing promotes "+u.led.id())
			if u.led.unit.held == "" {
				im.report(u.led, value{}, "", nothingPromoted)
			}
		}
		if u.held != "" || slices.ContainsFunc(u.leaves(), func(r *resource) bool { return r.keep }) {
			im.group(u, &spread)
		}
	}
	for _, r := range im.relations {
		im.dependency(r)
	}
}

func (u *unit) leaves() (all []*resource) {
	for _, top := range u.tops {
		all = append(all, top.leaves()...)
	}
	return all
}

// main is the resource that a unit is named after: its leader, else its first group, else what the others go with.
func (u *unit) main() *resource {
	if u.led != nil {
		return u.led.leader
	}
	return u.tops[max(0, slices.IndexFunc(u.tops, func(r *resource) bool { return r.name == "group" }))]
}

func (im *importer) group(u *unit, spread *int) {
	main := u.main()
	g := &v1.Group{Name: foreign.Name(main.id()), Parallel: u.clone != nil}
	if u.led != nil {
		g.Name = foreign.Name(main.id() + "-leader")
	}
	if u.global {
		g.ClusterList = slices.Clone(im.Sites)
	}
	u.group, im.Config.Groups = g, append(im.Config.Groups, g)
	at := protoyaml.Object("group", g.Name)
	im.From(at, main.at)
	if len(u.tops) > 1 {
		var others []string
		for _, r := range u.tops {
			others = append(others, r.id())
		}
		im.Report.Add(main.at, "group "+g.Name, strings.Join(others, ", "), mergedGroup)
	}
	im.place(u, spread)
	stopped := map[string]bool{}
	for _, r := range u.leaves() {
		g.Resources = append(g.Resources, r.out)
		im.From(at.Object("resource", r.out.Name), r.at)
		maps.DeleteFunc(r.out.NodeAttributes, func(n string, _ *v1.Values) bool {
			return !slices.Contains(g.SystemList, n)
		})
		g.Load = im.utilization(r.object(), r.element, g.Load)
		im.share(r, g)
		stopped[r.out.Name] = im.stopped(r)
	}
	for _, r := range u.leaves() {
		if !r.keep {
			foreign.Remove(g, r.out.Name)
		}
	}
	im.autoStart(u, stopped)
	g.Resources = append(g.Resources, u.checks...)
	if len(g.Load) > 0 && !g.Parallel && im.properties["placement-strategy"].text == "balanced" &&
		g.FailOverPolicy != 0 {
		g.FailOverPolicy = v1.FailOverPolicy_FAIL_OVER_POLICY_LOAD
		g.AutoStartPolicy = v1.AutoStartPolicy_AUTO_START_POLICY_LOAD
	}
	if im.truth(im.properties["maintenance-mode"], false) {
		u.held = cmp.Or(u.held, "the cluster was in maintenance mode")
	}
	if u.held != "" {
		im.Hold(g.Name, u.held)
	}
}

// share gives the group what a resource says of it.
func (im *importer) share(r *resource, g *v1.Group) {
	if n := im.score(im.meta(r, "priority")); n > 0 {
		g.DragPriority = max(g.DragPriority, uint32(min(n, 3000)))
	}
	if d := span(im.duration(im.meta(r, "failure-timeout"))); d.AsDuration() > g.AutoClearInterval.AsDuration() {
		g.AutoClearLimit, g.AutoClearInterval = new(uint32(1000)), d
	}
	if v := im.meta(r, "maintenance"); im.truth(v, false) {
		im.report(r, v, "maintenance="+v.text, maintenance)
		r.home().held = cmp.Or(r.home().held, r.object()+" was in maintenance")
	}
}

// stopped says whether Pacemaker kept a resource down. A group or clone that is stopped stops all in it.
func (im *importer) stopped(r *resource) bool {
	down := []string{"stopped"}
	if u := r.home(); u.led != nil && r == u.led.leader {
		r, down = u.led, append(down, "slave", "unpromoted")
	}
	v := im.meta(r, "target-role")
	for in := r; in != nil; in = in.parent {
		if own := in.meta["target-role"]; strings.EqualFold(own.text, "Stopped") {
			v = own
		}
	}
	if slices.Contains(down, strings.ToLower(v.text)) {
		im.report(r, v, "target-role="+v.text, disabled)
		return true
	}
	return im.truth(im.properties["stop-all-resources"], false)
}

// autoStart keeps down what was stopped, and what requires that.
func (im *importer) autoStart(u *unit, stopped map[string]bool) {
	g := u.group
	for more := true; more; {
		more = false
		for _, r := range g.Resources {
			if !stopped[r.Name] && slices.ContainsFunc(r.Requires, func(name string) bool { return stopped[name] }) {
				stopped[r.Name], more = true, true
			}
		}
	}
	if len(g.Resources) > 0 &&
		!slices.ContainsFunc(g.Resources, func(r *v1.Resource) bool { return !stopped[r.Name] }) {
		return
	}
	g.AutoStartList = slices.Clone(g.SystemList)
	for _, r := range g.Resources {
		if stopped[r.Name] {
			r.AutoStart = new(false)
		}
	}
}

// place turns scores into the group's nodes and policies.
func (im *importer) place(u *unit, spread *int) {
	g, nodes := u.group, im.NodeNames()
	if u.led != nil && u.led.unit.group != nil { // it leads where a copy runs, and prefers the same
		nodes = slices.Clone(u.led.unit.group.SystemList)
	}
	symmetric := im.truth(im.properties["symmetric-cluster"], true)
	g.SystemList = slices.DeleteFunc(slices.Clone(nodes), func(n string) bool {
		return u.scores[n] < 0 || !symmetric && slices.ContainsFunc(u.tops, func(r *resource) bool {
			return !u.allowed[r][n] && (u.led == nil || r != u.led.leader)
		})
	})
	if len(g.SystemList) == 0 {
		g.SystemList, u.banned = nodes, nodes
		im.report(u.main(), value{}, "", nowhere)
	}
	slices.SortStableFunc(g.SystemList, func(a, b string) int { return cmp.Compare(u.scores[b], u.scores[a]) })
	list := g.SystemList
	if u.clone != nil {
		if v := u.clone.meta["clone-max"]; v.text != "" && int(im.number(v)) < len(list) {
			g.SystemList = list[:max(1, im.number(v))]
			im.report(u.clone, v, "clone-max="+v.text, fewerInstances)
		}
	} else if len(list) > 1 {
		im.policies(u, spread)
	}
	for _, n := range g.SystemList {
		if slices.Contains(u.banned, n) {
			g.DisabledNodes = append(g.DisabledNodes, n)
		}
	}
}

func (im *importer) policies(u *unit, spread *int) {
	g := u.group
	list := g.SystemList
	best, next := u.scores[list[0]], u.scores[list[1]]
	if best == u.scores[list[len(list)-1]] && u.led == nil {
		// Pacemaker spreads what has no preference.
		turn := *spread % len(list)
		*spread++
		g.SystemList = slices.Concat(list[turn:], list[:turn])
		g.FailOverPolicy = v1.FailOverPolicy_FAIL_OVER_POLICY_ROUND_ROBIN
		return
	}
	for _, r := range u.leaves() {
		next = add(next, im.score(im.meta(r, "resource-stickiness")))
	}
	if best > next && !u.moved && u.led == nil {
		g.Failback = v1.Failback_FAILBACK_AUTOMATIC
		im.report(u.main(), value{}, "prefers "+list[0], failback)
	}
}

// dependency makes one of a relation. If Holdfast refuses it, it is taken out again, and its group is frozen (P2).
func (im *importer) dependency(r *relation) {
	parent, child := r.parent.group, r.child.group
	back := cmp.Or(im.related[[2]*unit{r.child, r.parent}], &relation{})
	if parent == nil || child == nil {
		return
	}
	d := &v1.GroupDependency{Group: child.Name, Rigidity: r.rigidity}
	switch {
	case r.local && r.apart:
		im.lost(r.from, r.parent.main(), parent.Name+" with "+child.Name, otherColocation)
		im.Hold(parent.Name, r.parent.held)
		return
	case r.local:
		d.Rigidity = v1.GroupDependency_FIRM
	case r.rigidity != 0 && (r.apart || back.apart):
		d.Location = v1.GroupDependency_REMOTE
	case r.rigidity != 0 && !(parent.Parallel && child.Parallel):
		d.Location = v1.GroupDependency_GLOBAL
	case r.rigidity != 0:
	case back.rigidity != 0 || back.apart && child.Name > parent.Name: // the other direction says it
		return
	default:
		d.Category = v1.GroupDependency_OFFLINE
	}
	parent.DependsOn = append(parent.DependsOn, d)
	im.Optional(protoyaml.Object("group", parent.Name).Object("dependsOn", child.Name), func(problem string) {
		parent.DependsOn = slices.DeleteFunc(parent.DependsOn, func(o *v1.GroupDependency) bool { return o == d })
		im.lost(r.from, r.parent.main(), parent.Name+" on "+child.Name, refusedDependency.With(problem))
		im.Hold(parent.Name, r.parent.held)
	})
}
