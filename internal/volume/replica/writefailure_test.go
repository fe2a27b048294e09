package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func (s *site) count(code string) (n int) {
	for _, event := range s.events {
		if event == code {
			n++
		}
	}
	return n
}

// A refusal is how a disk that still answers takes no writes.
type refusal struct {
	name string
	disk int
	op   block.Op
	from int64
	err  error
}

var refusals = []refusal{
	{"log is full", 0, block.Write, logStart, block.ErrNoSpace},
	{"log fails", 0, block.Write, logStart, block.ErrIO},
	{"volume is full", 1, block.Write, 0, block.ErrNoSpace},
	{"volume fails flushes", 1, block.Flush, 0, block.ErrIO},
}

// afflict a site, and count the requests that fail.
func (x refusal) afflict(s *site) (failed *int) {
	failed = new(int)
	s.disks[x.disk].Fault = func(q *block.Request) error {
		if q.Op != x.op || q.Offset < x.from {
			return nil
		}
		*failed++
		return x.err
	}
	return failed
}

// pourPatiently writes with FUA until one fails, or waits far beyond the link's time-out.
func (s *site) pourPatiently(most int) error {
	for n := range most {
		err := errWaits
		q := transfer.Request(block.Write, block.FUA, int64(n)*4*page%volumeSize, make([]byte, 4*page))
		s.write(1, q, func(e error) { err = e })
		s.w.reaches(defaultTimeout+3*time.Second, func() bool { return !errors.Is(err, errWaits) })
		if err != nil {
			return err
		}
	}
	return nil
}

func TestSecondaryThatCannotWriteCountsAsAway(t *testing.T) {
	for _, x := range refusals {
		for _, c := range []struct {
			name, want string
			settings   *replicapb.Settings
		}{
			{"override", "passes", &replicapb.Settings{Synchronous: protectionOverride}},
			{"fail", "fails", &replicapb.Settings{Synchronous: protectionFail}},
			{"dcm", "passes", &replicapb.Settings{LogProtection: replicapb.LogProtection_LOG_PROTECTION_DCM}},
			{"latency", "passes", &replicapb.Settings{LatencyProtection: protectionOverride, HighWrites: 5}},
		} {
			t.Run(fmt.Sprint(x.name, ", ", c.name), func(t *testing.T) {
				w, a, b := synchronised(t, options{log: 256 << 10, settings: c.settings})
				failed := x.afflict(b)
				if err := a.pourPatiently(40); word(err) != c.want {
					t.Fatalf("a write %s: %v", word(err), err)
				}
				w.runFor(10 * time.Second)
				before := *failed
				praised := func() bool {
					seen := a.linkTo(b)
					return seen.Listed || seen.Fitness.Verdict == fit || b.state().Fitness.Verdict == fit
				}
				if w.reaches(30*time.Second, praised) {
					t.Fatalf("UNSAFE: b is called good: %v", a.linkTo(b))
				}
				if n := *failed - before; n > 10 && x.name != "volume is full" { // that repeats a round each second
					t.Errorf("it has tried %d times in 30 s", n)
				}
				if n := b.count("replica.failed"); n != 1 {
					t.Errorf("%d events", n)
				}
				b.disks[x.disk].Fault = nil
				w.converge()
				w.await("b is fit", func() bool { return a.linkTo(b).Fitness.Verdict == fit })
			})
		}
	}
}

func TestPassWaitsForAVolumeThatCannotBeWritten(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10})
	w.disconnect(a, b)
	a.puts(30)
	refusal{disk: 1, op: block.Write, err: block.ErrNoSpace}.afflict(b)
	connects := b.count("replica.connected")
	w.wire(a, b).cut = false
	w.runFor(30 * time.Second)
	if b.count("replica.connected") != connects+1 || b.count("replica.failed") != 1 || a.linkTo(b).Reason == "" {
		t.Errorf("events %v; the Primary says %v", b.events, a.linkTo(b))
	}
	b.disks[1].Fault = nil
	w.converge()
}

// No Primary is there to send a write that would show it.
func TestTakeoverAfterTheLogHasRoomAgain(t *testing.T) {
	w, a, b := synchronised(t, options{})
	refusals[0].afflict(b)
	a.puts(1)
	w.runFor(20 * time.Second)
	a.crash(true)
	b.refuses(takeover(false), "the log can't be written")
	b.disks[0].Fault = nil
	b.must(takeover(false))
	b.reigns()
}
