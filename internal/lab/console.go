package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
)

// A browser of this machine can't reach the lab's networks. So a relay listens on the loopback, and passes each
// connection to the first node that takes it.
const (
	relayCommand = "console-relay"
	relayMarker  = ".console"
	// relayFD is the relay's listening socket.
	relayFD = 3
	// relayPatience with one node.
	relayPatience = time.Second
)

// Console returns an address that signs a browser of this machine in to the console, once.
func (l *Lab) Console(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	err := errors.New("no node runs: holdfast lab start")
	for _, p := range l.awake() {
		var r *v1.TicketResponse
		client := apiclient.NewSignInService(overSocket(p.APISocket()), "http://holdfast")
		if r, err = client.Ticket(ctx, &v1.TicketRequest{}); err != nil {
			continue
		}
		host := p.apiPort()
		if l.Mode() == Namespaces {
			host, err = l.relay()
		}
		return "https://" + host + "/#ticket=" + r.Ticket, err
	}
	return "", err
}

func (l *Lab) awake() (all []nodePlan) {
	for _, p := range l.rec.Plan.Nodes {
		if state, err := l.State(p.Name); err == nil && state == Running && p.Cluster == l.rec.Plan.Nodes[0].Cluster {
			all = append(all, p)
		}
	}
	return all
}

func (n *nodePlan) apiPort() string { return link.Endpoint(n.Ports[0].Address.Addr().String()) }

// relay starts the relay unless it runs, and returns its address. It ends with the lab.
func (l *Lab) relay() (string, error) {
	file, mark := filepath.Join(l.Dir(), "console-address"), marker(l.Name(), relayMarker)
	if address, err := os.ReadFile(file); err == nil && len(marked(mark)) > 0 {
		return string(address), nil
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return "", err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return "", err
	}
	defer socket.Close()
	cmd := &exec.Cmd{Path: l.rec.Binary, Dir: "/", Env: append(os.Environ(), mark), ExtraFiles: []*os.File{socket},
		Args:        []string{"holdfast", "lab", relayCommand, "--name", l.Name(), "--dir", l.Dir()},
		SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := startInNetns(l.rec.Plan.ProbeNetns, cmd.Start); err != nil {
		return "", err
	}
	go func() { _ = cmd.Wait() }()
	return listener.Addr().String(), os.WriteFile(file, []byte(listener.Addr().String()), 0o600)
}

func (l *Lab) stopRelay() {
	for _, pid := range marked(marker(l.Name(), relayMarker)) {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

func (c *commandLine) runRelay(ctx context.Context) error {
	listener, err := net.FileListener(os.NewFile(relayFD, "listener"))
	if err == nil {
		context.AfterFunc(ctx, func() { _ = listener.Close() })
	}
	for err == nil {
		var browser net.Conn
		if browser, err = listener.Accept(); err == nil {
			go c.pass(browser)
		}
	}
	return err
}

func (c *commandLine) pass(browser net.Conn) {
	defer browser.Close()
	l, err := c.open()
	if err != nil {
		return
	}
	// A node that loses its power says nothing, and the browser would keep its connection for minutes.
	dialer := net.Dialer{Timeout: relayPatience,
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 2}}
	for _, p := range l.awake() {
		if node, err := dialer.Dial("tcp", p.apiPort()); err == nil {
			go func() { _, _ = io.Copy(node, browser); _ = node.Close() }()
			_, _ = io.Copy(browser, node)
			return
		}
	}
}

func (c *commandLine) console() []*cobra.Command {
	return []*cobra.Command{
		{Use: "console", Short: "Print a one-time address of the lab's web console", Args: cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error {
				l, err := c.open()
				if err != nil {
					return err
				}
				address, err := l.Console(cmd.Context())
				if err == nil {
					fmt.Fprintln(cmd.OutOrStdout(), address)
				}
				return err
			}},
		{Use: relayCommand, Hidden: true, Args: cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error { return c.runRelay(cmd.Context()) }},
	}
}
