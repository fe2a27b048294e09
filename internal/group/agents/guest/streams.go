package guest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	frames "github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const (
	offerMost = 256 << 10
	// offerTime is how long an offer waits for the call that awaits it. Orders reach two nodes at different moments.
	offerTime = 20 * time.Second
)

// A stream carries one guest between two nodes.
type stream struct {
	io.Reader
	net.Conn
	offer *peerpb.GuestOffer
}

func (s stream) Read(b []byte) (int, error) { return s.Reader.Read(b) }

func (s stream) answer(refusal error) error {
	a := &peerpb.GuestAnswer{}
	if refusal != nil {
		a.Refused = refusal.Error()
	}
	return frames.WriteFrame(s.Conn, a)
}

// doors are where streams and the calls that await them meet.
type doors struct {
	mu  sync.Mutex
	all map[door]*meeting
}

// doorLists has those of each host.
var doorLists = host.State[*doors]{
	New: func(*host.Host) *doors { return &doors{} },
}

type door struct {
	host.Key
	from string
}

type meeting struct {
	streams chan stream
	users   int
}

func (d *doors) open(at door) (streams chan stream, leave func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.all == nil {
		d.all = map[door]*meeting{}
	}
	m := d.all[at]
	if m == nil {
		m = &meeting{streams: make(chan stream)}
		d.all[at] = m
	}
	m.users++
	return m.streams, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if m.users--; m.users == 0 {
			delete(d.all, at)
		}
	}
}

// Admit takes a connection that another node has opened to send a guest. The guest gets in only while this node is
// ordered to await it from that node.
func Admit(h *host.Host, node string, c net.Conn) {
	r := bufio.NewReader(c)
	s := stream{Reader: r, Conn: c, offer: &peerpb.GuestOffer{}}
	_ = c.SetReadDeadline(time.Now().Add(offerTime))
	if err := frames.ReadFrame(r, s.offer, offerMost); err != nil {
		c.Close()
		return
	}
	_ = c.SetReadDeadline(time.Time{})
	streams, leave := doorLists.Of(h).open(door{host.Key{Group: s.offer.GetGroup(), Resource: s.offer.GetResource()},
		node})
	defer leave()
	select {
	case streams <- s:
		return
	case <-time.After(offerTime):
	case <-h.Context().Done():
	}
	_ = s.answer(errors.New("it no longer expects the guest")) // the source notices the end anyway
	c.Close()
}

// awaitStream returns the next stream of a resource from a node.
func awaitStream(ctx context.Context, h *host.Host, k host.Key, from string) (stream, error) {
	streams, leave := doorLists.Of(h).open(door{k, from})
	defer leave()
	select {
	case s := <-streams:
		return s, nil
	case <-ctx.Done():
		return stream{}, fmt.Errorf("%s has not sent it: %w", from, ctx.Err())
	}
}

// offer a guest to a node, and return the stream once that is ready for it.
func offer(ctx context.Context, h *host.Host, node string, o *peerpb.GuestOffer) (stream, error) {
	if h.OpenStream == nil {
		return stream{}, errors.New("this node is in no cluster")
	}
	c, err := h.OpenStream(ctx, node)
	if err != nil {
		return stream{}, err
	}
	defer context.AfterFunc(ctx, func() { c.Close() })()
	r, a := bufio.NewReader(c), &peerpb.GuestAnswer{}
	if err = frames.WriteFrame(c, o); err == nil {
		err = frames.ReadFrame(r, a, offerMost)
	}
	switch {
	case err != nil:
		err = fmt.Errorf("%s does not answer: %w", node, err)
	case a.GetRefused() != "":
		err = fmt.Errorf("%s can't take it: %s", node, a.GetRefused())
	default:
		return stream{Reader: r, Conn: c}, nil
	}
	c.Close()
	return stream{}, err
}
