package remote

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/serve"
)

// balky serves a memory, and says nothing, or that it is about to end, when its test wants that.
type balky struct {
	block.Memory
	loop   *ring.Loop
	stops  bool
	with   error // what it says; nil: nothing
	asked  chan struct{}
	held   []*block.Request
	opened int // connections
	end    func()
}

func (b *balky) Submit(r *block.Request) {
	select {
	case b.asked <- struct{}{}:
	default:
	}
	switch {
	case !b.stops:
		b.Memory.Submit(r)
	case b.with != nil:
		b.loop.Complete(r, b.with)
	default:
		b.held = append(b.held, r)
	}
}

// plainServer is one that is not a node of the cluster.
func plainServer(t *testing.T) (d *Disk, l *ring.Loop, b *balky) {
	t.Helper()
	l = loop(t)
	theirs := loop(t)
	b = &balky{loop: theirs, asked: make(chan struct{}, 1),
		Memory: block.Memory{Loop: theirs, Data: make([]byte, 1<<20)}}
	socket := filepath.Join(t.TempDir(), "socket")
	s, err := serve.Unix(socket, serve.Config{Loop: theirs, Exports: b.exports})
	if err != nil {
		t.Fatal(err)
	}
	b.end = sync.OnceFunc(func() {
		b.goOn()
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		s.Close(ctx)
	})
	t.Cleanup(b.end)
	o := DiskOptions{Notes: NewNotes(t.TempDir(), "test")}
	if d, err = OpenURI(t.Context(), l, "nbd+unix:///disk?socket="+socket, o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Shut)
	return d, l, b
}

func (b *balky) exports() []*nbd.Export {
	b.opened++
	return []*nbd.Export{{Name: "disk", Device: b}}
}

func (b *balky) stop(with error) { _ = b.loop.Call(func() { b.stops, b.with = true, with }) }

func (b *balky) goOn() {
	_ = b.loop.Call(func() {
		b.stops = false
		for _, r := range b.held {
			b.Memory.Submit(r)
		}
		b.held = nil
	})
}

// TestStoppedServer: who has another copy gets back what he has asked for, at his time; who has none waits.
func TestStoppedServer(t *testing.T) {
	d, l, b := plainServer(t)
	b.stop(nil)
	answers := [2]chan error{make(chan error, 1), make(chan error, 1)}
	until := time.Duration(0)
	for i, answer := range answers {
		r := &one{Request: block.Request{Op: block.Write, Data: memory(l, "x"), Length: 4096, Offset: int64(i) * 4096}}
		r.Owner, r.done = r, func() { answer <- r.Err }
		if i == 0 {
			r.Until = &until
		}
		do(l)(func(done func()) { d.Submit(&r.Request); done() })
	}
	<-b.asked
	do(l)(func(done func()) { until = l.Now(); done() })
	select {
	case err := <-answers[0]:
		if !errors.Is(err, block.ErrGone) {
			t.Errorf("after its time: %v", err)
		}
	case <-time.After(10 * lookEvery):
		t.Fatal("a request is not given back at its time")
	}
	// The next one does not wait for its time, and does not reach a server that may still carry out the first one.
	next := &one{Request: block.Request{Op: block.Write, Data: memory(l, "y"), Length: 4096, Until: &until}}
	do(l)(func(done func()) {
		next.Owner, next.done, until = next, done, l.Now()+time.Hour
		d.Submit(&next.Request)
	})
	_ = b.loop.Call(func() {
		if !errors.Is(next.Err, block.ErrGone) || b.opened != 1 {
			t.Errorf("the next write: %v, after %d connections", next.Err, b.opened)
		}
	})
	select {
	case err := <-answers[1]:
		t.Fatalf("the only copy has failed: %v", err)
	default:
	}
	b.goOn()
	if err := <-answers[1]; err != nil || d.Gone() {
		t.Errorf("when the server goes on: %v", err)
	}
}

// TestPoliteEnd: a server that says that it ends is asked again when it is back. Nobody is told of an error.
func TestPoliteEnd(t *testing.T) {
	d, l, b := plainServer(t)
	b.stop(block.ErrFenced) // ESHUTDOWN on the wire
	answer := make(chan error, 1)
	r := &one{Request: block.Request{Op: block.Write, Data: memory(l, "x"), Length: 4096}}
	r.Owner, r.done = r, func() { answer <- r.Err }
	do(l)(func(done func()) { d.Submit(&r.Request); done() })
	for range 4 {
		select {
		case err := <-answer:
			t.Fatalf("a server ends in order, and a write fails: %v", err)
		case <-b.asked: // again
		}
	}
	b.goOn()
	if err := <-answer; err != nil {
		t.Errorf("when it is back: %v", err)
	}
}

// TestRefusalIsNoFence: a mirror passes ErrFenced on to its users, but goes on without a disk that is gone.
func TestRefusalIsNoFence(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "socket")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		const greeting, reply = "NBDMAGICIHAVEOPT\x00\x03", "\x00\x03\xe8\x89\x04\x55\x65\xa9"
		const toGo, policy, empty = "\x00\x00\x00\x07", "\x80\x00\x00\x02", "\x00\x00\x00\x00"
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			_, _ = io.WriteString(c, greeting+reply+toGo+policy+empty)
			_, _ = io.Copy(io.Discard, c)
		}
	}()
	_, err = OpenURI(t.Context(), loop(t), "nbd+unix:///disk?socket="+socket, DiskOptions{})
	if !errors.Is(err, block.ErrGone) || errors.Is(err, block.ErrFenced) {
		t.Errorf("a server that lets nobody in: %v", err)
	}
}

// TestServerLeavesWithItsCache: the disk is gone after its patience, although nobody asks for anything meanwhile.
func TestServerLeavesWithItsCache(t *testing.T) {
	d, l, b := plainServer(t)
	r := &one{Request: block.Request{Op: block.Write, Data: memory(l, "x"), Length: 4096}}
	do(l)(func(done func()) {
		r.Owner, r.done, d.o.Patience = r, done, time.Millisecond
		d.Submit(&r.Request)
	})
	b.end()
	select {
	case <-d.ctx.Done():
	case <-time.After(time.Minute):
		t.Fatal("the next server there would count as having the write")
	}
}
