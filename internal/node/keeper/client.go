//go:build linux

package keeper

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
)

// again is how soon a client looks for a keeper that has gone.
const again = 20 * time.Millisecond

// Client is a daemon's side. It gives everything anew to a keeper that comes after a crash.
type Client struct {
	runDir string
	log    *slog.Logger
	closed chan struct{}
	done   chan struct{}

	mu    sync.Mutex
	items map[string]Item // with descriptors of their own
	link  *link           // nil: no keeper
}

// Connect takes over what an earlier process has left with the keeper. The
// caller must have the daemon's lock (K2), and owns the items. Without a keeper there are
// none, and the client waits for one.
func Connect(runDir string, log *slog.Logger) (*Client, []Item, error) {
	c := &Client{runDir: runDir, log: log, closed: make(chan struct{}), done: make(chan struct{}), items: map[string]Item{}}
	l, err := dial(runDir)
	var items []Item
	if err == nil {
		items, err = l.ask(&keeperpb.Request{Kind: &keeperpb.Request_Take{Take: &keeperpb.Take{}}}, nil)
	}
	if err != nil {
		log.Warn("there is no keeper, so block devices fail after a crash", "error", err)
	} else {
		c.link = l
	}
	for _, i := range items {
		own, err := i.copied()
		if err != nil {
			return nil, nil, err
		}
		c.items[i.Name] = own
	}
	go c.run()
	return c, items, nil
}

// List returns what the keeper has, for a process that is not the daemon yet. The caller closes the items.
func List(runDir string) ([]Item, error) {
	l, err := dial(runDir)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	return l.ask(&keeperpb.Request{Kind: &keeperpb.Request_Take{Take: &keeperpb.Take{}}}, nil)
}

// run looks for a keeper whenever there is none.
func (c *Client) run() {
	defer close(c.done)
	for {
		c.mu.Lock()
		if c.link == nil {
			c.offer()
		}
		l := c.link
		c.mu.Unlock()
		if l == nil {
			select {
			case <-c.closed:
				return
			case <-time.After(again):
			}
			continue
		}
		select {
		case <-c.closed:
			l.Close()
			return
		case <-l.gone:
			l.Close()
			c.mu.Lock()
			c.link = nil
			c.mu.Unlock()
		}
	}
}

// offer everything to a new keeper.
func (c *Client) offer() {
	l, err := dial(c.runDir)
	if err != nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(c.items)) {
		if err := l.keep(c.items[name]); err != nil {
			c.log.Warn("a new keeper refuses the descriptors", "item", name, "error", err)
			l.Close()
			return
		}
	}
	c.link = l
	c.log.Info("a new keeper has all descriptors", "items", len(c.items))
}

// ErrAlone: no keeper has the item yet. It gets it when there is one.
var ErrAlone = errors.New("holdfast volumed does not run: if iod ends now, its block devices fail")

// Keep an item, in place of one with its name. The caller's descriptors stay the
// caller's. After [ErrAlone] the item is kept by this process only.
func (c *Client) Keep(i Item) error {
	if err := i.check(); err != nil {
		return err
	}
	own, err := i.copied()
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.items[own.Name].Close()
	c.items[own.Name] = own
	if c.link == nil {
		return ErrAlone
	}
	return c.link.keep(own)
}

// Drop an item: nobody keeps its descriptors any more.
func (c *Client) Drop(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.items[name].Close()
	delete(c.items, name)
	if c.link == nil {
		return nil
	}
	_, err := c.link.ask(&keeperpb.Request{Kind: &keeperpb.Request_Drop{Drop: &keeperpb.Drop{Name: name}}}, nil)
	return err
}

// Has says whether an item of this name is kept.
func (c *Client) Has(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.items[name]
	return ok
}

// Kept: there is a keeper, and it has everything. One that has just begun is waited for.
func (c *Client) Kept() bool {
	for end := time.Now().Add(ioLimit); ; time.Sleep(again) {
		c.mu.Lock()
		kept := c.link != nil
		c.mu.Unlock()
		if kept || time.Now().After(end) {
			return kept
		}
	}
}

// Close the client's side. The keeper goes on keeping.
func (c *Client) Close() {
	close(c.closed)
	<-c.done
	for _, i := range c.items {
		_ = i.Close()
	}
}

// link to a keeper. One asks at a time.
type link struct {
	packets
	answers chan answer
	gone    chan struct{} // the keeper has ended, or says nonsense
}

type answer struct {
	*keeperpb.Answer
	files []int
}

func dial(runDir string) (*link, error) {
	conn, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: socketPath(runDir), Net: "unixpacket"})
	if err != nil {
		return nil, err
	}
	l := &link{packets: packets{conn}, answers: make(chan answer), gone: make(chan struct{})}
	go l.read()
	return l, nil
}

func (l *link) read() {
	defer close(l.gone)
	for {
		a := answer{Answer: new(keeperpb.Answer)}
		var err error
		if a.files, err = l.receive(a.Answer); err != nil {
			return
		}
		select {
		case l.answers <- a:
		case <-time.After(ioLimit): // nobody has asked
			_ = Item{Files: a.files}.Close()
			return
		}
	}
}

func (l *link) keep(i Item) error {
	_, err := l.ask(&keeperpb.Request{Kind: &keeperpb.Request_Keep{Keep: message(i)}}, i.Files)
	return err
}

// ask for something and wait until it is done.
func (l *link) ask(r *keeperpb.Request, files []int) (items []Item, err error) {
	defer func() {
		if err != nil {
			for _, i := range items {
				_ = i.Close()
			}
			items = nil
		}
	}()
	if err := l.send(r, files); err != nil {
		return nil, fmt.Errorf("%w (%w)", ErrAlone, err)
	}
	limit := time.NewTimer(ioLimit)
	defer limit.Stop()
	for {
		select {
		case a := <-l.answers:
			if a.GetItem() != nil {
				items = append(items, Item{Name: a.GetItem().GetName(), Data: a.GetItem().GetData(), Files: a.files})
				continue
			}
			if e := a.GetDone().GetError(); e != "" {
				return items, errors.New(e)
			}
			return items, nil
		case <-l.gone:
			return items, ErrAlone
		case <-limit.C:
			l.Close()
			return items, fmt.Errorf("%w, or does not answer", ErrAlone)
		}
	}
}
