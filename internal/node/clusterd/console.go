//go:build linux

package clusterd

import (
	"context"
	"crypto/x509"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/console"
	"github.com/holdfast-ha/holdfast/internal/node/history"
	"github.com/holdfast-ha/holdfast/internal/node/monitoring"
)

const (
	// firstSample waits until the node has joined.
	firstSample = 10 * time.Second
	// sampleRest is how many times as long as a sample took the next one waits, up to maxSampleRest.
	sampleRest    = 200
	maxSampleRest = 5 * time.Minute
)

var (
	_ api.ConsoleBackend = (*backend)(nil)
	_ api.HistoryBackend = (*backend)(nil)
	_ api.VolumeBackend  = (*backend)(nil)
)

// handlers of the API's socket and of its port. Only the port has the console.
func (n *node) handlers() (socket, port http.Handler) {
	n.console = console.New(console.Options{Node: &backend{n}, Key: n.sessionKey(), Holder: n.caller, Log: n.log})
	socket = api.NewHandler(&backend{n}, n.console.Caller)
	return socket, n.console.Handler(socket)
}

// sessionKey follows the authority and the heartbeat key, and reads no file while these stay.
func (n *node) sessionKey() func() ([]byte, error) {
	var mu sync.Mutex
	var of *x509.Certificate
	var generation uint64
	var key []byte
	return func() (_ []byte, err error) {
		mu.Lock()
		defer mu.Unlock()
		ca, now := n.id.AuthorityCertificate(), n.keyGeneration.Load()
		if key == nil || !ca.Equal(of) || now != generation {
			of, generation = ca, now
			key, err = n.id.SharedKey("console sessions")
		}
		return key, err
	}
}

func (b *backend) Ticket(ctx context.Context, c api.Caller) (string, time.Time, error) {
	return b.n.console.Ticket(ctx, c)
}

func (b *backend) Vold() *http.Client { return b.n.daemon("vold.sock").Client }

// daemon of this machine, by its socket.
func (n *node) daemon(socket string) monitoring.Endpoint {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(n.o.RunDir, socket))
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	return monitoring.Endpoint{Client: &http.Client{Transport: transport}, URL: "http://holdfast"}
}

func (b *backend) History(ctx context.Context, q *v1.QueryHistoryRequest) (*v1.QueryHistoryResponse, error) {
	resp, err := history.Query(ctx, filepath.Join(b.n.id.Dir, identity.DirHistory), time.Now(), q)
	if err == nil {
		resp.Node = b.n.id.Node
	}
	return resp, err
}

// keepHistory samples the machine's metrics until the node ends.
func (n *node) keepHistory(ctx context.Context) {
	m := monitoring.Machine{Clusterd: n.daemon(APISocket), Vold: n.daemon("vold.sock"), Iod: n.daemon("iod.sock")}
	w := history.Writer{Dir: filepath.Join(n.id.Dir, identity.DirHistory)}
	failing := false
	for wait := firstSample; ; {
		select {
		case <-n.done:
			return
		case <-time.After(wait):
		}
		began := time.Now()
		points, err := m.Points(ctx)
		n.sampling.Lock()
		select {
		case <-n.done: // it may have forgotten its directory meanwhile
			n.sampling.Unlock()
			return
		default:
		}
		if err == nil {
			err = w.Add(began, points)
		}
		n.sampling.Unlock()
		if err != nil && !failing {
			n.log.Warn("the history of metrics has a gap", "error", err)
		}
		failing = err != nil
		took := time.Since(began)
		wait = max(history.Every-took, min(sampleRest*took, maxSampleRest))
	}
}
