package ring

import (
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// script is a machine whose calls end when the test says so.
type script struct{ calls []*op }

func (s *script) start(o *op)                  { s.calls = append(s.calls, o) }
func (s *script) wait(time.Duration)           {}
func (s *script) appendPending(to []*op) []*op { return to }
func (s *script) giveUp(*op) bool              { return false }
func (s *script) cancel(*op) bool              { return false }
func (*script) relieve(bool)                   {}
func (s *script) wake()                        {}
func (s *script) close()                       {}

// asked is a request of the test.
type asked struct {
	block.Request
	done bool
}

func (a *asked) Completed(*block.Request) { a.done = true }

// TestFlushAhead: after some writes that were each flushed at once, a flush begins when the next write has ended. Whoever asks for
// one meanwhile has it, unless it may lack something; and if it fails, that is not forgotten: R3.
func TestFlushAhead(t *testing.T) {
	var s *script
	var l *Loop
	var d *Disk
	submit := func(op block.Op) *asked {
		a := &asked{}
		a.Op, a.Owner = op, a
		if op != block.Flush {
			a.Length, a.Data = 4096, make([]byte, 4096)
		}
		d.Submit(&a.Request)
		l.turn()
		return a
	}
	end := func(res int) {
		t.Helper()
		if len(s.calls) == 0 {
			t.Fatal("no call is on its way")
		}
		o := s.calls[0]
		s.calls = s.calls[1:]
		if o.kind != opSync && res == 0 {
			res = len(o.data)
		}
		o.owner.ended(o, res)
		l.turn()
	}
	habitually := func() {
		s = &script{}
		l = &Loop{machine: s}
		d = &Disk{loop: l, path: "disk"}
		for i := range habitual {
			submit(block.Write)
			end(0)
			if len(s.calls) != 0 {
				t.Fatalf("a flush began by itself after %d pairs", i)
			}
			submit(block.Flush)
			end(0)
		}
		submit(block.Write)
		end(0)
		if len(s.calls) != 1 || s.calls[0].kind != opSync {
			t.Fatalf("no flush began with the end of the write: %d calls", len(s.calls))
		}
	}

	habitually()
	flush := submit(block.Flush)
	if len(s.calls) != 1 || flush.done {
		t.Errorf("a flush that was expected: %d calls, done %t", len(s.calls), flush.done)
	}
	if end(0); !flush.done || flush.Err != nil {
		t.Errorf("with the end of the call: done %t, %v", flush.done, flush.Err)
	}

	habitually()
	submit(block.Write)
	s.calls[0], s.calls[1] = s.calls[1], s.calls[0]
	end(0) // the write, which the flush need not have
	flush = submit(block.Flush)
	if end(0); flush.done {
		t.Error("a flush is done by one that began before the last write had ended")
	}
	if end(0); !flush.done || flush.Err != nil {
		t.Errorf("with its own call: done %t, %v", flush.done, flush.Err)
	}

	habitually()
	end(-int(unix.EIO))
	for _, op := range []block.Op{block.Read, block.Write} {
		if a := submit(op); !a.done || !errors.Is(a.Err, block.ErrIO) {
			t.Errorf("%s after a failed flush that nobody was told of: done %t, %v", op, a.done, a.Err)
		}
	}
	if flush = submit(block.Flush); !flush.done || !errors.Is(flush.Err, block.ErrIO) {
		t.Errorf("who asks for a flush: done %t, %v", flush.done, flush.Err)
	}
	if read := submit(block.Read); read.done {
		t.Errorf("afterwards: %v", read.Err)
	}

	// A mirror that gets the error from a write asks for no flush. Later it copies to the disk again.
	habitually()
	end(-int(unix.EIO))
	submit(block.Write)
	for _, op := range []block.Op{block.Read, block.Write} {
		a := submit(op)
		if end(0); !a.done || a.Err != nil {
			t.Errorf("%s after a write has got the error: done %t, %v", op, a.done, a.Err)
		}
	}
	if flush = submit(block.Flush); !flush.done || !errors.Is(flush.Err, block.ErrIO) {
		t.Errorf("the first flush after that: done %t, %v", flush.done, flush.Err)
	}
}
