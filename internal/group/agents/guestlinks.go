package agents

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// guestLinks are the host's connections to the hypervisors of its guests.
type guestLinks struct {
	mu  sync.Mutex
	all map[key]*guestLink
}

type guestLink struct {
	// reset: the guest has rebooted since a monitor has looked.
	reset atomic.Bool
	// turn is held while the connection is made.
	turn   chan struct{}
	client *qmp.Client
}

func (g *guestLinks) of(k key) *guestLink {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.all == nil {
		g.all = map[key]*guestLink{}
	}
	if g.all[k] == nil {
		g.all[k] = &guestLink{turn: make(chan struct{}, 1)}
	}
	return g.all[k]
}

// forget a guest that has ended, which has closed its connection.
func (g *guestLinks) forget(k key) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.all, k)
}

// guestEvents of QEMU that are worth a monitor, with what they say of a fault.
var guestEvents = map[string]string{
	"GUEST_PANICKED": brokenStates["guest-panicked"], "WATCHDOG": brokenStates["watchdog"], "STOP": "", "RESUME": "",
}

// connect returns the connection to a monitor, which ends with life.
func (l *guestLink) connect(ctx, life context.Context, socket string, notice func(string)) (*qmp.Client, error) {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if l.client != nil {
		select {
		case <-l.client.Done():
		default:
			return l.client, nil
		}
	}
	c, err := qmp.Dial(ctx, socket)
	if err != nil {
		return nil, err
	}
	c.Subscribe(func(e qmp.Event) {
		if what, told := guestEvents[e.Name]; told {
			notice(what)
		} else if e.Name == "RESET" {
			l.reset.Store(true)
		}
	})
	go func() {
		select {
		case <-life.Done():
			c.Close()
		case <-c.Done():
		}
	}()
	l.client = c
	return c, nil
}
