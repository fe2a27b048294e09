package systemd

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A drill looks at the unit, its members, and the units that they require. It fails only for what is sure to be lacking
// at the start, and says what it can't know.

func drillSystemdUnit(ctx context.Context, a map[string]string, d *host.Findings) {
	u := unit{h: d.Host, key: d.Key, name: unitName(a["Unit"])}
	s, err := u.lookUp(ctx)
	if err == nil {
		err = u.fit(ctx, s)
	}
	if err != nil {
		d.Fails("Unit: %v", err)
		return
	}
	members, err := u.members(ctx)
	if err != nil {
		d.Fails("Unit: %v", err)
		return
	}
	if why := u.escapes(ctx, s); why != "" {
		d.OK("%s is there, but %s", u.name, why)
	} else {
		d.OK("%s is there, and may be left to the cluster", u.name)
	}
	// Nodes compare the first account, so each has to come to the same one.
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	units := []*drilled{{Findings: d, unit: u, state: s, mustRun: true, ofResource: true}}
	for _, m := range members {
		units = append(units, &drilled{Findings: d, unit: m.unit, state: m.state, of: m.name + ": ", ofResource: true})
	}
	var started []*drilled
	for i := 0; i < len(units); i++ {
		x := units[i]
		x.findEarlier(ctx)
		if !x.conditionsHold(ctx) {
			continue
		}
		x.settings(ctx)
		x.triggered(ctx)
		started = append(started, x)
		for _, required := range x.requirements(ctx) {
			if !slices.ContainsFunc(units, func(o *drilled) bool { return o.name == required.name }) {
				units = append(units, required)
			}
		}
	}
	for _, x := range started {
		x.requisites(ctx, started)
	}
	d.Unchecked("whether its programs work, its sandbox and ports, and units that it only wants")
}

// drilled is one unit in a drill.
type drilled struct {
	*host.Findings
	unit
	state unitState
	// of begins each finding about another unit than that of the resource.
	of string
	// mustRun: the resource would not be online if systemd skipped this unit for a condition.
	mustRun bool
	// ofResource: it is the resource's unit or a member, which are looked at even where they run.
	ofResource bool
	// earlier are the commands that would have run by now, and mounts the units that would have mounted, by path.
	earlier []command
	mounts  map[string]string
}

// requirements notes those that systemd would refuse, and returns those that it would have to start.
func (x *drilled) requirements(ctx context.Context) (toStart []*drilled) {
	for _, setting := range []string{"BindsTo", "Requires", "Requisite"} {
		for _, name := range slices.Sorted(slices.Values(x.state.related(setting))) {
			if x.isPending(name) {
				continue // that resource has a drill of its own
			}
			o, s, err := x.other(ctx, name)
			load := word(s.unit, "LoadState")
			switch {
			case err != nil:
				x.Fails("%s%s: %v", x.of, setting, err)
			case load != "loaded":
				x.Fails("%s%s: %v", x.of, setting, o.notLoaded(load))
			case s.runs(), setting == "Requisite":
			case filepath.Ext(name) == ".device":
				x.Unchecked("%s, which is not there yet", name)
			default:
				toStart = append(toStart, &drilled{
					Findings: x.Findings, unit: o, state: s, of: name + ": ",
					mustRun: x.mustRun && setting == "BindsTo",
				})
			}
		}
	}
	return toStart
}

// triggered checks the service of a timer, socket or path unit. systemd does not start those without it.
func (x *drilled) triggered(ctx context.Context) {
	for _, name := range x.state.related("Triggers") {
		if o, s, err := x.other(ctx, name); err == nil && word(s.unit, "LoadState") != "loaded" {
			x.Fails("%sit starts another unit, but %v", x.of, o.notLoaded(word(s.unit, "LoadState")))
		}
	}
}

// requisites have to be active, since systemd does not start them for this unit's sake.
func (x *drilled) requisites(ctx context.Context, started []*drilled) {
	for _, name := range x.state.related("Requisite") {
		starts := func(o *drilled) bool { return o.name == name || slices.Contains(o.state.related("Wants"), name) }
		if x.isPending(name) || slices.ContainsFunc(started, starts) || filepath.Ext(name) == ".device" {
			continue
		}
		if _, s, err := x.other(ctx, name); err == nil && word(s.unit, "LoadState") == "loaded" && !s.runs() {
			x.Fails("%sRequisite: %s is not active: start it, or require it as a resource", x.of, name)
		}
	}
}

// isPending: a resource that comes online first is that unit, or makes it appear by mounting.
func (x *drilled) isPending(name string) bool {
	return slices.ContainsFunc(x.Pending, func(p agent.Pending) bool {
		if p.Type == "Mount" {
			return mountUnitName(p.Attributes["MountPoint"]) == name
		}
		return unitName(p.Attributes["Unit"]) == name
	})
}

// findEarlier collects what other units would do before this one starts.
func (x *drilled) findEarlier(ctx context.Context) {
	var names []string
	for _, name := range x.state.related("Requires", "BindsTo", "Wants") {
		if slices.Contains(x.state.related("After"), name) {
			names = append(names, name)
		}
	}
	for _, p := range x.Pending {
		if p.Type == "SystemdUnit" {
			names = append(names, unitName(p.Attributes["Unit"]))
		}
	}
	x.mounts = map[string]string{}
	for _, name := range names {
		_, s, err := x.other(ctx, name)
		switch {
		case err != nil || s.runs():
		case word(s.own, "Where") != "":
			x.mounts[word(s.own, "Where")] = name
		case word(s.own, "Type") == "oneshot":
			for _, c := range s.commands() {
				c.setting = name
				x.earlier = append(x.earlier, c)
			}
		}
	}
}

// madeBy names what may make a path before the unit needs it; empty: nothing would.
func (x *drilled) madeBy(path string) string {
	if by := x.Provider(path); by != "" {
		return by
	}
	for point, name := range x.mounts {
		if within(path, point) {
			return name
		}
	}
	for _, c := range x.earlier {
		if c.mayMake(path) {
			return c.setting
		}
	}
	// Services leave their sockets and marks there, whatever their type.
	if within(path, "/run") || within(path, "/var/run") {
		for _, p := range x.Pending {
			if p.Type != "Mount" && p.Type != "IP" {
				return p.Name
			}
		}
	}
	return ""
}

func within(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}
