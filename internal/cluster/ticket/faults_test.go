package ticket_test

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
)

func (w *world) setCut(a, b *place, cut bool) { w.cut[[2]ticket.Key{a.key, b.key}] = cut }

func (w *world) cutBoth(a, b *place) {
	w.setCut(a, b, true)
	w.setCut(b, a, true)
}

func (w *world) isolate(p *place) {
	for _, other := range w.places {
		if other != p {
			w.cutBoth(p, other)
		}
	}
}

func (w *world) anySite() *place { return w.sites()[w.IntN(len(w.sites()))] }

// strike injects one fault, or ends one.
func (w *world) strike() {
	a, b, s := w.places[w.IntN(len(w.places))], w.places[w.IntN(len(w.places))], w.anySite()
	n := s.nodes[w.IntN(len(s.nodes))]
	switch w.IntN(20) {
	case 0, 1:
		w.setCut(a, b, true)
	case 2, 3:
		w.cutBoth(a, b)
	case 4:
		w.isolate(a)
	case 5:
		w.isolate(s)
	case 6, 7, 8:
		clear(w.cut)
	case 9, 10, 11:
		w.restart(a)
	case 12:
		a.down = true
		w.after(w.upTo(8*time.Second), func() { w.restart(a) })
	case 13:
		n.lagsUntil = w.now + w.upTo(10*time.Second)
	case 14:
		n.sleepsUntil = w.now + w.upTo(5*time.Second)
	case 15:
		n.boot()
		w.rebootWhenUnpinned = n
	case 16:
		s.setWish(ticket.Wish{})
		w.after(w.upTo(4*time.Second), func() { s.setWish(ticket.Wish{Hold: true}) })
	case 17:
		s.setWish(ticket.Wish{Hold: true, Pin: true})
		w.after(w.upTo(2*time.Second), func() { s.setWish(ticket.Wish{Hold: true}) })
	case 18:
		w.setup.Lease = time.Duration(1+w.IntN(3)) * time.Second
		w.setup.Wait = w.setup.Lease + ticket.DefaultWait - ticket.DefaultLease
	case 19:
		w.replaceArbiters()
	}
}

func (w *world) restart(p *place) {
	if p.down {
		p.coldStart()
		return
	}
	p.start()
	p.doubt()
}

// replaceArbiters gives the ticket other arbiters. The old ones go on answering.
func (w *world) replaceArbiters() {
	voters := &w.setup.Voters
	if len(voters.Arbiters) == 0 || len(w.places) > 8 {
		return
	}
	voters.Arbiters = nil
	for range 1 + 2*w.IntN(2) {
		p := &place{world: w, key: w.newKey()}
		p.start()
		w.places = append(w.places, p)
		voters.Arbiters = append(voters.Arbiters, p.key)
	}
}

// storm strikes at a pace of its own, so that some runs have time to recover between faults and others have none.
func (w *world) storm(d time.Duration) {
	w.stormy = true
	pace := []time.Duration{300 * time.Millisecond, time.Second, 4 * time.Second}[w.IntN(3)]
	for end := w.now + d; w.now < end; {
		w.strike()
		w.run(w.upTo(2 * pace))
	}
}

// heal ends all faults, and returns the site that serves once the last late message has arrived.
func (w *world) heal() *place {
	w.stormy = false
	clear(w.cut)
	w.run(40 * time.Second)
	server := w.server()
	if server == nil {
		w.fail("no site serves after the storm")
	}
	if w.overruled || w.lossAccepted {
		w.overruled, w.lossAccepted, w.answered = false, false, nil
	}
	before := len(w.answered)
	w.run(time.Second)
	if len(w.answered) == before {
		w.fail("%s answers no flush after the storm", server.key)
	}
	return server
}

// server returns the site all of whose nodes serve; nil if there is none.
func (w *world) server() *place {
	for _, p := range w.sites() {
		if p.nodes[0].serves() != 0 && p.nodes[1].serves() != 0 {
			return p
		}
	}
	return nil
}
