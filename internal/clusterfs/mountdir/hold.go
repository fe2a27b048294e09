package mountdir

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"
)

// Holds is the socket at which the server holds changes for a snapshot (docs/formats/cluster-fs.md).
func (d Dir) Holds() string { return d.file("holds.sock") }

// A Hold keeps the changes of a file system waiting. The server ends it by itself at its limit, or if this process
// dies.
type Hold struct{ conn *net.UnixConn }

// BeginHold returns when all changes are durable. The result is nil if no server runs on this node.
func BeginHold(ctx context.Context, d Dir, limit time.Duration) (*Hold, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: d.Holds(), Net: "unix"})
	if errors.Is(err, syscall.ENOENT) {
		return nil, nil
	} else if err != nil {
		return nil, errors.New("the server of its cluster file system is restarting")
	}
	h := &Hold{conn}
	if err = binary.Write(conn, binary.LittleEndian, limit); err == nil {
		err = h.await(ctx)
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("the server of its cluster file system has not flushed: %w", err)
	}
	return h, nil
}

// End lets the changes go on. It reports whether the hold has lasted until now.
func (h *Hold) End(ctx context.Context) (lasted bool) {
	defer h.conn.Close()
	return h.conn.CloseWrite() == nil && h.await(ctx) == nil
}

// await the byte by which the server confirms a step.
func (h *Hold) await(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { h.conn.Close() })()
	_, err := io.ReadFull(h.conn, make([]byte, 1))
	if errors.Is(err, io.EOF) {
		return errors.New("it has ended")
	}
	return err
}

// ServeHold is the server's side of one hold. It calls resume after each call of hold.
func ServeHold(conn *net.UnixConn, hold, resume func() (ok bool)) {
	defer conn.Close()
	var limit time.Duration
	if binary.Read(conn, binary.LittleEndian, &limit) != nil {
		return
	}
	ended := false
	if hold() {
		_ = conn.SetReadDeadline(time.Now().Add(limit))
		_, _ = conn.Write([]byte{1}) // the read finds out if the asker has gone
		_, err := conn.Read(make([]byte, 1))
		ended = errors.Is(err, io.EOF)
	}
	if resume() && ended {
		_, _ = conn.Write([]byte{1})
	}
}
