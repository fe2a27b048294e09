package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"time"
)

// A node has an address on each link. A cable that is pulled sends no error: its connections only fall silent.
const (
	// headStart is how long an address gets to answer before the next one is tried, too.
	headStart = 150 * time.Millisecond
	// linkPatience is how long requests wait in silence before their link is tested. With headStart it must stay well
	// below the time after which a mirror drops a disk.
	linkPatience = 300 * time.Millisecond
)

// FirstToAnswer tries the addresses in turn, from the one with the index first on. It returns the first connection that
// is made, and the index of its address.
func FirstToAnswer[C io.Closer](
	ctx context.Context, addresses []string, first int, connect func(context.Context, string) (C, error),
) (winner C, index int, failures error) {
	type attempt struct {
		conn  C
		index int
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan attempt)
	try := func(index int) {
		conn, err := connect(ctx, addresses[index])
		select {
		case ended <- attempt{conn, index, err}:
		case <-ctx.Done():
			if err == nil {
				_ = conn.Close()
			}
		}
	}
	for begun, failed := 0, 0; failed < len(addresses); {
		var next <-chan time.Time
		if begun < len(addresses) {
			go try((first + begun) % len(addresses))
			begun++
			next = time.After(headStart)
		}
		select {
		case <-next:
		case <-ctx.Done():
			return winner, 0, errors.Join(failures, context.Cause(ctx))
		case a := <-ended:
			if a.err == nil {
				return a.conn, a.index, nil
			}
			failures = errors.Join(failures, a.err)
			failed++
		}
	}
	if failures == nil {
		failures = errors.New("the node has no address")
	}
	return winner, 0, failures
}

// dialNode over the first link that answers, up to where TLS runs.
func dialNode(ctx context.Context, addresses []string, first int, papers *tls.Config) (*tls.Conn, int, error) {
	return FirstToAnswer(ctx, addresses, first, func(ctx context.Context, address string) (*tls.Conn, error) {
		return dial(ctx, address, papers)
	})
}

// addresses of the disk's node. An administrator may change them while the disk is open.
func (d *Disk) addresses() []string {
	if d.o.Locate != nil {
		if now := d.o.Locate(); len(now) > 0 {
			return now
		}
	}
	return d.o.Addresses
}

// linkIn returns the index of the address to try first: the one that has answered last, if the node still has it.
func (d *Disk) linkIn(addresses []string) int {
	if last := d.link.Load(); last != nil {
		return max(slices.Index(addresses, *last), 0)
	}
	return 0
}

// watchLink has the link tested when requests have waited in silence, if there is another one.
func (d *Disk) watchLink() {
	if d.o.network == "" && d.silence.Index == 0 && !d.testing && len(d.addresses()) > 1 {
		d.loop.Set(&d.silence, d.loop.Now()+linkPatience)
	}
}

// testLink tells a dead link from a slow disk: the other node's kernel accepts a connection whatever its disks do.
func (d *Disk) testLink() {
	switch {
	case !d.awaited() || d.ctx.Err() != nil:
		return
	case d.stream == nil:
		d.watchLink()
		return
	case d.loop.Now() < d.heard+linkPatience:
		d.loop.Set(&d.silence, d.heard+linkPatience)
		return
	}
	stream, heard, used := d.stream, d.heard, *d.link.Load()
	d.testing = true
	go func() {
		better, found := d.betterLink(used)
		_ = d.loop.Do(func() { // an error: everything has ended
			d.testing = false
			if found && d.stream == stream && d.heard == heard && !d.ending {
				d.o.Log.Info("a link to a disk's node is silent, so another one is used", "disk", d.o.Name,
					"silent", used, "address", better)
				d.link.Store(&better)
				d.hangUp()
			}
			if d.ctx.Err() == nil {
				d.watchLink()
			}
		})
	}()
}

// betterLink returns another link that answers while the one in use does not.
func (d *Disk) betterLink(used string) (better string, found bool) {
	ctx, cancel := context.WithTimeout(d.ctx, d.o.Patience)
	defer cancel()
	addresses := d.addresses()
	conn, index, err := FirstToAnswer(ctx, addresses, d.linkIn(addresses), knock)
	if err != nil {
		return "", false
	}
	_ = conn.Close()
	return addresses[index], addresses[index] != used
}

func knock(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", address)
}
