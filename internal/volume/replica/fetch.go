package replica

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// orderPatience is how long one order waits for a fetch. Then it answers, and its caller repeats it.
	orderPatience = 3 * time.Second
	// repeatPatience is how long a fetch goes on, or its outcome is kept, without such an order.
	repeatPatience = 3 * orderPatience
	// fetchSilence is how long nothing may move before a fetch gives its source up.
	fetchSilence = 5 * time.Second
	// fetchTries is how many sessions in a row may end without a new batch.
	fetchTries = 3
)

// A fetch gets what another Secondary has of this history beyond this log's end, for a takeover. It outlasts the order
// that began it: a slow link needs longer for one batch than an order may take.
type fetch struct {
	*takeoverCheck
	source *link
	// answer is that of each order while the fetch is under way.
	answer *replicapb.Answer
	// askedAt is when an order last waited for it.
	askedAt time.Duration
	ended   bool
	// wanted reports whether the fetch is to go on.
	wanted func() bool
}

// beginFetch takes r.changing over from its caller, and releases it in the end.
func (t *takeoverCheck) beginFetch(answer *replicapb.Answer, unlock func()) *fetch {
	r := t.replica
	f := &fetch{takeoverCheck: t, source: r.link(answer.Source), answer: answer, askedAt: r.Loop.Now()}
	f.wanted = f.isAwaited
	r.fetch = f
	r.startWorker(func() {
		f.run()
		f.ended = true
		unlock()
	})
	return f
}

// await waits for the end of the fetch for as long as an order may, and reports whether it has ended.
func (f *fetch) await() bool {
	r := f.replica
	f.askedAt = r.Loop.Now()
	r.waitFor(orderPatience, func() bool { return f.ended })
	f.askedAt = r.Loop.Now()
	if f.ended && r.fetch == f {
		r.fetch = nil
	}
	return f.ended
}

func (f *fetch) abandoned() bool { return f.replica.Loop.Now() >= f.askedAt+repeatPatience }

// isAwaited reports whether somebody still waits for the takeover, and no Primary has returned that would end it.
func (f *fetch) isAwaited() bool {
	r := f.replica
	returned := func(l *link) bool { return l.end != nil && f.isPrimary(l) }
	return !f.abandoned() && !r.outranked() && (f.force || f.byTicket || !slices.ContainsFunc(r.links, returned))
}

func (f *fetch) run() {
	r, l := f.replica, f.source
	for fruitless := 0; fruitless < fetchTries; {
		hello, began := l.hello, r.Head().Offset
		if _, diverged := r.commonOffset(hello); diverged || hello.GetRole() != secondary || !hello.Usable {
			return // the takeover decides anew
		}
		complete := func() bool {
			return r.Head().Offset >= hello.End && r.Head().Epoch().GetId() == logformat.LastEpoch(hello.Epochs).GetId()
		}
		moves := f.watchProgress()
		r.follow(l, func() bool { return !complete() && f.wanted() && moves() })
		switch {
		case complete():
			f.heardLoss = hello.Loss
			return
		case r.closing() || !f.wanted() || r.Head().Offset > began:
			return
		case !moves():
			fruitless = fetchTries
		default: // the source has greeted again, or is gone
			fruitless++
		}
		if l.hello == nil || f.fetchHazard(l) != "" {
			return
		}
	}
	f.silent = append(f.silent, l)
}

// watchProgress returns a function that reports whether bytes have arrived lately, or have gone to the volumes.
func (f *fetch) watchProgress() func() bool {
	r, conn := f.replica, f.source.end.conn
	progress := func() int64 { return conn.Arrived() + r.Head().Offset + r.Applied().Offset }
	last, movedAt := progress(), r.Loop.Now()
	return func() bool {
		if now := progress(); now != last {
			last, movedAt = now, r.Loop.Now()
		}
		return r.Loop.Now() < movedAt+fetchSilence
	}
}
