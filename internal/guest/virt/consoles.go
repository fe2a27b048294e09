package virt

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// consoles are the ways of a running domain to a person.
type consoles struct {
	Screens []screen     `xml:"devices>graphics"`
	Ports   []charDevice `xml:"devices>console"`
}

type screen struct {
	Type     string `xml:"type,attr"`
	Socket   string `xml:"socket,attr"`
	Host     string `xml:"listen,attr"`
	Port     int    `xml:"port,attr"`
	Password string `xml:"passwd,attr"`
}

// address at which this machine reaches the screen.
func (s screen) address() (network, address string, _ error) {
	switch {
	case s.Password != "":
		return "", "", errors.New("its VNC screen has a password: use virt-viewer")
	case s.Socket != "":
		return "unix", s.Socket, nil
	case s.Port <= 0:
		return "", "", errors.New(`its VNC screen listens nowhere: give it <listen type="socket"/>`)
	}
	host := cmp.Or(s.Host, "localhost")
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		host = "" // Go's name for this machine
	}
	return "tcp", net.JoinHostPort(host, fmt.Sprint(s.Port)), nil
}

func (d *Domain) consoles() (c consoles, _ error) {
	text, err := d.l.DomainGetXMLDesc(d.id, libvirt.DomainXMLSecure)
	if err != nil {
		return c, err
	}
	return c, xml.Unmarshal([]byte(text), &c)
}

// Screen connects to the VNC server of a running domain.
func Screen(ctx context.Context, dir, name string) (net.Conn, error) {
	d, err := Open(ctx, dir, name)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	c, err := d.consoles()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(c.Screens, func(s screen) bool { return s.Type == "vnc" })
	if i < 0 {
		return nil, errors.New(`it has no VNC screen: add <graphics type="vnc"/> to its definition, or use virt-viewer`)
	}
	network, address, err := c.Screens[i].address()
	switch {
	case err != nil:
		return nil, err
	case network == "unix":
		return qmp.Connect(ctx, address)
	}
	return (&net.Dialer{}).DialContext(ctx, network, address)
}

// Serial connects to the first console of a running domain, and takes it from whoever has it. ctx bounds only the
// connecting.
func Serial(ctx context.Context, dir, name string) (net.Conn, error) {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, end)()
	d, err := Open(life, dir, name)
	if err != nil {
		end()
		return nil, err
	}
	c, err := d.consoles()
	if err == nil && len(c.Ports) > 0 && c.Ports[0].Type == "pty" {
		return d.stream(end), nil
	}
	defer end()
	d.Close()
	switch {
	case err != nil:
		return nil, err
	case len(c.Ports) > 0 && c.Ports[0].Type == "unix":
		return qmp.Connect(ctx, c.Ports[0].Source.Path)
	}
	return nil, errors.New(`it has no serial console: add <console type="pty"/> to its definition`)
}

// stream passes the console through libvirt, which lets only one person have it. end closes the domain's connection.
func (d *Domain) stream(end func()) net.Conn {
	near, far := net.Pipe()
	go func() {
		defer end()
		defer far.Close()
		// The reader learns of the end, whatever its cause.
		_ = d.l.DomainOpenConsoleBidirectional(d.id, nil, far, lenient{far}, uint32(libvirt.DomainConsoleForce))
	}()
	return hangingUp{near, end}
}

// lenient drops what nobody reads any more. The library deadlocks if a stream's writer fails while data arrive.
type lenient struct{ net.Conn }

func (l lenient) Write(p []byte) (int, error) {
	_, _ = l.Conn.Write(p)
	return len(p), nil
}

// hangingUp is a connection whose end ends another one.
type hangingUp struct {
	net.Conn
	end func()
}

func (h hangingUp) Close() error {
	defer h.end()
	return h.Conn.Close()
}
