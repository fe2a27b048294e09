package nbd

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// mostAsked requests of a client are on their way at a time; others wait.
	mostAsked = 128
	// mostZeroed bytes go into one request.
	mostZeroed = 1 << 30
	// simpleReply is the length of an answer without its data.
	simpleReply = 16
)

// A Client is the other side of a [Session]: it is the device that a server has. Its caller moves bytes as for a
// session, over one connection after the other. It begins each with Begin, and ends it with Lost when nothing of the
// Client's memory is used by it any more.
//
//	N6  A request without an answer when its connection ends is asked again on the next one, whole. The server owes the
//	    client that nothing of the last connection is still on its way to the disk when the first request of the next is done.
//	N7  The next connection is to the same device, as far as the server says: size, blocks and description are as before.
//	    Only with MayGrow may the size be larger.
type Client struct {
	Loop block.Loop
	// Name of the export.
	Name string
	// Ready is called when there is something to send after there was nothing.
	Ready func()
	// Opened tells how the negotiation of a connection has ended: with nil, or with what the server has refused.
	Opened func(error)
	// MayGrow: a connection that finds the export larger takes its size.
	MayGrow bool
	// AsksHoles of a server that is no other node, too. Servers that lack the extension ignore the question.
	AsksHoles bool
	// Paused: further requests wait for the next connection.
	Paused bool

	phase       clientPhase
	secure      bool // the server is a node of the cluster
	fenced      bool
	silent      bool // a request was given back, and none was answered since
	known       bool // info and description are those of a former connection
	info        block.Info
	description string
	flags       uint16

	input      []byte
	begin, end int
	reading    *asked // its data comes next
	lent       bool   // Space has given out memory of reading

	waiting, last *block.Request // not asked yet, linked by Next
	slots         []asked
	free          []uint32
	next, sending *batch
	told          bool // Ready was called
	gone          error
	// cached counts answered writes without FUA, flushed those of them that a flush has covered.
	cached, flushed uint64
}

type clientPhase uint8

const (
	clientIdle clientPhase = iota // there is no connection
	clientGreeting
	clientOptions
	clientServed
	clientClosed // the connection is of no use any more
)

// asked is a request on its way; r is nil if the slot is free.
type asked struct {
	r    *block.Request
	slot uint32
	// at is the offset within the request up to which the server has done or is doing it; filled, the data that has come.
	at, length int64
	filled     int
	covers     uint64 // writes before it
}

var (
	// ErrRefused: the server does not let this client use the export.
	ErrRefused = errors.New("the server refuses the disk")
	// ErrUnknown: the server does not have the export, now.
	ErrUnknown = errors.New("the server does not have the disk")
)

// Info implements [block.Device]. It is known once a connection was opened.
func (c *Client) Info() block.Info { return c.info }

// Description that the server has given.
func (c *Client) Description() string { return c.description }

// Begin a connection. Secure: TLS was started on it by [StartTLS].
func (c *Client) Begin(secure bool) {
	if c.phase != clientIdle {
		panic("nbd: a connection begins before the last has ended")
	}
	if c.input == nil {
		c.input, c.next, c.sending = make([]byte, inputSize), newBatch(), newBatch()
	}
	c.begin, c.end, c.phase, c.secure = 0, 0, clientGreeting, secure
	if secure {
		c.ask()
	}
}

// StartTLS says what comes before TLS on a connection.
func StartTLS(rw io.ReadWriter) error {
	hello := make([]byte, 18)
	if _, err := io.ReadFull(rw, hello); err != nil {
		return err
	}
	if err := greeted(hello); err != nil {
		return err
	}
	b := be.AppendUint32(nil, flagFixedNewstyle|flagNoZeroes)
	b = be.AppendUint32(be.AppendUint32(be.AppendUint64(b, magicOption), optStartTLS), 0)
	if _, err := rw.Write(b); err != nil {
		return err
	}
	head := make([]byte, 20)
	if _, err := io.ReadFull(rw, head); err != nil {
		return err
	}
	if be.Uint64(head) != magicReply || be.Uint32(head[12:]) != repAck || be.Uint32(head[16:]) != 0 {
		return fmt.Errorf("%w: it does not start TLS", ErrRefused)
	}
	return nil
}

func greeted(b []byte) error {
	if be.Uint64(b) != magicGreeting || be.Uint64(b[8:]) != magicOption || be.Uint16(b[16:])&flagFixedNewstyle == 0 {
		return errors.New("the server does not speak NBD's fixed newstyle protocol")
	}
	return nil
}

// ask for the export.
func (c *Client) ask() {
	data := append(be.AppendUint32(nil, uint32(len(c.Name))), c.Name...)
	wanted := []uint16{infoBlockSize, infoDescription}
	if c.secure || c.AsksHoles {
		wanted = append(wanted, infoHoles)
	}
	data = be.AppendUint16(data, uint16(len(wanted)))
	for _, kind := range wanted {
		data = be.AppendUint16(data, kind)
	}
	b := be.AppendUint32(be.AppendUint64(nil, magicOption), optGo)
	c.say(append(be.AppendUint32(b, uint32(len(data))), data...))
	c.phase, c.flags = clientOptions, 0
}

func (c *Client) say(b []byte) {
	c.next.parts = append(c.next.parts, b)
	c.ready()
}

func (c *Client) ready() {
	if !c.told && c.Ready != nil {
		c.told = true
		c.Ready()
	}
}

// Lost ends the connection: nobody uses the Client's memory for it any more. What has no answer waits for the next one.
func (c *Client) Lost() {
	c.phase, c.reading, c.lent = clientIdle, nil, false
	for _, b := range []*batch{c.next, c.sending} {
		if b != nil {
			clear(b.parts)
			b.parts, b.heads = b.parts[:0], b.heads[:0]
		}
	}
	for i := range c.slots {
		if r := c.slots[i].r; r != nil {
			c.slots[i].r = nil
			c.free = append(c.free, uint32(i))
			r.Next, c.waiting = c.waiting, r
			if c.last == nil {
				c.last = r
			}
		}
	}
}

// Fail all requests, and those to come, until the next connection is opened. There is none now.
func (c *Client) Fail(err error) {
	if c.phase != clientIdle {
		panic("nbd: a client fails with a connection")
	}
	c.gone = err
	for r := c.waiting; r != nil; {
		next := r.Next
		r.Next = nil
		c.Loop.Complete(r, err)
		r = next
	}
	c.waiting, c.last = nil, nil
}

// Overdue: somebody has waited for an answer for as long as he would ([block.Request.Until]). The connection is of no
// more use to him: its end, and GiveBack, free his memory.
func (c *Client) Overdue() bool {
	for r := c.waiting; r != nil; r = r.Next {
		if c.overdue(r) {
			return true
		}
	}
	return slices.ContainsFunc(c.slots, func(a asked) bool { return a.r != nil && c.overdue(a.r) })
}

func (c *Client) overdue(r *block.Request) bool {
	return r.Until != nil && *r.Until != 0 && (*r.Until <= c.Loop.Now() || c.silent)
}

// GiveBack what is overdue. There is no connection; the others wait for the next one.
func (c *Client) GiveBack(err error) {
	if c.phase != clientIdle {
		panic("nbd: a client gives back what a connection may use")
	}
	c.silent = c.silent || c.Overdue()
	r := c.waiting
	for c.waiting, c.last = nil, nil; r != nil; {
		next := r.Next
		if r.Next = nil; c.overdue(r) {
			c.Loop.Complete(r, err)
		} else {
			c.queue(r)
		}
		r = next
	}
}

// Fenced: the server has said that another one has the disk. It will say so to whatever is asked, as long as the
// connection lasts.
func (c *Client) Fenced() bool { return c.fenced }

// Unflushed: the server has acknowledged writes that it may still forget.
func (c *Client) Unflushed() bool { return c.flushed < c.cached }

// Busy: there are requests without an answer.
func (c *Client) Busy() bool { return c.waiting != nil || len(c.free) < len(c.slots) }

// Writing: a write or a zeroing of this connection has no answer.
func (c *Client) Writing() bool {
	return slices.ContainsFunc(c.slots, func(a asked) bool {
		return a.r != nil && (a.r.Op == block.Write || a.r.Op == block.Zero)
	})
}

// Owed is how many more bytes the server sends if it carries out all requests of this connection. It sends fewer while
// one has no answer. Answers about holes have no known length, so none must have been asked for.
func (c *Client) Owed() int64 {
	owed := -int64(c.end - c.begin)
	for i := range c.slots {
		switch a := &c.slots[i]; {
		case a.r == nil:
		case a == c.reading:
			owed += int64(len(a.r.Data) - a.filled)
		case a.r.Op == block.Read:
			owed += simpleReply + a.r.Length
		default:
			owed += simpleReply
		}
	}
	return owed
}

// Submit implements [block.Device].
func (c *Client) Submit(r *block.Request) {
	switch {
	case c.gone != nil:
		c.Loop.Complete(r, c.gone)
		return
	case r.Op == block.Status && !c.info.Sparse:
		r.Extents = append(r.Extents, block.Extent{Length: r.Length})
		c.Loop.Complete(r, nil)
		return
	case r.Op == block.Zero && r.Flags&block.Fast != 0 && c.flags&hasFastZero == 0 && !c.trims(r):
		c.Loop.Complete(r, block.ErrNotFast)
		return
	}
	r.Next = nil
	c.queue(r)
	c.send()
}

func (c *Client) trims(r *block.Request) bool { return r.Flags&block.Hint != 0 && c.flags&hasTrim != 0 }

func (c *Client) queue(r *block.Request) {
	if c.last == nil {
		c.waiting = r
	} else {
		c.last.Next = r
	}
	c.last = r
}

// send what waits, as far as there is room.
func (c *Client) send() {
	for c.phase == clientServed && c.waiting != nil && !c.Paused {
		if len(c.free) == 0 {
			if len(c.slots) == mostAsked {
				return
			}
			if c.slots == nil {
				c.slots = make([]asked, 0, mostAsked) // pointers into it stay good
			}
			c.free = append(c.free, uint32(len(c.slots)))
			c.slots = append(c.slots, asked{})
		}
		r := c.waiting
		if c.waiting = r.Next; c.waiting == nil {
			c.last = nil
		}
		r.Next = nil
		slot := c.free[len(c.free)-1]
		c.free = c.free[:len(c.free)-1]
		c.slots[slot] = asked{r: r, slot: slot, covers: c.cached}
		c.request(slot)
	}
}

// request what is left of a slot's, or a part.
func (c *Client) request(slot uint32) {
	a := &c.slots[slot]
	r := a.r
	var flags, command uint16
	if r.Flags&block.FUA != 0 {
		flags |= cmdFUA
	}
	offset := r.Offset + a.at
	a.length = r.Length - a.at
	switch r.Op {
	case block.Read:
		command, flags = cmdRead, 0
	case block.Write:
		command = cmdWrite
	case block.Flush:
		command, flags, offset, a.length = cmdFlush, 0, 0, 0 // servers refuse what has a range
	case block.Status:
		command, flags, a.length = cmdHoles, 0, min(a.length, mostHoles)/holesUnit
	case block.Zero:
		command = cmdWriteZeroes
		if r.Flags&block.Unmap == 0 {
			flags |= cmdNoHole
		}
		if r.Flags&block.Fast != 0 {
			flags |= cmdFast
		}
		if c.trims(r) {
			command, flags = cmdTrim, flags&cmdFUA
		}
		a.length = min(a.length, mostZeroed)
	}
	b := c.next
	from := len(b.heads)
	b.heads = be.AppendUint32(b.heads, magicRequest)
	b.heads = be.AppendUint16(be.AppendUint16(b.heads, flags), command)
	b.heads = be.AppendUint64(b.heads, uint64(slot))
	b.heads = be.AppendUint64(b.heads, uint64(offset))
	b.heads = be.AppendUint32(b.heads, uint32(a.length))
	b.parts = append(b.parts, b.heads[from:len(b.heads):len(b.heads)])
	if r.Op == block.Write {
		b.parts = append(b.parts, r.Data)
	}
	c.ready()
}

// Output is what the server gets next. It stays as it is until Sent. Empty: nothing.
func (c *Client) Output() [][]byte {
	if c.phase == clientIdle || c.phase == clientClosed || len(c.sending.parts) > 0 {
		return nil
	}
	c.told = false
	c.next, c.sending = c.sending, c.next
	return c.sending.parts
}

// Sent all of Output, or given up on it.
func (c *Client) Sent() {
	clear(c.sending.parts)
	c.sending.parts, c.sending.heads = c.sending.parts[:0], c.sending.heads[:0]
}

// Space is where the server's next bytes go: the caller's until Received.
func (c *Client) Space() []byte {
	if c.phase == clientIdle || c.phase == clientClosed {
		return nil
	}
	if a := c.reading; a != nil && len(a.r.Data)-a.filled >= direct && c.begin == c.end {
		c.lent = true
		return a.r.Data[a.filled:]
	}
	if c.begin == c.end {
		c.begin, c.end = 0, 0
	} else if c.end == len(c.input) {
		c.end = copy(c.input, c.input[c.begin:c.end])
		c.begin = 0
	}
	return c.input[c.end:]
}

// Received n bytes in Space; 0 if there will be none. An error ends the connection: the server does not keep to the protocol, or has refused.
func (c *Client) Received(n int) error {
	if c.lent {
		c.lent = false
		c.fill(n)
		return nil
	}
	c.end += n
	for {
		data := c.input[c.begin:c.end]
		n, err := 0, error(nil)
		switch {
		case c.reading != nil:
			n = copy(c.reading.r.Data[c.reading.filled:], data)
			c.fill(n)
		case c.phase == clientGreeting:
			if len(data) < 18 {
				return nil
			}
			if err = greeted(data); err == nil {
				n = 18
				c.say(be.AppendUint32(nil, flagFixedNewstyle|flagNoZeroes))
				c.ask()
			}
		case c.phase == clientOptions:
			n, err = c.option(data)
		case c.phase == clientServed:
			n, err = c.reply(data)
		}
		if err != nil {
			if c.phase < clientServed {
				c.phase = clientClosed
				c.Opened(err)
			}
			c.phase = clientClosed
			return err
		}
		if n == 0 {
			return nil
		}
		c.begin += n
	}
}

// option takes one answer of the negotiation.
func (c *Client) option(b []byte) (int, error) {
	const header = 20
	if len(b) < header {
		return 0, nil
	}
	kind, length := be.Uint32(b[12:]), be.Uint32(b[16:])
	if be.Uint64(b) != magicReply || be.Uint32(b[8:]) != optGo || length > mostOption {
		return 0, errors.New("the server's answer is invalid")
	}
	if len(b) < header+int(length) {
		return 0, nil
	}
	data := b[header : header+int(length)]
	switch {
	case kind == repAck:
		return header, c.opened()
	case kind == repUnknown, kind == repShutdown:
		return 0, fmt.Errorf("%w: %.200q", ErrUnknown, data)
	case kind&repError != 0:
		return 0, fmt.Errorf("%w: %.200q", ErrRefused, data)
	case kind != repInfo || len(data) < 2:
		return 0, errors.New("the server's answer is invalid")
	}
	switch kind, data := be.Uint16(data), data[2:]; {
	case kind == infoExport && len(data) == 10:
		c.flags = be.Uint16(data[8:])
		info := block.Info{Size: int64(be.Uint64(data)), BlockSize: 512, ReadOnly: c.flags&hasReadOnly != 0, Rotating: c.flags&hasRotational != 0, FastZero: c.flags&hasWriteZeroes != 0}
		if err := c.same(c.info.Size == info.Size || c.MayGrow && c.info.Size < info.Size); err != nil {
			return 0, err
		}
		if !c.known {
			c.info = info
		} else if c.info.Size < info.Size {
			c.info.Size = info.Size
		}
	case kind == infoBlockSize && len(data) == 12:
		size := max(512, int(be.Uint32(data)))
		if err := c.same(size == c.info.BlockSize); err != nil {
			return 0, err
		}
		c.info.BlockSize = size
	case kind == infoHoles && !c.known:
		c.info.Sparse = true
	case kind == infoDescription:
		if err := c.same(string(data) == c.description); err != nil {
			return 0, err
		}
		c.description = string(data)
	}
	return header + int(length), nil
}

// same: N7.
func (c *Client) same(is bool) error {
	if c.known && !is {
		return fmt.Errorf("%w: it is another one than before, or its machine was restarted", block.ErrGone)
	}
	return nil
}

// opened: the server has everything to say about the export.
func (c *Client) opened() error {
	const needed = hasFlags | hasFlush | hasFUA | hasWriteZeroes
	switch {
	case c.flags&needed != needed && !c.info.ReadOnly:
		return errors.New("the server lacks flushes, FUA or zeroes")
	case c.info.Size <= 0 || c.info.BlockSize != 512 && c.info.BlockSize != 4096 || c.info.Size%int64(c.info.BlockSize) != 0:
		return fmt.Errorf("the server has %d bytes in blocks of %d: 512 and 4096 can be used", c.info.Size, c.info.BlockSize)
	}
	c.phase, c.known, c.gone = clientServed, true, nil
	c.Opened(nil)
	c.send()
	return nil
}

// reply to a request.
func (c *Client) reply(b []byte) (int, error) {
	const header = simpleReply
	if len(b) < header {
		return 0, nil
	}
	e, slot := be.Uint32(b[4:]), be.Uint64(b[8:])
	if be.Uint32(b) != magicSimple || slot >= uint64(len(c.slots)) || c.slots[slot].r == nil {
		return 0, errors.New("the server answers an unknown request")
	}
	a := &c.slots[slot]
	switch {
	case e == errShutdown && !c.secure: // it ends in order, and may be back soon. A node says so to whom it has fenced.
		return 0, errors.New("the server shuts down")
	case e == errUnsupported && a.r.Flags&block.Fast == 0: // a fault of the disk, which a mirror can do without
		c.finish(a, fmt.Errorf("%w: the server does not support %s", block.ErrIO, a.r.Op))
	case e == errInvalid && a.r.Op == block.Status: // the server has gone back to an older release
		a.r.Extents = append(a.r.Extents, block.Extent{Length: a.r.Length})
		c.finish(a, nil)
	case e == 0 && a.r.Op == block.Status:
		n, err := c.holes(a, b[header:])
		if n == 0 {
			return 0, err
		}
		return header + n, nil
	case e != 0:
		err := failed(e)
		c.fenced = c.fenced || err == block.ErrFenced
		c.finish(a, err)
	case a.r.Op == block.Read:
		c.reading, a.filled = a, 0
	default:
		if a.at += a.length; a.at < a.r.Length && a.r.Op == block.Zero {
			c.request(uint32(slot))
		} else {
			c.finish(a, nil)
		}
	}
	return header, nil
}

func failed(e uint32) error {
	switch e {
	case errPermission:
		return block.ErrReadOnly
	case errNoSpace:
		return block.ErrNoSpace
	case errInvalid:
		return block.ErrInvalid
	case errUnsupported:
		return block.ErrNotFast
	case errShutdown:
		return block.ErrFenced
	}
	return fmt.Errorf("%w at the server: %d", block.ErrIO, e)
}

func (c *Client) fill(n int) {
	a := c.reading
	if a.filled += n; a.filled == len(a.r.Data) {
		c.reading = nil
		c.finish(a, nil)
	}
}

func (c *Client) finish(a *asked, err error) {
	r := a.r
	switch {
	case err != nil, r.Op == block.Read, r.Op == block.Status:
	case r.Op == block.Flush:
		c.flushed = max(c.flushed, a.covers)
	case r.Flags&block.FUA == 0:
		c.cached++
	}
	c.free = append(c.free, a.slot)
	*a, c.silent = asked{}, false
	c.Loop.Complete(r, err)
	c.send()
}
