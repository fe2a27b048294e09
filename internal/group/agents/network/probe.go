package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// ProbeCommand is the hidden command that runs [AnswerProbes].
const ProbeCommand = "answer-probes"

// answerLimit is how long the listener may take before it counts as hung.
const answerLimit = 5 * time.Second

// A probe is the listener by which a load balancer finds the node that has the address. It is a process in the group's
// control group. So it outlives clusterd, and guard ends it with the lease.
type probe struct {
	host.Daemon
	port uint16
}

func newProbe(p host.Place, port uint16) probe {
	self, _ := os.Executable() // else the start fails, and says so
	argv := []string{cmp.Or(p.Host.Program, self), ProbeCommand, strconv.Itoa(int(port))}
	return probe{host.Daemon{Place: p, Argv: argv}, port}
}

func (p probe) begin(ctx context.Context) error {
	if running, _, _, _ := p.Find(); len(running) == 0 && p.isTaken(ctx) {
		return fmt.Errorf("another program listens on port %d, and would draw the clients to this node for good: "+
			"stop it, or choose another port", p.port)
	}
	if err := p.Online(ctx); err != nil {
		return err
	}
	return host.Persist(ctx, func(ctx context.Context) error {
		if running, _, why, err := p.Find(); len(running) == 0 {
			return host.Final{Err: cmp.Or(err, errors.New(why))}
		}
		return p.ask(ctx)
	})
}

func (p probe) isTaken(ctx context.Context) bool {
	return host.PortIsTaken(ctx, netip.AddrPortFrom(netip.IPv4Unspecified(), p.port))
}

func (p probe) ask(ctx context.Context) error {
	return host.Promptly(ctx, answerLimit, func(ctx context.Context) error {
		return host.AskHTTP(ctx, &v1.Check{Http: fmt.Sprintf("http://127.0.0.1:%d/", p.port)})
	})
}

func (p probe) monitor(ctx context.Context, watch bool) (agent.Result, error) {
	const silent = "nothing answers the load balancer on port %d: %v"
	r := p.Monitor(watch)
	switch r.State {
	case v1.ResourceState_RESOURCE_STATE_OFFLINE: // the resource is not, since its address is still there
		return host.IsFailing(silent, p.port, r.Message)
	case v1.ResourceState_RESOURCE_STATE_ONLINE:
		if err := host.Twice(ctx, p.ask); err != nil {
			return host.IsFailing(silent, p.port, err)
		}
	}
	return r, nil
}

func (p probe) remains() bool {
	members, _ := p.Members() // the next monitor looks again
	return len(members) > 0
}

func (p probe) end(ctx context.Context) error { return p.Clean(ctx) }

func (p probe) drill(ctx context.Context, d *host.Findings) {
	if p.isTaken(ctx) {
		d.Fails("Move: another program listens on port %d, and draws the load balancer's clients to this node", p.port)
		return
	}
	d.OK("port %d is free for the load balancer's probe", p.port)
}

// AnswerProbes by TCP and HTTP at all addresses of the node, until the process is killed.
func AnswerProbes(port string) error {
	server := &http.Server{
		Addr: ":" + port, ReadTimeout: 5 * time.Second, WriteTimeout: 5 * time.Second, MaxHeaderBytes: 8 << 10,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") }),
	}
	server.SetKeepAlivesEnabled(false)
	return server.ListenAndServe()
}
