package machine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qemu"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A browser can't send a session with a WebSocket, so it reads and writes a guest's socket in ordinary calls. That way
// roles are judged anew for each, and any node can pass them on.

const (
	maxGuestLines = 64
	// guestIdle ends a connection that nobody reads: QEMU serves its serial port to one client only.
	guestIdle = 30 * time.Second
	// guestPatience bounds one read or write.
	guestPatience = 5 * time.Second
	guestChunk    = 256 << 10
)

// A guestLine is a connection to the screen or the serial port of a guest.
type guestLine struct {
	net.Conn
	of     host.Key
	screen bool
	idle   *time.Timer

	reading sync.Mutex
	buffer  []byte
}

func (m *Machine) OpenGuest(
	ctx context.Context, req *connect.Request[v1.OpenGuestRequest],
) (*connect.Response[v1.OpenGuestResponse], error) {
	r, place, err := m.resource(ctx, req.Msg.GetGroup(), req.Msg.GetResource())
	if err != nil {
		return nil, err
	}
	line := &guestLine{of: place.Key(), screen: req.Msg.GetScreen(), buffer: make([]byte, guestChunk)}
	switch r.GetType() {
	case "VirtualMachine":
		line.Conn, err = m.dialGuest(ctx, r.GetName(), line.screen)
	case "Libvirt":
		line.Conn, err = m.dialDomain(ctx, r, line.screen)
	default:
		err = refuse(api.CodeBadRequest, "%s is of type %s, which has no console", r.GetName(), r.GetType())
	}
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for token, other := range m.guests {
		if other.of == line.of && !other.screen && !line.screen {
			m.dropLocked(token)
		}
	}
	if len(m.guests) >= maxGuestLines {
		_ = line.Close()
		return nil, refuse(api.CodeConflict, "this node has %d connections to guests already", maxGuestLines)
	}
	token := rand.Text()
	line.idle = time.AfterFunc(guestIdle, func() { m.drop(token) })
	m.guests[token] = line
	return connect.NewResponse(&v1.OpenGuestResponse{Token: token}), nil
}

// dialGuest goes through the directory's descriptor, since the path may be too long for a socket's address.
func (m *Machine) dialGuest(ctx context.Context, resource string, screen bool) (net.Conn, error) {
	absent := refuse(api.CodeConflict, "%s does not run on %s", resource, m.Host.Node)
	dir, err := os.Open(filepath.Join(m.Host.RunDir, "guests", host.FileName(resource)))
	if err != nil {
		return nil, absent
	}
	defer dir.Close()
	path := func(socket string) string { return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), socket) }
	socket := path(qemu.ConsoleSocket)
	if screen {
		if !host.Missing(socket) && host.Missing(path(qemu.ScreenSocket)) {
			return nil, refuse(api.CodeConflict, "%s boots a Kernel, and has no screen: use its serial port", resource)
		}
		socket = path(qemu.ScreenSocket)
	}
	conn, err := (&net.Dialer{Timeout: guestPatience}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, absent
	}
	return conn, nil
}

func (m *Machine) drop(token string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dropLocked(token)
}

func (m *Machine) dropLocked(token string) {
	if line := m.guests[token]; line != nil {
		line.idle.Stop()
		_ = line.Close()
		delete(m.guests, token)
	}
}

// line of a token; nil: it has ended, or is another group's (M3).
func (m *Machine) line(group, token string) *guestLine {
	m.mu.Lock()
	defer m.mu.Unlock()
	if line := m.guests[token]; line != nil && line.of.Group == group {
		return line
	}
	return nil
}

func (m *Machine) ReadGuest(
	_ context.Context, req *connect.Request[v1.ReadGuestRequest],
) (*connect.Response[v1.ReadGuestResponse], error) {
	line := m.line(req.Msg.GetGroup(), req.Msg.GetToken())
	if line == nil {
		return connect.NewResponse(&v1.ReadGuestResponse{Closed: true}), nil
	}
	line.reading.Lock()
	defer line.reading.Unlock()
	line.idle.Reset(guestIdle)
	_ = line.SetReadDeadline(time.Now().Add(guestPatience)) // the read reports a closed socket
	n, err := line.Read(line.buffer)
	resp := &v1.ReadGuestResponse{Data: append([]byte(nil), line.buffer[:n]...)}
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		resp.Closed = true
		m.drop(req.Msg.GetToken())
	}
	return connect.NewResponse(resp), nil
}

// WriteGuest ends a connection that takes no input. The reader then learns of it.
func (m *Machine) WriteGuest(
	_ context.Context, req *connect.Request[v1.WriteGuestRequest],
) (*connect.Response[v1.WriteGuestResponse], error) {
	if line := m.line(req.Msg.GetGroup(), req.Msg.GetToken()); line != nil {
		_ = line.SetWriteDeadline(time.Now().Add(guestPatience)) // the write reports a closed socket
		if _, err := line.Write(req.Msg.GetData()); err != nil || req.Msg.GetClose() {
			m.drop(req.Msg.GetToken())
		}
	}
	return connect.NewResponse(&v1.WriteGuestResponse{}), nil
}
