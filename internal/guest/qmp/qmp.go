// Package qmp speaks the QEMU Machine Protocol, and the protocol of QEMU's guest agent.
//
//	Q1  every call returns when its context ends, whatever the other side does
//	Q2  an answer reaches only the call that asked for it, however late it comes
//	Q3  no message takes more memory than maxMessage; a guest is not trusted
//
// A socket of QEMU serves one client at a time. Events that occur without a client are lost, so the caller asks for
// the state after it has subscribed.
package qmp

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

const maxMessage = 4 << 20

// ErrClosed says that the connection has ended. A command that gets it may have been carried out.
var ErrClosed = errors.New("QEMU has closed its monitor")

// Error is a refusal of a command.
type Error struct {
	Class string `json:"class"`
	Desc  string `json:"desc"`
}

func (e *Error) Error() string { return e.Desc }

// Event is what QEMU tells unasked.
type Event struct {
	Name string
	Data json.RawMessage
}

type message struct {
	ID     uint64          `json:"id"`
	Return json.RawMessage `json:"return"`
	Error  *Error          `json:"error"`
	Event  string          `json:"event"`
	Data   json.RawMessage `json:"data"`
}

// result decodes an answer into out, which may be nil.
func (m message) result(command string, out any) error {
	switch {
	case m.Error != nil:
		return fmt.Errorf("%s: %w", command, m.Error)
	case out == nil:
		return nil
	}
	return json.Unmarshal(m.Return, out)
}

type request struct {
	Execute   string `json:"execute,omitempty"`
	OOB       string `json:"exec-oob,omitempty"`
	Arguments any    `json:"arguments,omitempty"`
	ID        uint64 `json:"id,omitempty"`
}

// Client of one monitor. It is safe for concurrent use.
type Client struct {
	conn net.Conn
	out  chan []byte
	done chan struct{}

	mu        sync.Mutex
	last      uint64
	waiting   map[uint64]chan message
	listeners map[uint64]func(Event)
}

// Connect to a unix socket whose path may be longer than an address has room for.
func Connect(ctx context.Context, socket string) (net.Conn, error) {
	if len(socket) > 100 {
		dir, err := os.Open(filepath.Dir(socket))
		if err != nil {
			return nil, err
		}
		defer dir.Close()
		socket = fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(socket))
	}
	return (&net.Dialer{}).DialContext(ctx, "unix", socket)
}

// Dial connects to a monitor, and enables commands out of band.
func Dial(ctx context.Context, socket string) (*Client, error) {
	conn, err := Connect(ctx, socket)
	if err != nil {
		return nil, err
	}
	c := &Client{
		conn: conn, out: make(chan []byte), done: make(chan struct{}),
		waiting: map[uint64]chan message{}, listeners: map[uint64]func(Event){},
	}
	greeted := make(chan struct{})
	go c.read(sync.OnceFunc(func() { close(greeted) }))
	go c.write()
	select {
	case <-greeted:
		err = c.Execute(ctx, "qmp_capabilities", map[string]any{"enable": []string{"oob"}}, nil)
	case <-c.done:
		err = ErrClosed
	case <-ctx.Done():
		err = fmt.Errorf("QEMU's monitor sends no greeting: %w", ctx.Err())
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Client) read(greet func()) {
	defer close(c.done)
	defer c.conn.Close()
	lines := bufio.NewScanner(c.conn)
	lines.Buffer(nil, maxMessage)
	for lines.Scan() {
		var m message
		if json.Unmarshal(lines.Bytes(), &m) != nil {
			continue // the rest of what was meant for the client before
		}
		c.mu.Lock()
		answer, listeners := c.waiting[m.ID], slices.Collect(maps.Values(c.listeners))
		delete(c.waiting, m.ID)
		c.mu.Unlock()
		switch {
		case m.Event != "":
			for _, tell := range listeners {
				tell(Event{m.Event, m.Data})
			}
		case answer != nil:
			answer <- m
		case m.Return == nil && m.Error == nil:
			greet()
		}
	}
}

// write has a goroutine of its own, so that a caller who gives up never leaves half a command.
func (c *Client) write() {
	for {
		select {
		case line := <-c.out:
			if _, err := c.conn.Write(line); err != nil {
				c.conn.Close()
			}
		case <-c.done:
			return
		}
	}
}

// Execute a command, and decode its answer into out. arguments and out may be nil.
func (c *Client) Execute(ctx context.Context, command string, arguments, out any) error {
	return c.call(ctx, request{Execute: command, Arguments: arguments}, out)
}

// ExecuteOOB lets a command such as yank overtake those that hang.
func (c *Client) ExecuteOOB(ctx context.Context, command string, arguments, out any) error {
	return c.call(ctx, request{OOB: command, Arguments: arguments}, out)
}

// newID is random, because QEMU may still answer what the client before has asked. It is exact as a float too.
func newID() uint64 { return 1 + rand.Uint64N(1<<52) }

func (c *Client) call(ctx context.Context, q request, out any) error {
	command, answer := q.Execute+q.OOB, make(chan message, 1)
	q.ID = newID()
	line, err := json.Marshal(q)
	if err != nil {
		return err
	}
	line = append(line, '\n')
	c.mu.Lock()
	c.waiting[q.ID] = answer
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.waiting, q.ID)
	}()
	for send := c.out; ctx.Err() == nil; {
		select {
		case send <- line:
			send = nil
		case m := <-answer:
			return m.result(command, out)
		case <-c.done:
			if len(answer) == 0 {
				return fmt.Errorf("%s: %w", command, ErrClosed)
			}
		case <-ctx.Done():
		}
	}
	return fmt.Errorf("QEMU does not answer %s: %w", command, ctx.Err())
}

// Status returns the run state: running, paused, inmigrate, guest-panicked and so on.
func (c *Client) Status(ctx context.Context) (string, error) {
	var s struct{ Status string }
	err := c.Execute(ctx, "query-status", nil, &s)
	return s.Status, err
}

// Subscribe has tell called with each event, in their order, until cancel. tell must not wait.
func (c *Client) Subscribe(tell func(Event)) (cancel func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last++
	id := c.last
	c.listeners[id] = tell
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.listeners, id)
	}
}

// Done is closed when the connection has ended.
func (c *Client) Done() <-chan struct{} { return c.done }

// Close ends the connection. The guest runs on.
func (c *Client) Close() { _ = c.conn.Close() }
