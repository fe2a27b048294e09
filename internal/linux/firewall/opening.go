package firewall

import (
	"fmt"
	"net"
	"net/netip"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// An opening is a [v1.Opening] on this machine.
type opening struct {
	ports                Ports
	from                 netip.Prefix
	to                   netip.Addr
	onlyFrom, anyAddress bool
	// anySender: nobody has named the senders, so from is only the network of the nearest ones.
	anySender bool
	// card at which its packets arrive.
	card string
}

func readOpenings(openings []*v1.Opening) (all []opening, err error) {
	for _, q := range openings {
		o, err := readOpening(q)
		if err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	return all, nil
}

func readOpening(q *v1.Opening) (o opening, err error) {
	o.onlyFrom, o.anyAddress, o.anySender = q.GetOnlyFrom(), q.GetAnyAddress(), q.GetFrom() == ""
	if o.ports, err = ParsePorts(q.GetPorts()); err != nil {
		return o, err
	}
	if o.to, err = netip.ParseAddr(q.GetTo()); err != nil {
		return o, err
	}
	o.to = o.to.WithZone("")
	if o.card, o.from, err = cardFor(o.to); err != nil || q.GetFrom() == "" {
		return o, err
	}
	from, err := netip.ParsePrefix(q.GetFrom())
	if from.Addr().Is4() == o.to.Is4() { // else those senders can't reach the address, and its neighbours can
		o.from = from.Masked()
	}
	return o, err
}

// cardFor returns the network card with the smallest network that has an address, and that network.
func cardFor(address netip.Addr) (card string, network netip.Prefix, err error) {
	cards, err := net.Interfaces()
	if err != nil {
		return "", network, err
	}
	for _, c := range cards {
		own, _ := c.Addrs() // a card that has gone has none
		for _, a := range own {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Contains(address) && p.Bits() > network.Bits() {
				card, network = c.Name, p.Masked()
			}
		}
	}
	if card == "" {
		return "", network, fmt.Errorf("no network card has an address in the network of %s", address)
	}
	return card, network, nil
}

func (o opening) family() string {
	if o.to.Is4() {
		return "ipv4"
	}
	return "ipv6"
}

// rule is the rich rule that lets in just this, as firewalld prints it.
func (o opening) rule() string {
	text := "rule"
	if o.onlyFrom || !o.anyAddress {
		text += fmt.Sprintf(" family=%q", o.family())
	}
	if o.onlyFrom {
		text += fmt.Sprintf(" source address=%q", networkText(o.from))
	}
	if !o.anyAddress {
		text += fmt.Sprintf(" destination address=%q", o.to)
	}
	return text + fmt.Sprintf(" port port=%q protocol=%q accept", o.ports.numbers(), o.ports.Protocol)
}

func (o opening) String() string {
	text := o.ports.String()
	if o.onlyFrom {
		text += " from " + networkText(o.from)
	}
	if !o.anyAddress {
		text += " to " + o.to.String()
	}
	return text
}

func networkText(p netip.Prefix) string {
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}

// networkOf reads an address or a network as firewalld takes them. For a set or a hardware address it is not valid.
func networkOf(text string) netip.Prefix {
	if a, err := netip.ParseAddr(text); err == nil {
		return single(a)
	}
	p, _ := netip.ParsePrefix(text)
	return p
}

// covers says whether all of a network lies in another.
func covers(outer, inner netip.Prefix) bool {
	return outer.Overlaps(inner) && outer.Bits() <= inner.Bits()
}
