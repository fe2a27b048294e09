package remote

import (
	"context"
	"errors"
	"io"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// This is how a [Disk] keeps F10. A node needs none of it: it orders its connections itself (N6).

// noted is a connection to a server that is no node.
type noted struct {
	stream *ring.Stream
	note   *note
	remains
}

// dialNoted connects when no earlier write can land any more.
func (d *Disk) dialNoted(ctx context.Context) (err error) {
	defer func() {
		_, waits := errors.AsType[*StrayError](err)
		d.outwaiting.Store(waits)
		if d.ctx.Err() == nil {
			d.obstacle.Store(&err)
		}
	}()
	if err := d.o.Notes.Check(ctx, d.o.uri); err != nil {
		return err
	}
	socket, err := dialPlain(ctx, d.o.network, d.o.Addresses[0])
	if err != nil {
		return err
	}
	d.outwaiting.Store(true) // the server is there, however slow it is
	c := &noted{remains: remains{socket: -1}}
	if err = awaitGreeting(d.ctx, socket); err == nil {
		c.note, err = d.o.Notes.begin(d.o.uri, socket)
	}
	if err == nil {
		err = d.loop.Do(func() {
			c.stream, d.noted = d.loop.Stream(socket, d), c
			d.attach(c.stream)
		})
	}
	if err != nil {
		c.note.clear()
		_ = unix.Close(socket)
	}
	return err
}

// hangUpNoted ends this side of the connection. If writes have no answer, the other side is watched.
func (d *Disk) hangUpNoted() {
	c := d.noted
	d.client.Paused = true
	if !d.client.Writing() {
		c.stream.Close()
		return
	}
	c.note.giveUp()
	c.stream.Leave(func(socket int) { c.socket = socket })
}

// broke is told of an error of the connection, before the disk hangs up.
func (d *Disk) broke(err error) {
	if d.noted != nil && !d.ending {
		d.noted.byServer = endedByServer(err)
	}
}

func endedByServer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.EPIPE)
}

// endNoted when nothing of the stream is used any more, and the client still knows what it has asked.
func (d *Disk) endNoted() {
	c := d.noted
	if d.client.Writing() {
		c.owed = d.client.Owed()
	}
	c.byServer = c.byServer && !c.stream.Broken()
	go c.note.end(c.remains)
	d.noted, d.client.Paused = nil, false
}

// Retire the disk before the process ends: nothing more is sent, and no request fails. If all writes have their
// answers, the next process need not wait. It is called by any goroutine, not within the loop.
func (d *Disk) Retire() {
	var answered *note
	_ = d.loop.Call(func() {
		if d.o.network == "" {
			return
		}
		d.cancel()
		d.client.Paused = true
		if d.noted != nil && !d.client.Writing() {
			answered, d.noted.note = d.noted.note, nil
		}
	})
	answered.clear()
}
