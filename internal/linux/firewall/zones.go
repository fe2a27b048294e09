package firewall

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// A binding sends the packets of a source, or else of a network card, into a zone.
type binding struct {
	zone, source, card string
	priority           int
}

// readBindings has the order in which firewalld tries them: by priority, which came with version 2, then sources
// before cards, and then by the zone's name. The default zone comes last, with each card.
func (f *Firewalld) readBindings(permanent bool) ([]binding, error) {
	zones, err := f.names("zone", permanent)
	if err != nil {
		return nil, err
	}
	var sources, cards []binding
	for _, zone := range zones {
		s, err := f.settings(item{"zone", zone, permanent})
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
	if permanent {
		get := f.send(configPath, "org.freedesktop.DBus.Properties.Get", busName+".config", "DefaultZone")
		err = store(get, &last.zone)
	} else {
		err = f.call(rootPath, "getDefaultZone", &last.zone)
	}
	return append(all, last), err
}

// zonesOf returns the zones that the packets of an opening meet in a configuration.
//
// A card's zone may be set outside of firewalld's files. NetworkManager sets it again after each reload. Whether
// another program does is not known, so both zones must be open then.
func (c configuration) zonesOf(o opening) ([]string, error) {
	zones := zonesOf(o, c.bindings)
	if !c.permanent {
		return zones, nil
	}
	running, err := c.readBindings(false)
	if err != nil {
		return nil, err
	}
	now, later := cardBinding(running, o.card), cardBinding(c.bindings, o.card)
	if now.zone == later.zone || now.card == "+" {
		return zones, nil
	}
	if s, err := c.settings(item{"zone", now.zone, true}); len(s) == 0 { // a reload ends that zone
		return zones, err
	}
	kept := slices.Clone(c.bindings)
	kept[slices.Index(kept, later)].zone = now.zone
	if c.managedZone(o.card) == now.zone {
		return zonesOf(o, kept), nil
	}
	return appendNew(zones, zonesOf(o, kept)...), nil
}

// cardBinding always finds one, since that of the default zone has each card.
func cardBinding(bindings []binding, card string) binding {
	return bindings[slices.IndexFunc(bindings, func(b binding) bool { return b.hasCard(card) })]
}

// zoneInNetworkManager is empty if that does not manage the card, or leaves it in the default zone.
func zoneInNetworkManager(ctx context.Context, card string) string {
	id := strings.TrimSpace(output(ctx, "nmcli", "--get-values", "GENERAL.CON-UUID", "device", "show", card))
	if id == "" {
		return ""
	}
	return strings.TrimSpace(output(ctx, "nmcli", "--get-values", "connection.zone", "connection", "show", id))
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

// sideBindings may take some senders of an opening into a zone that gets no rule: their source is a ban, or can't be
// read, as a set or a hardware address.
func sideBindings(o opening, bindings []binding) (all []binding) {
	for _, b := range bindings {
		source := networkOf(b.source)
		if b.hasCard(o.card) || covers(source, o.from) {
			break
		}
		if b.source != "" && !source.IsValid() || b.bans() && source.Overlaps(o.from) {
			all = append(all, b)
		}
	}
	return all
}

func (b binding) hasCard(card string) bool {
	prefix, isPattern := strings.CutSuffix(b.card, "+")
	return b.card == card || isPattern && strings.HasPrefix(card, prefix)
}

// bans says whether the binding is there to lock its source out.
func (b binding) bans() bool { return b.source != "" && (b.zone == "drop" || b.zone == "block") }
