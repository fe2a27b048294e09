package arbiterd

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
)

// The arbiter's votes on the tickets of global groups. ticket.Voter decides; this file keeps and carries.

// ticketsPerCluster leaves room for all that a cluster may have, after several changes of their sites.
const ticketsPerCluster = 8000

// bucketTickets is made with the first ticket, so the store of an older release needs no migration.
var bucketTickets = []byte("tickets")

// A ticketID follows from the clusters that share the ticket. So a cluster can name only its own tickets (A8).
type ticketID [sha256.Size]byte

func ticketIDOf(q *arbiterpb.AskTickets, group string) ticketID {
	var name []byte
	for _, part := range slices.Concat(q.GetClusters(), []string{q.GetKeys(), group}) {
		name = fmt.Appendf(name, "%d:%s", len(part), part)
	}
	return sha256.Sum256(name)
}

// tickets are all in memory, since each is asked about several times a second.
type tickets struct {
	committer *committer
	now       func() time.Duration

	mu  sync.Mutex
	all map[ticketID]*keptTicket
	// begun counts the tickets by the cluster that has asked first.
	begun map[uuid]int
}

// keptTicket is the machine of one voter. The lock of its table is held in all its methods.
type keptTicket struct {
	*tickets
	id         ticketID
	firstAsker uuid
	voter      *ticket.Voter
	// waiting has a function for each poll that has no vote yet. The voter answers in that order.
	waiting []func(ticket.Vote)
	// acknowledged: the voter has acknowledged the renewal that it was just given.
	acknowledged bool
}

func newTickets(s *store, c *committer, now func() time.Duration) (*tickets, error) {
	t := &tickets{committer: c, now: now, all: map[ticketID]*keptTicket{}, begun: map[uuid]int{}}
	return t, s.view(func(tt *tables) error {
		return tt.eachTicket(func(id ticketID, m *arbiterpb.KeptTicket) {
			t.add(id, uuid(m.GetFirstAsker()), ticketwire.RecordOf(m.GetRecord()))
		})
	})
}

func (t *tickets) add(id ticketID, firstAsker uuid, r ticket.Record) *keptTicket {
	k := &keptTicket{tickets: t, id: id, firstAsker: firstAsker}
	k.voter = ticket.NewVoter("arbiter", r, k)
	t.all[id] = k
	t.begun[firstAsker]++
	return k
}

// ask calls answer once, when all votes are durable (A1). It must not wait.
func (t *tickets) ask(asker uuid, q *arbiterpb.AskTickets, answer func(*arbiterpb.TicketAnswers)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	answers := &arbiterpb.TicketAnswers{Acknowledged: t.renew(q)}
	open := 1
	answered := func() {
		if open--; open == 0 {
			answer(answers)
		}
	}
	for _, poll := range q.GetPolls() {
		id := ticketIDOf(q, poll.GetGroup())
		k := t.all[id]
		if k == nil && t.begun[asker] >= ticketsPerCluster {
			continue
		}
		if k == nil {
			k = t.add(id, asker, ticket.Record{})
		}
		open++
		k.waiting = append(k.waiting, func(v ticket.Vote) {
			answers.Votes = append(answers.Votes, ticketwire.VoteMessage(poll.GetGroup(), v))
			answered()
		})
		k.voter.Poll(ticket.Key(q.GetVoter()), ticketwire.PollOf(poll))
	}
	answered()
}

func (t *tickets) renew(q *arbiterpb.AskTickets) (acknowledged []*statepb.TicketRenewal) {
	for _, renewal := range q.GetRenewals() {
		k := t.all[ticketIDOf(q, renewal.GetGroup())]
		if k == nil {
			continue
		}
		k.acknowledged = false
		k.voter.Renew("", ticketwire.RenewalOf(renewal))
		if k.acknowledged {
			acknowledged = append(acknowledged, renewal)
		}
	}
	return acknowledged
}

// Now implements ticket.VoterMachine.
func (k *keptTicket) Now() time.Duration { return k.now() }

// Save implements ticket.VoterMachine.
func (k *keptTicket) Save(r ticket.Record) {
	m := &arbiterpb.KeptTicket{Record: ticketwire.RecordMessage(r), FirstAsker: k.firstAsker[:]}
	k.committer.put(change{
		apply: func(tt *tables) error { return tt.putTicket(k.id, m) },
		done: func() {
			k.mu.Lock()
			defer k.mu.Unlock()
			k.voter.Saved(r)
		},
	})
}

// Vote implements ticket.VoterMachine.
func (k *keptTicket) Vote(_ ticket.Key, v ticket.Vote) {
	oldest := k.waiting[0]
	k.waiting = k.waiting[1:]
	oldest(v)
}

// Acknowledge implements ticket.VoterMachine.
func (k *keptTicket) Acknowledge(string, ticket.Renewal) { k.acknowledged = true }

func (k *conn) askTickets(id uint64, q *arbiterpb.AskTickets) {
	why := k.unregisteredYet()
	if why == nil && !slices.Contains(q.GetClusters(), k.cluster.id.String()) {
		why = refuse(arbiterpb.Refusal_CODE_CERTIFICATE, "it is of cluster %s, which does not share these tickets",
			k.cluster.id)
	}
	if why != nil {
		k.answer(&arbiterpb.FromArbiter{Id: id, Body: &arbiterpb.FromArbiter_Refusal{Refusal: why}})
		return
	}
	k.s.tickets.ask(k.cluster.id, q, func(a *arbiterpb.TicketAnswers) {
		k.answer(&arbiterpb.FromArbiter{Id: id, Body: &arbiterpb.FromArbiter_TicketAnswers{TicketAnswers: a}})
	})
}

func (t *tables) putTicket(id ticketID, m *arbiterpb.KeptTicket) error {
	b, err := sealRecord(id[:], kindTicket, m)
	if err != nil {
		return err
	}
	bucket, err := t.tx.CreateBucketIfNotExists(bucketTickets)
	if err != nil {
		return err
	}
	return bucket.Put(id[:], b)
}

func (t *tables) eachTicket(fn func(ticketID, *arbiterpb.KeptTicket)) error {
	bucket := t.tx.Bucket(bucketTickets)
	if bucket == nil {
		return nil
	}
	return bucket.ForEach(func(key, b []byte) error {
		m := new(arbiterpb.KeptTicket)
		if err := openRecord(key, kindTicket, b, m); err != nil {
			return err
		}
		if len(key) != len(ticketID{}) || len(m.GetFirstAsker()) != len(uuid{}) {
			return damaged("ticket %x has parts of the wrong length", key)
		}
		fn(ticketID(key), m)
		return nil
	})
}
