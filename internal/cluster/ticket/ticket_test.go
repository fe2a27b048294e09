package ticket_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// shapes are numbers of sites and arbiters in which any one place may be lost.
var shapes = [][2]int{{2, 1}, {2, 3}, {3, 0}, {4, 1}}

// simulate runs a story for each seed, in a world whose ticket is leased to its first site.
func simulate(t *testing.T, seeds int, story func(w *world)) (seen map[string]int) {
	seen = map[string]int{}
	for seed := range testkit.Seeds(1, seeds) {
		func() {
			defer func() {
				switch r := recover().(type) {
				case nil:
				case violation:
					t.Fatalf("seed %d: VIOLATION %s", seed, r)
				default:
					panic(r)
				}
			}()
			shape := shapes[seed%uint64(len(shapes))]
			w := newWorld(seed, shape[0], shape[1], seen)
			w.run(5 * time.Second)
			if r := w.places[0].record; r.Grant.Basis != ticket.ByDeadline || !r.Chosen {
				w.fail("the first holder has not given up its pin: %+v", r)
			}
			story(w)
		}()
	}
	return seen
}

// await returns the time until a condition holds, which must be within a limit.
func (w *world) await(limit time.Duration, what string, holds func() bool) {
	for end := w.now + limit; !holds(); w.run(10 * time.Millisecond) {
		if w.now > end {
			w.fail("%s takes more than %v", what, limit)
		}
	}
}

// keepsServing fails if a site pauses within some time.
func (w *world) keepsServing(p *place, d time.Duration) {
	for end := w.now + d; w.now < end; w.run(10 * time.Millisecond) {
		if w.server() != p {
			w.fail("K4: %s has stopped", p.key)
		}
	}
}

func (w *world) awaitOtherThan(p *place, limit time.Duration, what string) *place {
	w.await(limit, what, func() bool { return w.server() != nil && w.server() != p })
	return w.server()
}

func TestTakeoverWithinFiveSeconds(t *testing.T) {
	simulate(t, 40, func(w *world) {
		lost := w.server()
		w.run(w.upTo(time.Second))
		if w.oneIn(2) {
			lost.down = true
		} else {
			w.isolate(lost)
		}
		next := w.awaitOtherThan(lost, 5*time.Second, "the takeover")
		answered := len(w.answered)
		w.await(time.Second, "the first flush", func() bool { return len(w.answered) > answered })
		clear(w.cut)
		w.restart(lost)
		w.keepsServing(next, 20*time.Second) // nothing fails back
	})
}

func TestSiteThatFellBehindTakesNothing(t *testing.T) {
	simulate(t, 20, func(w *world) {
		holder, behind := w.sites()[0], w.sites()[1]
		w.isolate(behind)
		w.run(time.Second) // the holder drops it from the list, and answers flushes without it
		holder.down = true
		for _, other := range w.sites()[2:] {
			other.setWish(ticket.Wish{}) // it votes, and does not compete
		}
		clear(w.cut)
		w.run(10 * time.Second)
		if w.server() == behind {
			w.fail("T8: %s serves without a place on the list", behind.key)
		}
	})
}

func TestPlannedMoveSkipsTheWait(t *testing.T) {
	simulate(t, 40, func(w *world) {
		to := w.sites()[1]
		for _, p := range w.sites() {
			p.setWish(ticket.Wish{Hold: p == to})
		}
		w.await(time.Second, "the move", func() bool { return w.server() == to })
	})
}

func TestNoStopWithoutTheOthers(t *testing.T) {
	simulate(t, 40, func(w *world) {
		holder := w.server()
		for _, p := range w.places {
			p.down = p.site == nil
		}
		w.keepsServing(holder, 15*time.Second)
		if len(w.sites()) == 2 { // nobody else could take it, so the link may fail too (T9)
			w.isolate(holder)
			w.keepsServing(holder, 15*time.Second)
			answered := len(w.answered)
			w.await(time.Second, "a flush", func() bool { return len(w.answered) > answered })
		}
		clear(w.cut)
		for _, p := range w.places[1:] {
			w.restart(p)
		}
		w.keepsServing(holder, 15*time.Second)
		w.isolate(holder)
		w.awaitOtherThan(holder, 5*time.Second, "the takeover after the pin's end")
	})
}

func TestNewVotersWithoutAStop(t *testing.T) {
	simulate(t, 40, func(w *world) {
		holder := w.server()
		old := w.places[len(w.sites()):]
		w.replaceArbiters()
		w.keepsServing(holder, 5*time.Second)
		for _, p := range old {
			p.down = true
		}
		w.isolate(holder)
		w.awaitOtherThan(holder, 5*time.Second, "the takeover with the new arbiters")
	})
}

// Restarted voters wait only as long as the new setup says, so no deadline of the old one may be left.
func TestShorterLease(t *testing.T) {
	simulate(t, 20, func(w *world) {
		holder := w.server()
		w.setup.Lease, w.setup.Wait = time.Second, 1400*time.Millisecond
		w.await(5*time.Second, "the change", func() bool {
			g := holder.record.Grant
			return g.Setup.Lease == time.Second && g.Basis == ticket.ByDeadline && holder.record.Chosen
		})
		w.isolate(holder)
		for _, p := range w.places[1:] {
			w.restart(p)
		}
		w.awaitOtherThan(holder, 3*time.Second, "the takeover")
	})
}

// The side that was cut off moves the ticket among its sites, and still yields to the forced one.
func TestForceOutranksTheOtherSide(t *testing.T) {
	simulate(t, 8, func(w *world) {
		sites := w.sites()
		forced := sites[len(sites)-1]
		w.isolate(forced)
		w.overruled = true
		if err := forced.process.leader.Force(); err != nil {
			w.fail("%v", err)
		}
		for range 3 * ticket.MaxSites {
			for _, p := range sites[:len(sites)-1] {
				p.setWish(ticket.Wish{})
				w.run(2 * time.Second)
				p.setWish(ticket.Wish{Hold: true})
				w.run(2 * time.Second)
			}
		}
		if server := w.heal(); server != forced {
			w.fail("T13: %s serves, and %s was forced", server.key, forced.key)
		}
	})
}

func TestReturningSiteAsksFirst(t *testing.T) {
	simulate(t, 20, func(w *world) {
		lost, other := w.sites()[0], w.sites()[1]
		lost.setWish(ticket.Wish{Hold: true, Pin: true})
		w.run(time.Second)
		lost.down = true
		w.run(20 * time.Second)
		if w.server() != nil {
			w.fail("T9: a pinned ticket was taken")
		}
		w.lossAccepted = true
		if err := other.process.leader.Force(); err != nil {
			w.fail("%v", err)
		}
		w.run(time.Second)
		w.isolate(lost)
		w.restart(lost)
		w.keepsServing(other, 10*time.Second)
	})
}

// B prepares at arbiters 1 and 2. A outbids it at 2, and renews at 2 and 3. Then 1 and 3 would accept B's value.
func TestNoRenewalBehindAPromise(t *testing.T) {
	w := newWorld(1, 2, 3, map[string]int{})
	w.run(5 * time.Second)
	a, b, second := w.places[0], w.places[1], w.places[3]
	w.isolate(second)
	w.run(ticket.DefaultWait + time.Second)
	number := second.record.Promised.Number
	second.process.voter.Poll(b.key, ticket.Poll{Prepare: ticket.Ballot{Number: number + 1, Site: b.key}})
	second.process.voter.Poll(a.key, ticket.Poll{Prepare: ticket.Ballot{Number: number + 2, Site: a.key}})
	w.run(time.Second)
	g, spy := a.record.Grant, &acknowledgements{process: second.process}
	q := ticket.Renewal{Ballot: g.Ballot, Term: g.Term, Setup: g.Setup.Number}
	if ticket.NewVoter(second.key, second.record, spy).Renew("node", q); spy.count > 0 {
		t.Error("VIOLATION T3: the arbiter backs a ballot below its promise")
	}
	if ticket.NewVoter(w.places[4].key, w.places[4].record, spy).Renew("node", q); spy.count == 0 {
		t.Error("an arbiter without such a promise does not back the renewal")
	}
}

type acknowledgements struct {
	*process
	count int
}

func (a *acknowledgements) Acknowledge(string, ticket.Renewal) { a.count++ }

func TestBadSetupsAreRefused(t *testing.T) {
	w := newWorld(1, 2, 1, map[string]int{})
	w.run(5 * time.Second)
	holder, other, good := w.places[0], w.places[1], w.setup.Voters
	many := ticket.Voters{Sites: []ticket.Key{holder.key}}
	for range ticket.MaxSites {
		many.Sites = append(many.Sites, w.newKey())
	}
	for _, c := range []struct {
		at          *place
		voters      ticket.Voters
		lease, wait time.Duration
		refusal     string
	}{
		{other, good, time.Second, time.Minute, "only the site that has the ticket"},
		{holder, ticket.Voters{Sites: good.Sites[1:]}, time.Second, time.Minute, "must stay a voter"},
		{holder, ticket.Voters{Sites: good.Sites, Arbiters: good.Sites}, time.Second, time.Minute, "twice"},
		{holder, many, time.Second, time.Minute, "at most 8 sites"},
		{holder, good, time.Millisecond, time.Minute, "at least 1s"},
		{holder, good, time.Second, time.Second, "longer than the lease"},
	} {
		err := c.at.process.leader.ChangeSetup(c.voters, c.lease, c.wait)
		if err == nil || !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("got %v, want %q", err, c.refusal)
		}
	}
	if w.run(time.Second); holder.record.Accepted.Setup.Number != 0 || holder.record.Grant.Basis != ticket.ByDeadline {
		t.Errorf("a refusal has changed the ticket: %+v", holder.record)
	}
}

func TestSimulation(t *testing.T) {
	seen := simulate(t, 100, func(w *world) {
		w.storm(2 * time.Minute)
		w.heal()
	})
	t.Log(seen)
	for _, what := range []string{"new term", "new setup", fmt.Sprint("basis ", ticket.Unpinning)} {
		if seen[what] == 0 && testkit.Replayed() == 0 {
			t.Errorf("no run has had a %s", what)
		}
	}
}

// After people have overridden the rules in a storm, the sites agree again, and the rules hold from then on.
func TestSimulationWithOverrides(t *testing.T) {
	simulate(t, 40, func(w *world) {
		for range 1 + w.IntN(3) {
			w.storm(10 * time.Second)
			s := w.anySite()
			if w.oneIn(2) {
				w.lossAccepted = true
				s.setWish(ticket.Wish{Hold: true, AcceptLoss: true})
				w.after(10*time.Second, func() { s.setWish(ticket.Wish{Hold: true}) })
			} else if !s.down && !s.lostQuorum && s.process.leader.Force() == nil {
				w.overruled = true
			}
		}
		w.heal()
		w.storm(20 * time.Second)
		w.heal()
	})
}
