package pacemaker

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// groups makes a group of each unit that has something to run, or that lacks something.
func (im *importer) groups() {
	// A leader's nodes follow from those of its copies.
	isLeaders := func(u *unit) bool { return u.has((*resource).isLeader) }
	units := slices.Concat(slices.DeleteFunc(slices.Clone(im.units), isLeaders), where(im.units, isLeaders))
	units = where(units, func(u *unit) bool { return u.has((*resource).matters) })
	for _, u := range units {
		im.group(u)
	}
	im.dependencies()
	for _, u := range units {
		im.autoStart(u)
		im.takeover(u)
		im.awaitVolumeDaemons(u.group)
		if reason := u.held(); reason != "" {
			im.Hold(u.group.Name, reason)
		}
	}
	im.reportSplits()
}

func (im *importer) group(u *unit) {
	main := u.main()
	name := main.id()
	if main.led != nil && !isDRBD(main.led) {
		name += "-leader"
	}
	g := &v1.Group{Name: im.unique("group", name), Parallel: u.parts[0].many}
	if u.has(func(p *resource) bool { return p.global }) {
		g.ClusterList = slices.Clone(im.Sites)
	}
	u.group, im.Config.Groups = g, append(im.Config.Groups, g)
	at := protoyaml.Object("group", g.Name)
	im.From(at, main.at)
	im.reportMerge(u)
	im.place(u)
	im.require(u)
	for _, p := range u.parts {
		g.Resources = append(g.Resources, p.out)
		maps.DeleteFunc(p.out.NodeAttributes, func(n string, _ *v1.Values) bool {
			return !slices.Contains(g.SystemList, n)
		})
		if p.weak {
			p.out.Critical = new(false)
		}
		im.share(p, g)
	}
	for _, p := range u.parts {
		if im.addChecks(p, g); p.keep {
			im.From(at.Object("resource", p.out.Name), p.at)
			im.Optional(at.Object("resource", p.out.Name), func(problem string) { im.refused(p, problem) })
		} else {
			foreign.Remove(g, p.out.Name)
		}
	}
	im.load(u)
	if im.truth(im.properties["maintenance-mode"], false) {
		u.parts[0].hold("the cluster was in maintenance mode")
	}
}

// refused takes out a resource that apply would refuse. In place of a bundled type, its own agent gets a try.
func (im *importer) refused(p *resource, problem string) {
	foreign.Remove(p.unit.group, p.out.Name)
	if equals[p.agent()].to == p.out.Type {
		im.ownAgent[p.id()] = true
	}
	im.report(p, value{}, "", refusedResource.With(problem))
	im.Hold(p.unit.group.Name, p.held)
}

// addChecks gives the group the resources that stand for a part's rules about the network.
func (im *importer) addChecks(p *resource, g *v1.Group) {
	for _, check := range p.checks {
		i := slices.IndexFunc(g.Resources, func(r *v1.Resource) bool {
			return r.Type == check.Type && maps.Equal(r.Attributes, check.Attributes)
		})
		if i < 0 {
			check.Name, check.Critical = im.unique("resource", check.Name), p.out.Critical
			i, g.Resources = len(g.Resources), append(g.Resources, check)
		}
		if p.weak {
			foreign.Require(p.out, g.Resources[i].Name)
		} else {
			g.Resources[i].Critical = nil
		}
	}
}

func (im *importer) reportMerge(u *unit) {
	var tops []string
	for _, p := range u.parts {
		primaries := where(p.links, inside(colocated))
		for _, l := range primaries {
			if first := primaries[0]; !l.on.runsWith(first.on) && !first.on.runsWith(l.on) {
				im.lost(l.from, p, first.on.id()+" and "+l.on.id(), joinedPrimaries)
			}
		}
		if id := p.outermost().id(); !slices.Contains(tops, id) {
			tops = append(tops, id)
		}
	}
	if len(tops) > 1 {
		im.Report.Add(u.main().at, "group "+u.group.Name, strings.Join(tops, ", "), mergedGroup)
	}
}

func (im *importer) reportSplits() {
	for _, top := range im.top {
		var names []string
		for _, p := range top.leaves() {
			if name := p.unit.group.GetName(); p.keep && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		if len(names) > 1 {
			im.report(top, value{}, strings.Join(names, ", "), splitGroup)
		}
	}
}

// share gives the group what a part says of it.
func (im *importer) share(r *resource, g *v1.Group) {
	if d := span(im.duration(im.meta(r, "failure-timeout"))); d.AsDuration() > g.AutoClearInterval.AsDuration() {
		g.AutoClearLimit, g.AutoClearInterval = new(uint32(1000)), d
	}
	if v := im.meta(r, "maintenance"); im.truth(v, false) {
		im.report(r, v, "maintenance="+v.text, maintenance)
		r.hold(r.object() + " was in maintenance")
	}
	// Holdfast does not wait for a resource that it only monitors.
	managed := func(l *link) bool { return l.is(needs) && l.of.keep && !l.of.out.MonitorOnly }
	if r.out.MonitorOnly && slices.ContainsFunc(r.users, managed) {
		im.report(r, im.meta(r, "is-managed"), "is-managed=false", neededUnmanaged)
		r.hold(r.object() + " was not managed")
	}
}

// autoStart keeps down what was disabled, and what needs that. A dependency does so for what is in another group.
func (im *importer) autoStart(u *unit) {
	g, stopped := u.group, u.stopped()
	waits := slices.ContainsFunc(im.relations, func(r *relation) bool {
		return r.parent == u && r.is(needs) && !r.child.has(func(p *resource) bool { return p.keep && !p.down })
	})
	if !waits && len(u.parts[0].nodes) > 0 {
		stopped = where(u.parts, func(p *resource) bool { return p.down })
	}
	if len(stopped) > 0 && !u.has(func(p *resource) bool { return p.keep && !slices.Contains(stopped, p) }) {
		if !u.has(func(p *resource) bool { return p.disabled }) {
			im.report(u.main(), value{}, "", lacksLeftOut)
		}
		return
	}
	g.AutoStartList = slices.Clone(g.SystemList)
	for _, p := range stopped {
		p.out.AutoStart = new(false)
	}
}

// takeover lets a group wait for fencing, where Pacemaker did (I5).
func (im *importer) takeover(u *unit) {
	waited := u.has(func(p *resource) bool {
		return p.keep && !slices.Contains([]string{"nothing", "quorum"}, im.meta(p, "requires").text)
	})
	if waited && im.truth(im.properties["stonith-enabled"], true) && foreign.NeedsFencing(im.Config, u.group) {
		u.group.Takeover = v1.Takeover_TAKEOVER_STORAGE
	}
}

// place turns scores into the group's nodes and policies.
func (im *importer) place(u *unit) {
	g, own, nodes := u.group, u.parts[0].nodes, im.NodeNames()
	if main := u.main(); main.isLeader() { // it leads where a copy runs, and prefers the same
		nodes = main.led.unit.group.SystemList
	}
	if len(own) == 0 {
		g.SystemList, g.DisabledNodes = slices.Clone(nodes), slices.Clone(nodes)
		im.report(u.main(), value{}, "", nowhere)
		return
	}
	preferences := im.preferences(where(u.parts, func(p *resource) bool { return !p.weak && !p.down }))
	if !u.has(func(p *resource) bool { return !p.down }) {
		preferences = im.preferences(u.parts)
	}
	g.SystemList = preferences.sorted(where(nodes, func(n string) bool { return slices.Contains(own, n) }))
	if !g.Parallel && len(g.SystemList) > 1 && !u.main().isLeader() {
		im.policies(u, preferences)
	}
	g.DisabledNodes = where(g.SystemList, func(n string) bool {
		return u.has(func(p *resource) bool { return slices.Contains(p.banned, n) })
	})
	im.reportImmobile(u)
}

func (im *importer) policies(u *unit, preferences preferences) {
	g := u.group
	list := g.SystemList
	best, next := preferences[list[0]], preferences[list[1]].score
	if best == preferences[list[len(list)-1]] {
		if im.strategy() != "minimal" { // Pacemaker spreads what has no preference
			turn := im.spread % len(list)
			im.spread++
			g.SystemList = slices.Concat(list[turn:], list[:turn])
			g.FailOverPolicy = v1.FailOverPolicy_FAIL_OVER_POLICY_ROUND_ROBIN
		}
		return
	}
	worst := next
	for _, n := range list[1:] {
		worst = min(worst, preferences[n].score)
	}
	for _, r := range u.parts {
		stickiness := im.score(im.meta(r, "resource-stickiness"))
		next, worst = add(next, stickiness), add(worst, stickiness)
	}
	// A failback would take SAP's central services away from their locks.
	stays := u.has(func(p *resource) bool { return p.moved || slices.ContainsFunc(p.users, by(yields)) })
	switch {
	case stays:
	case best.score > next:
		g.Failback = v1.Failback_FAILBACK_AUTOMATIC
		im.report(u.main(), value{}, "prefers "+list[0], failback)
	case best.score > worst:
		im.report(u.main(), value{}, "prefers "+list[0], partialFailback)
	}
}

// reportImmobile tells of a group that has nowhere to go after a fault. Pacemaker kept what did not need the failed
// resource.
func (im *importer) reportImmobile(u *unit) {
	g := u.group
	usable := where(g.SystemList, func(n string) bool {
		return !im.Node(n).GetFrozen() && !slices.Contains(g.DisabledNodes, n)
	})
	rivals := map[*unit]bool{}
	for _, p := range reach(by(together), u.parts...) {
		for _, l := range where(p.links, by(apart)) {
			rivals[l.on.unit] = !l.on.many
		}
	}
	maps.DeleteFunc(rivals, func(_ *unit, counts bool) bool { return !counts })
	pinned := u.has(func(p *resource) bool {
		return slices.ContainsFunc(p.links, func(l *link) bool {
			return l.is(beside|implied) && l.on.unit != u && !l.on.many && l.on.keep
		})
	})
	critical := where(u.parts, func(p *resource) bool { return p.keep && !p.weak && !p.down })
	faultsGroup := func(p *resource) bool { return p.out.Critical == nil } // on-fail=ignore has set it
	if len(critical) > 1 && slices.ContainsFunc(critical, faultsGroup) &&
		(len(usable)-len(rivals) < 2 || pinned) {
		im.report(u.main(), value{}, "", immobile)
	}
}

// require orders the resources of a group. Orders come first: a colocation only adds what they allow.
func (im *importer) require(u *unit) {
	byName := map[string]*v1.Resource{}
	for _, p := range u.parts {
		byName[p.out.Name] = p.out
	}
	im.requireAddresses(u)
	for _, k := range []kind{ordered, afterSome, afterIfBoth, together} {
		for _, p := range u.parts {
			for _, l := range where(p.links, inside(k)) {
				im.requireLink(l, byName)
			}
		}
	}
}

func (im *importer) requireLink(l *link, byName map[string]*v1.Resource) {
	r, child, what := l.of.out, l.on.out, l.on.id()+" then "+l.of.id()
	cycle := requires(byName, child, r, map[string]bool{})
	switch {
	case l.isTurned():
	case l.is(ordered|afterSome) && cycle:
		im.lost(l.from, l.of, what, orderCycle)
	case l.is(ordered):
		foreign.Require(r, child.Name)
	case l.is(afterSome):
		im.requireSome(l)
	case requires(byName, r, child, map[string]bool{}):
	case l.is(afterIfBoth) && (cycle || (l.on.weak || l.on.down) && !l.of.needs(l.on)):
		im.lost(l.from, l.of, what, lostOptionalOrder)
	case !cycle:
		if foreign.Require(r, child.Name); l.is(afterIfBoth) && !l.of.needs(l.on) {
			im.lost(l.from, l.of, what, optionalInGroup)
		}
	}
}

func (r *resource) needs(other *resource) bool { return slices.Contains(reach(by(needs), r), other) }

func (r *resource) runsWith(other *resource) bool {
	return slices.Contains(reach(by(colocated), r), other)
}

// requires says whether a resource starts after another one of its group.
func requires(byName map[string]*v1.Resource, r, child *v1.Resource, seen map[string]bool) bool {
	if r == child || seen[r.Name] {
		return r == child
	}
	seen[r.Name] = true
	names := slices.Clone(r.Requires)
	for _, some := range r.RequiresAtLeast {
		names = append(names, some.Of...)
	}
	return slices.ContainsFunc(names, func(name string) bool { return requires(byName, byName[name], child, seen) })
}

// alternatives are the links of which one is enough, this one included.
func (l *link) alternatives() []*link {
	return where(l.of.links, func(other *link) bool { return other.is(afterSome) && other.from == l.from })
}

// requireSome keeps require-all=false, which is possible inside one group.
func (im *importer) requireSome(l *link) {
	all := l.alternatives()
	switch {
	case len(where(all, inside(afterSome))) < len(all):
		if !l.on.down {
			foreign.Require(l.of.out, l.on.out.Name)
		}
	case l == all[0]:
		some := &v1.AtLeast{Count: 1}
		for _, other := range all {
			some.Of = append(some.Of, other.on.out.Name)
		}
		l.of.out.RequiresAtLeast = append(l.of.out.RequiresAtLeast, some)
	}
}

// strategy is how the cluster places by utilization; empty: it does not.
func (im *importer) strategy() string {
	if s := strings.ToLower(im.properties["placement-strategy"].text); cmp.Or(s, "default") != "default" {
		return s
	}
	return ""
}
