package nbd

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// volumeOn makes an export of 8 MiB whose clients share a budget.
func volumeOn(budget *Budget) *bench {
	b := newBench()
	b.memory.Data = make([]byte, 8<<20)
	b.config.Budget = budget
	return b
}

// reader is a client that goes on only when it is told to, as those of package serve do.
type reader struct {
	bench
	woken           bool
	asked, answered int
}

func (b *bench) connect() *reader {
	r := &reader{bench: *b}
	r.config.Ready = func() { r.woken = true }
	r.session = New(r.config)
	r.hello()
	return r
}

func (r *reader) ask(length int) {
	r.asked++
	r.session.Received(copy(r.session.Space(), command(false, 0, cmdRead, 1, 0, uint64(length), nil)))
}

// takeReplies until no client has anything to do.
func takeReplies(all ...*reader) {
	for again := true; again; {
		again = false
		for _, r := range all {
			for r.loop.Step() {
				again = true
			}
			if !r.woken {
				continue
			}
			r.woken, again = false, true
			r.session.Continue()
			for len(r.session.Output()) > 0 {
				r.answered += r.session.sending.requests
				r.session.Sent()
			}
		}
	}
}

// TestBudget: an export takes half of what is left, and its clients go on in turn.
func TestBudget(t *testing.T) {
	budget := &Budget{Limit: 4 << 20}
	volume := volumeOn(budget)
	greedy, modest := volume.connect(), volume.connect()
	for range 5 {
		greedy.ask(1 << 20)
	}
	modest.ask(block.Align)
	modest.ask(1 << 20)
	if greedy.session.requests != 3 || modest.session.requests != 1 {
		t.Fatalf("%d and %d requests were taken", greedy.session.requests, modest.session.requests)
	}
	takeReplies(greedy, modest)
	if greedy.answered != 5 || modest.answered != 2 {
		t.Errorf("%d and %d requests were answered", greedy.answered, modest.answered)
	}

	for _, r := range []*reader{greedy, greedy, greedy, modest, modest} {
		r.ask(2 << 20)
	}
	greedy.session.Hangup()
	modest.session.Hangup()
	takeReplies(greedy, modest)
	if budget.used != 0 {
		t.Errorf("%d bytes are still charged to clients that have gone", budget.used)
	}
}

// TestHungExportsDelayNoOther: N7, within the bound of N2.
func TestHungExportsDelayNoOther(t *testing.T) {
	const longest = 4 << 20
	lengths := rapid.SampledFrom([]int{block.Align, 1 << 20, 2 << 20, longest})
	rapid.Check(t, func(t *rapid.T) {
		budget := &Budget{Limit: 6 << 20}
		var volumes []*bench
		var clients []*reader
		for range 3 {
			v := volumeOn(budget)
			v.device.held = rapid.Bool().Draw(t, "hangs")
			volumes, clients = append(volumes, v), append(clients, v.connect(), v.connect())
		}
		for range rapid.IntRange(1, 12).Draw(t, "requests") {
			clients[rapid.IntRange(0, len(clients)-1).Draw(t, "client")].ask(lengths.Draw(t, "length"))
			if most := budget.Limit + int64(len(volumes))*longest; budget.used > most {
				t.Fatalf("clients have %d bytes beyond their shares, more than %d", budget.used, most)
			}
		}
		wantAnswers := func() {
			takeReplies(clients...)
			for i, r := range clients {
				if !r.device.held && r.answered != r.asked {
					t.Fatalf("client %d has %d answers to %d requests", i, r.answered, r.asked)
				}
			}
		}
		wantAnswers()
		for _, v := range volumes {
			v.device.letGo()
		}
		wantAnswers()
		if budget.used != 0 {
			t.Fatalf("%d bytes are still charged", budget.used)
		}
	})
}
