package datapath

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// master serves a volume, or refuses whatever it is asked.
type master struct {
	loop    *volsim.Loop
	refuses bool
	opened  int
	closed  int
}

func (m *master) Info() block.Info  { return block.Info{Size: 1 << 20, BlockSize: 512} }
func (m *master) Close(done func()) { m.closed++; done() }
func (m *master) Submit(r *block.Request) {
	err := error(nil)
	if m.refuses {
		err = block.ErrFenced
	}
	m.loop.Complete(r, err)
}

func (m *master) open(_ *iodpb.Disk, _ bool, done func(Way, error)) func() {
	m.opened++
	m.loop.Set(&block.Timer{Fire: func() { done(m, nil) }}, m.loop.Now())
	return func() {}
}

type answer struct {
	block.Request
	done bool
}

func (a *answer) Completed(*block.Request) { a.done = true }

func asked(epoch uint64) *iodpb.Disk {
	return &iodpb.Disk{Path: "dg/v",
		Way: &iodpb.Way{Volume: make([]byte, 16), Epoch: epoch, Size: 1 << 20, BlockSize: 512}}
}

// TestRefusedMasterRests: P1.
func TestRefusedMasterRests(t *testing.T) {
	loop := volsim.NewLoop(time.Hour)
	m := &master{loop: loop, refuses: true}
	f, err := Follow(loop, asked(1), m.open)
	if err != nil {
		t.Fatal(err)
	}
	a := &answer{Request: block.Request{Op: block.Flush}}
	a.Owner = a
	f.Submit(&a.Request)
	loop.RunFor(3 * time.Second)
	if a.done || m.opened > 20 || m.opened < 10 {
		t.Fatalf("answered: %t, after %d tries in 3 s", a.done, m.opened)
	}
	m.refuses = false
	if !loop.RunUntil(func() bool { return a.done }, seekMost) || a.Err != nil {
		t.Fatalf("answered: %t, %v", a.done, a.Err)
	}
	// A way that was of use is looked for at once when it ends, and another one that is asked for as well.
	loop.RunFor(time.Second)
	before := m.opened
	m.refuses = true
	a.done = false
	f.Submit(&a.Request)
	loop.RunFor(seekFirst)
	if m.opened == before {
		t.Error("a master that ends is looked for too late")
	}
	loop.RunFor(3 * time.Second)
	m.refuses = false
	if err := f.Turn(asked(2)); err != nil {
		t.Fatal(err)
	}
	if !loop.RunUntil(func() bool { return a.done }, 0) {
		t.Error("a new master waits for the pause of the old one")
	}
	f.Close(func() {})
	if m.closed != m.opened {
		t.Errorf("%d ways were opened, and %d given back", m.opened, m.closed)
	}
}

// A way repeats what has no answer for as long as it is open. So it must not outlive the node's lease: F5.
func TestRevokeClosesTheWay(t *testing.T) {
	loop := volsim.NewLoop(time.Hour)
	m := &master{loop: loop}
	f, err := Follow(loop, asked(1), m.open)
	if err != nil {
		t.Fatal(err)
	}
	loop.RunFor(time.Second)
	f.Revoke()
	if loop.RunFor(time.Second); m.opened != 1 || m.closed != 1 {
		t.Errorf("%d ways were opened, and %d closed", m.opened, m.closed)
	}
}

func TestFollowRefuses(t *testing.T) {
	loop := volsim.NewLoop(time.Hour)
	m := &master{loop: loop}
	if _, err := Follow(loop, &iodpb.Disk{}, m.open); err == nil || m.opened > 0 {
		t.Error("a way that names nothing was taken")
	}
}
