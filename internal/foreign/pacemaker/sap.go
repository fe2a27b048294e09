package pacemaker

import (
	"slices"
	"strings"
)

// followEnqueueReplica translates the rule of SAP's first enqueue server. The central services (ASCS) must fail over
// to the node of the replica (ERS), because the lock table is in its memory. The replica then goes elsewhere. It says
// whether the attribute is the one by which a replica tells where it runs.
func (im *importer) followEnqueueReplica(e *element, central *resource, attribute string) bool {
	system, ok := strings.CutPrefix(attribute, "runs_ers_")
	i := slices.IndexFunc(im.primitives, func(r *resource) bool {
		if r.program() != "SAPInstance" || r == central || r.many {
			return false
		}
		p := im.values(r.object(), "", r.sets("instance_attributes"))
		return strings.HasPrefix(p["InstanceName"].text, system+"_") && isTrue(p["IS_ERS"].text)
	})
	if !ok || i < 0 || central.many {
		return false
	}
	replica := im.primitives[i]
	// It goes before any other preference.
	central.links = slices.DeleteFunc(central.links, func(l *link) bool { return l.is(prefers) && l.on != replica })
	im.link(e, central, prefers, replica)
	im.link(e, replica, yields, central)
	im.lost(e, central, central.id()+" follows "+replica.id(), enqueueReplica)
	return true
}

// isHandover says whether one of two units is the enqueue replica of the other.
func isHandover(a, b *unit) bool {
	joins := func(l *link) bool {
		return l.is(yields) && l.of.unit != l.on.unit && (l.of.unit == b || l.on.unit == b)
	}
	return a != b && a.has(func(p *resource) bool {
		return slices.ContainsFunc(slices.Concat(p.links, p.users), joins)
	})
}
