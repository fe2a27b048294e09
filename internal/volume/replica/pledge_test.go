package replica

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/pledge"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func (s *site) pledge(wanted bool, confirmed uint64) *replicapb.Pledge {
	order := &replicapb.PledgeOrder{Wanted: wanted, Confirmed: confirmed, Ticket: "db"}
	return s.must(&replicapb.Order{Kind: &replicapb.Order_Pledge{Pledge: order}}).GetPledge()
}

// pledged returns a Primary that has pledged its Secondary, and the pledge's id.
func pledged(t *testing.T) (w *world, a, b *site, id uint64) {
	w, a, b = synchronised(t, options{settings: &replicapb.Settings{Synchronous: protectionOverride}})
	w.await("the pledge", func() bool { return a.core().link(b.name).hasAllFlushes() })
	p := a.pledge(true, 0)
	if !slices.Equal(p.GetMembers(), []string{b.name}) {
		t.Fatalf("the pledge is %v", p)
	}
	return w, a, b, p.GetId()
}

// writeDurably returns where the outcome will be. It is errWaits until then.
func (s *site) writeDurably() *error {
	outcome := errWaits
	s.submit(1, transfer.Request(block.Write, block.FUA, 0, make([]byte, page)), func(err error) { outcome = err })
	return &outcome
}

// L15.
func TestFlushWaitsForTheTicket(t *testing.T) {
	edit := func(a, b *site, change func(*replicapb.Member)) {
		a.edit(func(c *replicapb.Config) { change(logformat.MemberIn(c, b.name)) })
	}
	for name, lose := range map[string]func(w *world, a, b *site){
		"the link is cut": func(w *world, _, _ *site) { w.wires[0].cutOff() },
		"its disk hangs":  func(_ *world, _, b *site) { b.stall(true) },
		"the Primary restarts alone": func(w *world, a, _ *site) {
			w.wires[0].cutOff()
			a.crash(true)
			a.start()
			w.await("its log", a.leads)
		},
		"the link is stopped": func(_ *world, a, b *site) {
			edit(a, b, func(m *replicapb.Member) { m.Activity = stopped })
		},
		"the link is set to asynchronous": func(w *world, a, b *site) {
			w.wires[0].cutOff()
			edit(a, b, func(m *replicapb.Member) { m.Settings = &replicapb.Settings{} })
		},
		"the member is removed": func(_ *world, a, b *site) {
			a.edit(func(c *replicapb.Config) {
				c.Members = slices.DeleteFunc(c.Members, func(m *replicapb.Member) bool { return m.Name == b.name })
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b, old := pledged(t)
			lose(w, a, b)
			w.runFor(100 * ms)
			outcome := a.writeDurably()
			w.await("the end of the pledge", func() bool { return len(a.core().Header().GetPledge().GetEnding()) > 0 })
			ending := a.pledge(true, old)
			if w.runFor(pledge.Patience / 2); *outcome != errWaits || len(ending.GetMembers()) > 0 {
				t.Fatalf("UNSAFE: the flush has ended with %v, and the pledge is %v", *outcome, ending)
			}
			a.pledge(true, ending.GetId())
			if w.await("the flush", func() bool { return *outcome != errWaits }); *outcome != nil {
				t.Fatal(*outcome)
			}
		})
	}
}

func TestFlushFailsWithoutTheTicket(t *testing.T) {
	w, a, _, _ := pledged(t)
	w.wires[0].cutOff()
	outcome := a.writeDurably()
	w.await("the flush", func() bool { return *outcome != errWaits })
	if *outcome == nil || !strings.Contains((*outcome).Error(), "may take the global group over") {
		t.Fatalf("UNSAFE: the flush has ended with %v", *outcome)
	}
	a.must(takeover(true))
	outcome = a.writeDurably()
	if w.await("the flush", func() bool { return *outcome != errWaits }); *outcome != nil {
		t.Fatalf("force does not end the pledge: %v", *outcome)
	}
}

// T6.
func TestRequestsFailAfterTheDeadline(t *testing.T) {
	w, a, _, _ := pledged(t)
	expired := false
	a.host.Expired = func(ticket string) bool { return expired && ticket == "db" }
	try := func(op block.Op) error {
		return a.outcome(func(done func(error)) { a.submit(1, transfer.Request(op, 0, 0, make([]byte, page)), done) })
	}
	w.wires[0].cutOff()
	flush := a.writeDurably()
	w.runFor(time.Second)
	expired = true
	if w.runFor(2 * tick); *flush == errWaits || *flush == nil || try(block.Read) == nil || try(block.Write) == nil {
		t.Fatalf("UNSAFE: after the deadline: flush %v, read %v, write %v", *flush, try(block.Read), try(block.Write))
	}
	if expired = false; try(block.Read) != nil || try(block.Write) != nil {
		t.Fatalf("after a renewal: read %v, write %v", try(block.Read), try(block.Write))
	}
	expired = true
	if a.must(takeover(true)); try(block.Read) != nil {
		t.Fatalf("without a pledge: %v", try(block.Read))
	}
}

// T15: a program that knows no pledges would answer flushes without the member.
func TestOlderReleaseRefusesAPledge(t *testing.T) {
	_, a, _, _ := pledged(t)
	encoded, err := logformat.EncodeHeader(ID{1}, a.core().Header())
	if err != nil || binary.LittleEndian.Uint32(encoded[12:]) <= logformat.LostVersion {
		t.Fatalf("UNSAFE: an older release opens this log: %v", err)
	}
}

func TestTakeoverByTicket(t *testing.T) {
	byTicket := &replicapb.Order{Kind: &replicapb.Order_Takeover{Takeover: &replicapb.Takeover{ByTicket: true}}}
	w, a, b, _ := pledged(t)
	a.puts(3)
	began := w.loop.Now()
	b.must(byTicket) // the Primary is connected, as when only its clusterd hangs
	if took := w.loop.Now() - began; !b.leads() || took > 400*time.Millisecond {
		t.Fatalf("after %v: %v", took, b.state())
	}
	if w.converge(); a.leads() || a.core().Header().Pledge != nil {
		t.Fatalf("the old Primary: %v", a.state())
	}

	a.disks[1].Fault = func(*block.Request) error { return block.ErrGone }
	if _, err := a.order(byTicket); err == nil {
		t.Fatal("UNSAFE: a ticket overrules the judge")
	}
}

// The Primary is connected and goes on, as when only its clusterd hangs.
func TestTakeoverByTicketFetchesFromAnotherSecondary(t *testing.T) {
	w, a, b := synchronised(t, options{sites: 3})
	w.wire(a, b).latency = 2 * time.Second
	a.puts(3)
	w.runFor(100 * ms)
	b.must(takeoverWith(&replicapb.Takeover{ByTicket: true}))
	if writes := b.state().Writes; !b.leads() || writes != 3 {
		t.Fatalf("b has %d writes", writes)
	}
}
