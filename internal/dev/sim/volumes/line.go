package volumes

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
)

const (
	// again is how soon a kernel repeats what was not acknowledged.
	again = 60 * time.Millisecond
	// unheard is how long it does that.
	unheard = 20 * time.Second
	// Pauses between connections, as in package remote.
	pauseFirst, pauseMost = 5 * time.Millisecond, 500 * time.Millisecond
)

// An end of a connection between two iods. What is sent arrives in order, late or never.
type end struct {
	other *end
	at    *iod
	owner interface {
		Received(b []byte)
		Closed()
	}
	open    bool
	fifo    [][]byte // on the way to here; nil: the other side has closed
	moving  bool
	stalled time.Duration // since then
}

func connect(a, b *iod) (*end, *end) {
	x, y := &end{at: a, open: true}, &end{at: b, open: true}
	x.other, y.other = y, x
	for _, e := range []*end{x, y} {
		e.at.ends = append(slices.DeleteFunc(e.at.ends, func(e *end) bool { return !e.open }), e)
	}
	return x, y
}

func (e *end) send(parts [][]byte) { e.other.carry(bytes.Join(parts, nil)) }

// close this side. Its owner is told, as the other one will be.
func (e *end) close() {
	if e.open {
		e.open = false
		e.other.carry(nil)
		e.at.later(0, e.owner.Closed)
	}
}

// reset the connection, as something on the way does. What is on its way is lost, and one side may hear of it long
// before the other.
func (e *end) reset() {
	late := e.at.w.luck.IntN(2)
	for i, x := range []*end{e, e.other} {
		hears := 20 * time.Millisecond
		if i == late {
			hears = 3 * time.Second
		}
		if x.fifo = nil; x.open {
			x.open = false
			x.at.later(time.Duration(e.at.w.luck.Int64N(int64(hears))), x.owner.Closed)
		}
	}
}

func (e *end) carry(b []byte) {
	if e.fifo = append(e.fifo, b); !e.moving {
		e.moving = true
		e.at.w.m.After(e.at.w.latency(), e.arrive)
	}
}

// arrive with the oldest of what is on the way to here.
func (e *end) arrive() {
	from, to, m := e.other.at, e.at, e.at.w.m
	switch {
	case from.lost, len(e.fifo) == 0:
		e.moving = false // what a kernel had is gone with its machine
		return
	case !m.Passes(from.i, to.i) || !m.Up(to.i) || m.Stopped(to.i) || m.Stopped(from.i) ||
		to.over && !m.Passes(to.i, from.i):
		if e.stalled == 0 {
			e.stalled = m.Now()
		}
		if m.Now()-e.stalled < unheard {
			m.After(again/2+time.Duration(e.at.w.luck.Int64N(int64(again))), e.arrive)
			return
		}
		fallthrough
	case to.over: // its machine says that nobody is there
		e.moving, e.fifo = false, nil
		if o := e.other; o.open {
			o.open = false
			from.later(0, o.owner.Closed)
		}
		return
	}
	e.stalled = 0
	b := e.fifo[0]
	e.fifo = e.fifo[1:]
	to.later(0, func() {
		switch {
		case !e.open:
		case b == nil:
			e.open = false
			e.owner.Closed()
		default:
			e.owner.Received(b)
		}
	})
	if e.moving = len(e.fifo) > 0; e.moving {
		m.After(time.Duration(e.at.w.luck.Int64N(int64(50*time.Microsecond))), e.arrive)
	}
}

// served is a client at the server's end, as package serve has it.
type served struct {
	end     *end
	session *nbd.Session
	rest    []byte
	flush   block.Timer
}

// Received bytes of the client.
func (s *served) Received(b []byte) {
	s.rest = append(s.rest, b...)
	s.move()
}

func (s *served) move() {
	for busy := true; busy; {
		busy = false
		if out := s.session.Output(); len(out) > 0 {
			s.end.send(out)
			s.session.Sent()
			busy = true
		}
		if space := s.session.Space(); len(space) > 0 && len(s.rest) > 0 {
			n := copy(space, s.rest)
			s.rest = s.rest[n:]
			s.session.Received(n)
			busy = true
		}
	}
	if s.session.Done() {
		s.end.close()
	}
}

// Closed: nothing more comes, and nothing more is sent.
func (s *served) Closed() {
	s.session.Hangup()
	s.end.at.loop.Stop(&s.flush)
	if e := s.session.Export(); e != nil && e.Ended != nil {
		e.Ended()
	}
}

// away is what another node serves, a disk or a volume: [remote.Disk] without its sockets.
type away struct {
	d        *iod
	to       *host
	name     string
	patience time.Duration
	client   nbd.Client

	end          *end
	flush, late  block.Timer
	heard        time.Duration
	begun, pause time.Duration // of the connection; before the next one
	over         error
	gone         bool
	opened       func(error)
	closed       func()
}

func (d *iod) open(to *host, name string, opened func(error)) *away {
	a := &away{d: d, to: to, name: name, patience: 5 * time.Second, opened: opened, heard: d.loop.Now()}
	a.client = nbd.Client{
		Loop: d.loop, Name: name, Ready: func() { d.loop.Set(&a.flush, d.loop.Now()) }, Opened: a.negotiated,
	}
	a.flush.Fire, a.late.Fire = a.move, a.look
	d.later(0, a.connect)
	return a
}

func (a *away) Info() block.Info { return a.client.Info() }

// Path implements [datapath.Disk].
func (a *away) Path() string { return a.to.name + ":" + diskPath }

// Common: it ends with the lease of the node that uses it.
func (a *away) Common() bool { return true }

// Gone implements [datapath.Disk].
func (a *away) Gone() bool { return a.gone }

// Counters implements [datapath.Disk].
func (a *away) Counters() block.Counters { return block.Counters{} }

// Revoke implements [datapath.Disk].
func (a *away) Revoke() {
	a.gone = true
	a.fail(block.ErrFenced)
}

func (a *away) Submit(r *block.Request) {
	if !a.client.Busy() {
		a.heard = a.d.loop.Now()
	}
	if a.late.Index == 0 {
		a.d.loop.Set(&a.late, a.heard+a.patience)
	}
	a.client.Submit(r)
}

func (a *away) look() {
	if !a.client.Busy() {
		return
	}
	if end := a.heard + a.patience; end > a.d.loop.Now() {
		a.d.loop.Set(&a.late, end)
		return
	}
	a.fail(fmt.Errorf("%w: no answer from %s", block.ErrGone, a.to.name))
}

func (a *away) fail(err error) {
	if a.end != nil {
		a.over = err
		a.end.close()
		return
	}
	a.over = nil
	a.client.Fail(err)
}

// Close the disk; done is called when nothing of it is on its way.
func (a *away) Close(done func()) {
	a.closed, a.gone = done, true
	a.d.loop.Stop(&a.late)
	if a.end != nil {
		a.end.close()
		return
	}
	a.finish()
}

func (a *away) finish() {
	a.d.loop.Stop(&a.flush)
	a.client.Fail(block.ErrGone)
	if done := a.closed; done != nil {
		a.closed = nil
		done()
	}
}

// connect until the server answers.
func (a *away) connect() {
	if a.gone || a.end != nil {
		return
	}
	m, to := a.d.w.m, a.to.iod
	if to == nil || to.over || !m.Passes(a.d.i, to.i) || !m.Passes(to.i, a.d.i) || m.Stopped(to.i) ||
		!slices.Contains(to.nodes, a.d.name) {
		a.pause = min(max(2*a.pause, pauseFirst), pauseMost)
		a.d.later(a.pause, a.connect)
		return
	}
	a.begun = a.d.loop.Now()
	mine, theirs := connect(a.d, to)
	a.end, mine.owner = mine, a
	s := &served{end: theirs}
	theirs.owner, s.flush.Fire = s, s.move
	s.session = nbd.Secured(&nbd.Session{}, nbd.Config{Loop: to.loop, Exports: func() []*nbd.Export { return nil },
		Open:  func(name string) (*nbd.Export, error) { return to.serve(a.d.name, name) },
		Ready: func() { to.loop.Set(&s.flush, to.loop.Now()) }})
	a.client.Begin(true)
	a.move()
}

func (a *away) negotiated(err error) {
	switch {
	case errors.Is(err, nbd.ErrUnknown) && a.opened == nil:
		return // it has just started, and has the disk soon
	case errors.Is(err, nbd.ErrRefused):
		err = fmt.Errorf("%w: %w", block.ErrFenced, err)
	}
	if err != nil {
		a.over, a.gone = err, true
	}
	if opened := a.opened; opened != nil {
		a.opened = nil
		opened(err)
	}
}

func (a *away) move() {
	if a.end == nil || a.over != nil {
		return
	}
	for out := a.client.Output(); len(out) > 0; out = a.client.Output() {
		a.end.send(out)
		a.client.Sent()
	}
}

// Received bytes of the server.
func (a *away) Received(b []byte) {
	a.heard = a.d.loop.Now()
	for len(b) > 0 {
		space := a.client.Space()
		if len(space) == 0 {
			return
		}
		n := copy(space, b)
		b = b[n:]
		err := a.client.Received(n)
		if a.client.Fenced() && !a.gone {
			a.over, a.gone, err = block.ErrFenced, true, block.ErrFenced
		}
		if err != nil {
			a.end.close()
			return
		}
	}
	a.move()
}

// Closed: the connection has ended.
func (a *away) Closed() {
	a.end = nil
	a.client.Lost()
	switch {
	case a.closed != nil:
		a.finish()
		return
	case a.over != nil:
		a.fail(a.over)
	}
	if a.pause = min(max(2*a.pause, pauseFirst), pauseMost); a.d.loop.Now()-a.begun > pauseMost {
		a.pause = 0 // it was of use
	}
	if !a.gone {
		a.d.later(a.pause, a.connect)
	}
}
