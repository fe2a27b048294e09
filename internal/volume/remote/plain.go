package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// IsURI says whether the path of a disk is the address of an NBD server: nbd://HOST:PORT/NAME, or nbd+unix:///NAME?socket=PATH. Any server will do that
// knows flushes, FUA and zeroes; it has the disk for this machine alone.
func IsURI(path string) bool {
	return strings.HasPrefix(path, "nbd://") || strings.HasPrefix(path, "nbd+unix://")
}

// nbdPort is what a URI without a port means.
const nbdPort = "10809"

// parseURI finds where the server listens, and the name of its export.
func parseURI(uri string) (network, address, name string, err error) {
	u, err := url.Parse(uri)
	if err != nil {
		return "", "", "", err
	}
	name = strings.TrimPrefix(u.Path, "/")
	if u.Scheme == "nbd+unix" {
		if address = u.Query().Get("socket"); address == "" {
			err = fmt.Errorf("%s names no socket: nbd+unix:///NAME?socket=PATH", uri)
		}
		return "unix", address, name, err
	}
	port := u.Port()
	if port == "" {
		port = nbdPort
	}
	if u.Hostname() == "" {
		err = fmt.Errorf("%s names no host: nbd://HOST:PORT/NAME", uri)
	}
	return "tcp", net.JoinHostPort(u.Hostname(), port), name, err
}

// OpenURI opens a disk that an NBD server has. While the server can't be reached requests wait, for as long as the options' patience; then they fail, and
// the disk is gone: it has to be opened anew, as nobody knows what a server has forgotten that was away for longer.
func OpenURI(ctx context.Context, loop *ring.Loop, uri string, o DiskOptions) (*Disk, error) {
	network, address, name, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	o.Addresses, o.Name, o.network, o.uri = []string{address}, name, network, uri
	return Open(ctx, loop, o)
}

// deadAfter so many seconds without a sign of life a machine is taken for dead.
const deadAfter = 5

// dialPlain connects to a server without TLS. The loop uses the socket itself.
func dialPlain(ctx context.Context, network, address string) (socket int, err error) {
	alive := net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: deadAfter}
	c, err := (&net.Dialer{KeepAliveConfig: alive}).DialContext(ctx, network, address)
	if err != nil {
		return -1, err
	}
	defer c.Close()
	fd, err := socketOf(c)
	if err == nil && network == "tcp" {
		err = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, deadAfter*1000)
	}
	return fd, err
}

// socketOf returns another descriptor of a connection, one that blocks.
func socketOf(c net.Conn) (int, error) {
	f, err := c.(interface{ File() (*os.File, error) }).File()
	if err != nil {
		return -1, err
	}
	defer f.Close()
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		err = unix.SetNonblock(fd, false)
	}
	return fd, err
}

// A Conn reads and writes a disk of an NBD server, one request after the other, without a loop. After an error it is of no use.
type Conn struct {
	// Notes get each write while it has no answer: F10. They are set before the first one.
	Notes *Notes

	mu       sync.Mutex
	uri      string
	conn     net.Conn
	client   nbd.Client
	patience time.Duration
}

// DialURI connects to the server of a disk. patience is for each request.
func DialURI(ctx context.Context, uri string, patience time.Duration) (*Conn, error) {
	network, address, name, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &Conn{uri: uri, conn: conn, patience: patience}
	opened := false
	c.client = nbd.Client{Loop: inline{}, Name: name, AsksHoles: true, Opened: func(e error) { opened, err = true, e }}
	c.client.Begin(false)
	if broken := c.move(&opened); broken != nil {
		err = errors.Join(err, broken)
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%s: %w", uri, err)
	}
	return c, nil
}

// inline ends requests at once. It has no timers, and no memory of its own.
type inline struct{ block.Loop }

func (inline) Complete(r *block.Request, err error) {
	r.Err = err
	r.Owner.Completed(r)
}

// move bytes until it is done.
func (c *Conn) move(done *bool) error {
	if err := c.conn.SetDeadline(time.Now().Add(c.patience)); err != nil {
		return err
	}
	for {
		for out := c.client.Output(); len(out) > 0; out = c.client.Output() {
			buffers := net.Buffers(append([][]byte(nil), out...))
			_, err := buffers.WriteTo(c.conn)
			c.client.Sent()
			if err != nil {
				return err
			}
		}
		if *done {
			return nil
		}
		n, err := c.conn.Read(c.client.Space())
		if err == nil {
			err = c.client.Received(n)
		}
		if err != nil {
			return err
		}
	}
}

// Size of the disk in bytes.
func (c *Conn) Size() int64 { return c.client.Info().Size }

// BlockSize in bytes.
func (c *Conn) BlockSize() int { return c.client.Info().BlockSize }

// Close the connection.
func (c *Conn) Close() { _ = c.conn.Close() }

// ReadAt implements [io.ReaderAt].
func (c *Conn) ReadAt(b []byte, at int64) (int, error) { return c.do(block.Read, b, at) }

// WriteAt returns when b is durable.
func (c *Conn) WriteAt(b []byte, at int64) (int, error) { return c.do(block.Write, b, at) }

type direct struct {
	block.Request
	done bool
}

// Completed implements [block.Owner].
func (d *direct) Completed(*block.Request) { d.done = true }

func (c *Conn) do(op block.Op, b []byte, at int64) (done int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for done < len(b) {
		part := b[done:min(len(b), done+largest)]
		r := block.Request{Op: op, Flags: block.FUA, Offset: at + int64(done), Length: int64(len(part)), Data: part}
		if err := c.exchange(r); err != nil {
			return done, err
		}
		done += len(part)
	}
	return done, nil
}

// Discard tells the server that nobody needs a range any more.
func (c *Conn) Discard(at, length int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	const flags = block.Unmap | block.Fast | block.Hint
	return c.exchange(block.Request{Op: block.Zero, Flags: flags, Offset: at, Length: length})
}

// Zero a range, and give its space back where that is possible. If fast, it fails with [block.ErrNotFast] rather than
// taking as long as a write.
func (c *Conn) Zero(at, length int64, fast bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	flags := block.Unmap
	if fast {
		flags |= block.Fast
	}
	return c.exchange(block.Request{Op: block.Zero, Flags: flags, Offset: at, Length: length})
}

// Holes returns all that the server knows of.
func (c *Conn) Holes() (all block.Spans, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for at := int64(0); at < c.Size(); {
		r := &direct{Request: block.Request{Op: block.Status, Offset: at, Length: c.Size() - at}}
		if err := c.perform(r); err != nil {
			return nil, err
		}
		holes, end := block.Holes(at, r.Extents)
		for _, h := range holes {
			all = all.With(h.From, h.To)
		}
		at = end
	}
	return all, nil
}

func (c *Conn) exchange(request block.Request) error { return c.perform(&direct{Request: request}) }

func (c *Conn) perform(r *direct) error {
	r.Owner = r
	if err := c.client.Info().Check(&r.Request); err != nil {
		return err
	}
	var noted *note
	if r.Op == block.Write || r.Op == block.Zero {
		var err error
		if noted, err = c.note(); err != nil {
			return err
		}
	}
	c.client.Submit(&r.Request)
	if err := c.move(&r.done); err != nil {
		c.giveUp(noted, err)
		return err
	}
	noted.clear()
	return r.Err
}

// note one write, when no earlier one can land any more. They are rare, so a process that is killed leaves mostly none.
func (c *Conn) note() (noted *note, err error) {
	if c.Notes == nil {
		return nil, nil
	}
	if err := c.Notes.Await(context.Background(), c.uri); err != nil {
		return nil, err
	}
	raw, err := c.conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := raw.Control(func(socket uintptr) { noted, err = c.Notes.begin(c.uri, int(socket)) })
	return noted, errors.Join(closed, err)
}

// giveUp the connection after an error. noted is nil unless a write has no answer.
func (c *Conn) giveUp(noted *note, why error) {
	defer c.conn.Close()
	if noted == nil {
		return
	}
	noted.giveUp()
	r := remains{owed: c.client.Owed(), byServer: endedByServer(why), socket: -1}
	if socket, err := socketOf(c.conn); err == nil {
		r.socket = socket
	}
	go noted.end(r)
}
