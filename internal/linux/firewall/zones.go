package firewall

import (
	"cmp"
	"slices"
	"strings"
)

// A binding sends the packets of a source, or else of a network card, into a zone.
type binding struct {
	zone, source, card string
	priority           int
}

// bindings are in the order in which firewalld tries them: by priority, which came with version 2, then sources
// before cards, and then by the zone's name. The default zone comes last, with each card.
func (f *Firewalld) bindings() ([]binding, error) {
	zones, err := f.active("zone.getActiveZones")
	if err != nil {
		return nil, err
	}
	var sources, cards []binding
	for _, zone := range zones {
		s, err := f.settings(item{kind: "zone", name: zone})
		if err != nil {
			return nil, err
		}
		priority := s.number("ingress_priority")
		for _, source := range s.list("sources") {
			sources = append(sources, binding{zone: zone, source: source, priority: priority})
		}
		for _, card := range s.list("interfaces") {
			cards = append(cards, binding{zone: zone, card: card, priority: priority})
		}
	}
	all := append(sources, cards...)
	slices.SortStableFunc(all, func(a, b binding) int { return cmp.Compare(a.priority, b.priority) })
	last := binding{card: "+"}
	err = f.call(rootPath, "getDefaultZone", &last.zone)
	return append(all, last), err
}

// zonesOf returns the zones that the packets of an opening meet. Each packet meets one.
func zonesOf(o opening, bindings []binding) (zones []string) {
	for _, b := range bindings {
		source := networkOf(b.source)
		takesAll := b.hasCard(o.card) || covers(source, o.from)
		takesSome := source.Overlaps(o.from) && !b.bans()
		if (takesAll || takesSome) && !slices.Contains(zones, b.zone) {
			zones = append(zones, b.zone)
		}
		if takesAll {
			break
		}
	}
	return zones
}

func (b binding) hasCard(card string) bool {
	prefix, isPattern := strings.CutSuffix(b.card, "+")
	return b.card == card || isPattern && strings.HasPrefix(card, prefix)
}

// bans says whether the binding is there to lock its source out.
func (b binding) bans() bool { return b.source != "" && (b.zone == "drop" || b.zone == "block") }
