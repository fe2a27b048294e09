package firewall

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/godbus/dbus/v5"
)

// A fake is a firewalld that answers what a judgement asks.
type fake struct {
	items map[item]settings
	// answers are those of methods without arguments.
	answers map[string]any
	// managed is the zone that NetworkManager gives each card.
	managed string
}

func newFake() *fake {
	d := &fake{items: map[item]settings{}, answers: map[string]any{
		"getDefaultZone": "public", "org.freedesktop.DBus.Properties.Get": dbus.MakeVariant("public"),
		"queryPanicMode":     false,
		"direct.getAllRules": [][]any{}, "direct.getAllPassthroughs": [][]any{},
		"config.direct.getAllRules": [][]any{}, "config.direct.getAllPassthroughs": [][]any{},
	}}
	d.set("zone", "public", "target", "default")
	d.set("zone", "internal", "target", "default")
	return d
}

// set changes both configurations.
func (d *fake) set(kind, name, key string, value any) {
	d.setIn(item{kind, name, false}, key, value)
	d.setIn(item{kind, name, true}, key, value)
}

func (d *fake) setIn(it item, key string, value any) {
	if d.items[it] == nil {
		d.items[it] = settings{}
	}
	d.items[it][key] = dbus.MakeVariant(value)
}

func (d *fake) rules(texts ...string) { d.set("zone", "public", "rules_str", texts) }

func (d *fake) policy(name, target string, priority int32, rules ...string) {
	d.set("policy", name, "ingress_zones", []string{"ANY"})
	d.set("policy", name, "egress_zones", []string{"HOST"})
	d.set("policy", name, "target", target)
	d.set("policy", name, "priority", priority)
	d.set("policy", name, "rich_rules", rules)
}

func (d *fake) session() *Firewalld {
	send := func(path dbus.ObjectPath, method string, args ...any) *dbus.Call {
		answer := d.answer(path, strings.TrimPrefix(method, busName+"."), args)
		if answer == nil {
			return &dbus.Call{Err: errors.New("the fake lacks " + method)}
		}
		return &dbus.Call{Body: []any{answer}}
	}
	return &Firewalld{send: send, managedZone: func(string) string { return d.managed }, read: map[item]settings{}}
}

func (d *fake) answer(path dbus.ObjectPath, method string, args []any) any {
	for kind, m := range methods {
		switch method {
		case m.running:
			return d.items[item{kind, args[0].(string), false}]
		case m.find:
			return dbus.ObjectPath("/" + args[0].(string))
		case m.permanent:
			return d.items[item{kind, string(path[1:]), true}]
		}
	}
	switch method {
	case "zone.getActiveZones":
		return d.names("zone", false)
	case "policy.getActivePolicies":
		return d.names("policy", false)
	case "config.getZoneNames":
		return slices.Collect(maps.Keys(d.names("zone", true)))
	case "config.getPolicyNames":
		return slices.Collect(maps.Keys(d.names("policy", true)))
	}
	return d.answers[method]
}

func (d *fake) names(kind string, permanent bool) map[string]map[string][]string {
	all := map[string]map[string][]string{}
	for it := range d.items {
		if it.kind == kind && it.permanent == permanent {
			all[it.name] = nil
		}
	}
	return all
}
