package ticket_test

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
)

type violation string

// request is one of a Primary's for a list.
type request struct {
	site         ticket.Key
	term, serial uint64
}

// judge checks K1 to K3 by what nodes and replicas do. It also checks the steps of their proof, whose breach would need
// several more faults to do harm.
type judge struct {
	w        *world
	holders  map[uint64]ticket.Key
	requests map[request][]ticket.Key
	writes   int
	// answered has the writes whose flushes were answered.
	answered []int
	// overruled: a person has forced the ticket, and the sites have not agreed since.
	overruled bool
	// lossAccepted: a person has accepted a loss, and the sites have not agreed since.
	lossAccepted bool
}

func (j *judge) fail(format string, args ...any) {
	panic(violation(fmt.Sprintf("at %v: ", j.w.now) + fmt.Sprintf(format, args...)))
}

func (j *judge) check() {
	var running *place
	for _, p := range j.w.sites() {
		if !j.runs(p) {
			continue
		}
		if running != nil && !j.overruled {
			j.fail("K1: %s and %s serve", running.key, p.key)
		}
		running = p
	}
}

func (j *judge) runs(p *place) (runs bool) {
	for _, n := range p.nodes {
		if n.serves() != 0 {
			n.runsUntil = j.w.now + stopTime
		}
		runs = runs || j.w.now < n.runsUntil
	}
	return runs
}

// isDurable checks what a message says.
func (j *judge) isDurable(p *place, promised ticket.Ballot, accepted ticket.Value) {
	has := p.record.Accepted
	unsaved := accepted.Ballot == has.Ballot && accepted.Revision > has.Revision
	if unsaved || max(promised.Number, accepted.Ballot.Number) > p.record.Promised.Number {
		j.fail("T1: %s tells what it could forget", p.key)
	}
}

func (j *judge) committed(p *place, before ticket.Record) {
	if p.record.Promised.Number < before.Promised.Number {
		j.fail("T1: %s has broken its promise", p.key)
	}
	if p.site != nil && p.record.Accepted.Holder() == p.key {
		j.checkList(p, before)
		j.checkPin(p)
	}
	j.checkTerm(p)
}

func (j *judge) checkList(p *place, before ticket.Record) {
	list, term := p.record.Asked[replica], p.record.Accepted.Term
	if term == before.Accepted.Term && list.Serial < before.Asked[replica].Serial {
		j.fail("T7: %s has returned to an older list", p.key)
	}
	if list.Serial > 0 && !slices.Equal(list.Sites, j.requests[request{p.key, term, list.Serial}]) {
		j.fail("T7: %s has a list that its Primary has not asked for", p.key)
	}
}

func (j *judge) checkPin(p *place) {
	v := p.record.Accepted
	for _, n := range p.nodes {
		term, deadline := n.lease.Deadline()
		if deadline == ticket.Forever && term == v.Term && v.State != ticket.Pinned {
			j.fail("T10: a node of %s relies on a pin that has ended", p.key)
		}
	}
}

func (j *judge) checkTerm(p *place) {
	g := p.record.Grant
	if g.Basis == ticket.NoBasis {
		return
	}
	holder, known := j.holders[g.Term]
	if known && holder != p.key && !j.overruled {
		j.fail("K2: %s and %s have term %d", holder, p.key, g.Term)
	}
	if !known {
		j.w.seen["new term"]++
	}
	j.holders[g.Term] = p.key
	j.w.seen[fmt.Sprint("basis ", g.Basis)]++
}

// extends says whether a log begins with another. Each write is made once, so the last one tells.
func extends(log, prefix []int) bool {
	n := len(prefix)
	return n == 0 || len(log) >= n && log[n-1] == prefix[n-1]
}

func (j *judge) checkData(p *place) {
	if !extends(p.data.log, j.answered) && !j.overruled && !j.lossAccepted {
		j.fail("K3: %s serves without an answered flush", p.key)
	}
}

func (j *judge) answer(p *place, log []int) {
	switch {
	case extends(log, j.answered):
		j.answered = log
	case !extends(j.answered, log) && !j.overruled && !j.lossAccepted:
		j.fail("K3: %s answers a flush of another history", p.key)
	}
}
