package arbiterd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
)

var eastsBallot = ticket.Ballot{Number: 1, Site: "east"}

// question is a holder's poll and renewal for each group.
func question(voter string, clusters []*node, groups ...string) *arbiterpb.AskTickets {
	q := &arbiterpb.AskTickets{Keys: "0123456789abcdef", Voter: voter}
	for _, c := range clusters {
		q.Clusters = append(q.Clusters, c.UUID)
	}
	value := ticket.Value{Version: ticket.Version{Ballot: eastsBallot}, Term: 1}
	for _, group := range groups {
		q.Polls = append(q.Polls, ticketwire.PollMessage(group, ticket.Poll{Value: value}))
		q.Renewals = append(q.Renewals, ticketwire.RenewalMessage(group, ticket.Renewal{Ballot: eastsBallot, Term: 1}))
	}
	return q
}

func (w *world) askTickets(n *node, q *arbiterpb.AskTickets) *arbiterpb.TicketAnswers {
	w.t.Helper()
	answers, err := n.AskTickets(w.ctx(), q)
	must(w.t, err)
	return answers
}

// skip moves the clock of the tickets.
func (w *world) skip(d time.Duration) {
	t := w.s.tickets
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.now
	t.now = func() time.Duration { return before() + d }
}

func TestTicketOutlastsARestart(t *testing.T) {
	w := newWorld(t)
	east, west := w.registered("east"), w.registered("west")
	renew := question("east", []*node{east, west}, "db")
	prepare := question("west", []*node{east, west}, "db")
	prepare.Renewals, prepare.Polls[0].Prepare = nil, &statepb.TicketBallot{Number: 2, Voter: "west"}
	promised := func() uint64 { return w.askTickets(west, prepare).GetVotes()[0].GetPromised().GetNumber() }

	w.askTickets(east, renew)
	if len(w.askTickets(east, renew).GetAcknowledged()) != 1 {
		t.Fatal("the holder's renewal is not acknowledged")
	}
	if w.restart(); promised() != 1 {
		t.Fatal("UNSAFE: it has forgotten the renewal")
	}
	if w.skip(ticket.DefaultWait); promised() != 2 {
		t.Fatal("it promises nothing after the wait")
	}
	if w.restart(); len(w.askTickets(east, renew).GetAcknowledged()) != 0 {
		t.Fatal("UNSAFE: it has forgotten the promise")
	}
}

// A8.
func TestTicketsOfOtherClusters(t *testing.T) {
	w := newWorld(t)
	east, west, stranger := w.registered("east"), w.registered("west"), w.registered("stranger")
	theirs := question("east", []*node{east, west}, "db")
	w.askTickets(east, theirs)
	_, err := stranger.AskTickets(w.ctx(), theirs)
	wantErr(t, "another cluster's ticket", err, arbiter.ErrCertificate, "does not share")
	widened := question("east", []*node{east, west, stranger}, "db")
	if widened.Polls = nil; len(w.askTickets(stranger, widened).GetAcknowledged()) > 0 {
		t.Fatal("UNSAFE: another cluster renews the ticket")
	}
}

func TestLargestTicketsFitIntoFrames(t *testing.T) {
	name := strings.Repeat("n", 64)
	voter := ticket.Key(name + "/0123456789abcdef")
	clusters := slices.Repeat([]string{strings.Repeat("0", 32)}, ticket.MaxSites)
	sites := slices.Repeat([]ticket.Key{voter}, ticket.MaxSites)
	point := ticket.Key(clusters[0] + ":0123456789abcdef:" + strings.Join(clusters, ","))
	ballot := ticket.Ballot{Number: 1 << 40, Site: voter}
	value := ticket.Value{
		Version: ticket.Version{Ballot: ballot}, Lists: ticket.Lists{"data": {Sites: sites}},
		Setup: ticket.Setup{Voters: ticket.Voters{Sites: sites, Arbiters: []ticket.Key{point, point, point}}},
	}
	q := &arbiterpb.AskTickets{Clusters: clusters, Voter: string(voter)}
	for range 1000 {
		q.Polls = append(q.Polls, ticketwire.PollMessage(name, ticket.Poll{Value: value, Prepare: ballot}))
		q.Renewals = append(q.Renewals, ticketwire.RenewalMessage(name, ticket.Renewal{Ballot: ballot, Sent: 1 << 60}))
	}
	carried := 0
	for _, part := range arbiter.SplitTickets(q) {
		carried += len(part.Polls) + len(part.Renewals)
		if size := proto.Size(part); size > arbiter.FrameMax-100 {
			t.Fatalf("a part has %d bytes", size)
		}
	}
	if carried != 2000 {
		t.Fatalf("the parts have %d questions", carried)
	}
}

// BenchmarkTickets is half a second of 1,000 tickets with two sites of two nodes. It counts the clients' time too.
func BenchmarkTickets(b *testing.B) {
	w := newWorld(b)
	east, west := w.registered("east"), w.registered("west")
	var groups []string
	for i := range 1000 {
		groups = append(groups, fmt.Sprint("group", i))
	}
	parts := arbiter.SplitTickets(question("east", []*node{east, west}, groups...))
	askAll := func() {
		for _, part := range parts {
			w.askTickets(east, part)
			w.askTickets(west, part)
		}
	}
	askAll()
	for b.Loop() {
		askAll()
	}
}
