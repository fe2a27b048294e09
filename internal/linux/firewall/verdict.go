package firewall

import (
	"cmp"
	"net/netip"
	"slices"
)

// A verdict says what rules do to an opening. It is open if all of this is empty (F4).
type verdict struct {
	closed bool
	// refusal closes it before a rule of ours would apply.
	refusal *rule
	// senders are the only ones that get in, as the administrator has chosen (F2).
	senders []string
	// unclear are the rules that may keep some of its senders out.
	unclear []*rule
}

// judge tries rules in their order, for each port of an opening.
func judge(rules []rule, o opening) (v verdict) {
	rules = slices.DeleteFunc(slices.Clone(rules), func(r rule) bool { return !r.concerns(o) })
	for port := o.ports.First; port <= o.ports.Last; port++ {
		one := judgePort(rules, o, port)
		v.closed = v.closed || one.closed
		v.refusal = cmp.Or(v.refusal, one.refusal)
		v.senders = appendNew(v.senders, one.senders...)
		v.unclear = appendNew(v.unclear, one.unclear...)
	}
	return v
}

func judgePort(rules []rule, o opening, port int) (v verdict) {
	var refusal *rule
	chosen := false
	for i := 0; i < len(rules) && refusal == nil; i++ {
		switch r := &rules[i]; {
		case !slices.ContainsFunc(r.ports, func(p Ports) bool { return p.has(port, o.ports.Protocol) }):
		case r.accepts && r.takesAll(o) && (r.source == nil || !o.anySender):
			return verdict{unclear: v.unclear}
		case r.accepts:
			v.senders = append(v.senders, r.senders())
			// A rule for a wider range was written for something else.
			chosen = chosen || !o.onlyFrom && slices.Contains(r.ports, o.ports)
		case r.takesAll(o):
			refusal = r
		default:
			v.unclear = append(v.unclear, r)
		}
	}
	if chosen {
		return v
	}
	if refusal != nil && refusal.late {
		refusal = nil
	}
	unclear := slices.DeleteFunc(v.unclear, func(r *rule) bool { return r.late })
	return verdict{closed: true, refusal: refusal, unclear: unclear}
}

// concerns says whether a rule surely accepts, or may refuse, packets to the address of an opening.
func (r rule) concerns(o opening) bool {
	switch {
	case cmp.Or(r.family, o.family()) != o.family():
		return false
	case r.accepts:
		return !r.vague && r.destination.hasAll(single(o.to)) && (r.destination == nil || !o.anyAddress)
	case r.destination.hasNone(single(o.to)):
		return false
	}
	// A ban of strangers is no concern. One of all but the neighbours is, if clients may come from afar.
	return !r.source.hasNone(o.from) || r.source.not && o.anySender
}

// takesAll says whether a rule surely applies to each packet from the network of an opening.
func (r rule) takesAll(o opening) bool {
	return !r.vague && r.rate == "" && r.source.hasAll(o.from) && r.destination.hasAll(single(o.to))
}

func single(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

func appendNew[T comparable](list []T, more ...T) []T {
	for _, value := range more {
		if !slices.Contains(list, value) {
			list = append(list, value)
		}
	}
	return list
}
