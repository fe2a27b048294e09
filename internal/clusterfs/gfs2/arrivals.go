//go:build linux

package gfs2

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/linux/rights"
)

// While vold listens at the daemons' former port, it passes their connections on to dlmd. It has nothing to do with
// them afterwards, so its death breaks none.

const (
	// A record of TLS has a header that ends with the length of the rest.
	recordHeader = 5
	maxRecord    = 16 << 10
	// handshakeRecord is the first byte of a TLS connection.
	handshakeRecord = 22
)

// Arrivals is the socket at which dlmd takes such connections. It exists only while dlmd needs the former port.
func (d Dir) Arrivals() *net.UnixAddr {
	return &net.UnixAddr{Name: filepath.Join(string(d), "arrivals.sock"), Net: "unixpacket"}
}

// Share a TCP listener with dlmd. isOwn tells from the first record of TLS whether a connection stays.
func (d Dir) Share(l net.Listener, isOwn func(hello []byte) bool) net.Listener {
	return sharedListener{Listener: l, dir: d, isOwn: isOwn}
}

type sharedListener struct {
	net.Listener
	dir   Dir
	isOwn func(hello []byte) bool
}

func (l sharedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &unsorted{Conn: conn, listener: l}, nil
}

// unsorted is a connection that its first Read may pass on. So the server's limits and deadlines apply until then.
type unsorted struct {
	net.Conn
	listener sharedListener
	// whole is nil before the first Read.
	whole io.Reader
}

func (c *unsorted) Read(into []byte) (int, error) {
	if c.whole == nil {
		hello, complete := readHello(c.Conn)
		c.whole = io.MultiReader(bytes.NewReader(hello), c.Conn)
		if complete && !c.listener.isOwn(hello) && c.passOn(hello) == nil {
			c.whole = c.Conn
			c.Conn.Close() // the server must not even write an alert
		}
	}
	return c.whole.Read(into)
}

// readHello returns what it has read, and whether that is a whole record of TLS. The next Read repeats an error.
func readHello(conn net.Conn) (_ []byte, complete bool) {
	header := make([]byte, recordHeader)
	n, err := io.ReadFull(conn, header)
	length := binary.BigEndian.Uint16(header[recordHeader-2:])
	if err != nil || header[0] != handshakeRecord || length > maxRecord {
		return header[:n], false
	}
	body := make([]byte, length)
	n, err = io.ReadFull(conn, body)
	return append(header, body[:n]...), err == nil
}

func (c *unsorted) passOn(hello []byte) error {
	daemon, err := net.DialUnix("unixpacket", nil, c.listener.dir.Arrivals())
	if err != nil {
		return err
	}
	defer daemon.Close()
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	err = raw.Control(func(fd uintptr) { sendErr = rights.Send(daemon, hello, int(fd)) })
	return errors.Join(err, sendErr)
}

// Admit returns the connection that vold passes over one to [Dir.Arrivals].
func Admit(from *net.UnixConn) (net.Conn, error) {
	hello := make([]byte, recordHeader+maxRecord)
	n, fds, err := rights.Receive(from, hello, 1)
	if err != nil {
		return nil, err
	}
	if len(fds) != 1 {
		rights.Close(fds)
		return nil, errors.New("the message does not carry one connection")
	}
	file := os.NewFile(uintptr(fds[0]), "connection")
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	return begun{Conn: conn, whole: io.MultiReader(bytes.NewReader(hello[:n]), conn)}, nil
}

// begun is a connection whose first bytes have been read.
type begun struct {
	net.Conn
	whole io.Reader
}

func (b begun) Read(into []byte) (int, error) { return b.whole.Read(into) }
