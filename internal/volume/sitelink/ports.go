package sitelink

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// Ports are the listeners of a machine, which the drivers of all its loops share. The zero value is ready.
type Ports struct {
	mu      sync.Mutex
	drivers []*Driver
	// wanted are the addresses that each driver's tables name, and bound says where each of them is listened on.
	wanted    map[*Driver][]string
	bound     map[string]string
	listeners map[string]*listener
}

// A listener serves all replicas, whichever has asked for it.
type listener struct {
	stop  context.CancelFunc
	fault error
	// ended is closed when its port is free, and none of its goroutines uses a loop any more.
	ended chan struct{}
}

// Bindings returns for each address the one to listen on. The kernel refuses one address of a port beside all of them.
func Bindings(addresses []string) []string {
	everywhere := map[string]bool{}
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
			everywhere[port] = true
		}
	}
	bound := slices.Clone(addresses)
	for i, address := range addresses {
		if _, port, _ := net.SplitHostPort(address); everywhere[port] {
			bound[i] = ":" + port
		}
	}
	return bound
}

// want sets the addresses of a driver. The machine listens where some driver wants that, and nowhere else.
func (p *Ports) want(d *Driver, addresses []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wanted == nil {
		p.wanted, p.listeners = map[*Driver][]string{}, map[string]*listener{}
	}
	if _, known := p.wanted[d]; !known {
		p.drivers = append(p.drivers, d)
	}
	p.wanted[d] = addresses
	var all []string
	for _, some := range p.wanted {
		all = append(all, some...)
	}
	bindings := Bindings(all)
	p.bound = map[string]string{}
	for i, address := range all {
		p.bound[address] = bindings[i]
	}
	for address, l := range p.listeners {
		if !slices.Contains(bindings, address) {
			l.stop()
			delete(p.listeners, address)
			d.work.Go(func() { <-l.ended })
		}
	}
	for _, address := range bindings {
		if p.listeners[address] == nil {
			ctx, cancel := context.WithCancel(context.Background())
			p.listeners[address] = &listener{stop: cancel, ended: make(chan struct{})}
			go p.keepListening(ctx, address, p.listeners[address], d.Config)
		}
	}
}

// keepListening also where the address comes later, or a former process still has the port.
func (p *Ports) keepListening(ctx context.Context, address string, l *listener, c Config) {
	defer close(l.ended)
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; pause = longer(pause) {
		socket, err := (&net.ListenConfig{KeepAlive: -1}).Listen(ctx, "tcp", address)
		p.mu.Lock()
		isNews := err != nil && l.fault == nil
		l.fault = err
		p.mu.Unlock()
		if isNews {
			c.Log.Warn("other sites can't call the replicas of this machine", "error", err)
		}
		if err == nil {
			p.accept(ctx, socket, c.Log)
		}
	}
}

// fault says why nobody listens on an address that a driver wants.
func (p *Ports) fault(address string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.listeners[p.bound[address]]; l != nil {
		return l.fault
	}
	return nil
}

// allDrivers that have had a table.
func (p *Ports) allDrivers() []*Driver {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.drivers)
}
