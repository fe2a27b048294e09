package guest

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

// guestLinks are the host's connections to the hypervisors of its guests.
type guestLinks struct {
	mu  sync.Mutex
	all map[host.Key]*guestLink
}

// links has those of each host.
var links = host.State[*guestLinks]{
	New: func(*host.Host) *guestLinks { return &guestLinks{} },
}

type guestLink struct {
	// reset: the guest has rebooted since a monitor has looked.
	reset atomic.Bool
	// turn is held while the connection is made.
	turn   chan struct{}
	client *qmp.Client
	// following: the events of libvirt are read, until life ends.
	following atomic.Bool
	life      context.Context
	end       context.CancelFunc
}

func (g *guestLinks) of(k host.Key) *guestLink {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.all == nil {
		g.all = map[host.Key]*guestLink{}
	}
	if g.all[k] == nil {
		life, end := context.WithCancel(context.Background())
		g.all[k] = &guestLink{turn: make(chan struct{}, 1), life: life, end: end}
	}
	return g.all[k]
}

// forget a guest that has ended, or is no longer managed.
func (g *guestLinks) forget(k host.Key) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if l := g.all[k]; l != nil {
		l.end()
	}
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

// follow the events of a domain, until the host ends. If libvirt ends first, the next monitor begins again.
func (l *guestLink) follow(host context.Context, open func(context.Context) (*virt.Domain, error), changed func()) {
	if l.following.Swap(true) {
		return
	}
	go func() {
		defer l.following.Store(false)
		ctx, cancel := context.WithCancel(l.life)
		defer cancel()
		defer context.AfterFunc(host, cancel)()
		if d, err := open(ctx); err == nil {
			_ = d.Follow(ctx, changed, func() { l.reset.Store(true) }) // monitors go on without events
		}
	}()
}
