package sitenet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
)

const (
	// heartbeatLimit is for one heartbeat, over all addresses.
	heartbeatLimit = 2 * time.Second
	joinLimit      = 15 * time.Second
	dialLimit      = 5 * time.Second
	queued         = 16
)

// peer is the way to one other site.
type peer struct {
	voter string
	// key is its first, and newest the one that has replaced that, if any.
	key, newest []byte
	role        v1.Role
	// life ends when the site is removed or changed.
	life      context.Context
	addresses []string
	transport *http.Transport
	// leader is the index of the address that has taken the last heartbeat.
	leader atomic.Int32
	queue  chan *sitespb.Heartbeat
	close  context.CancelFunc
}

func newPeer(own *sitelink.Identity, key, newest []byte, addresses []string) *peer {
	key, newest = bytes.Clone(key), bytes.Clone(newest)
	// A call that follows an operation is silent for long, and must still end when its node dies.
	probes := net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second, Count: 3}
	dialer := &net.Dialer{Timeout: dialLimit, KeepAliveConfig: probes}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if tcp, ok := conn.(*net.TCPConn); ok {
			// Else the kernel repeats a call that was given up in a cut, and its old news arrive after newer ones.
			_ = tcp.SetLinger(0) // it fails only on a closed connection
		}
		return conn, err
	}
	return &peer{key: key, newest: newest, addresses: slices.Clone(addresses), transport: &http.Transport{
		TLSClientConfig: own.ClientTLS(applicationProtocol, key, newest), TLSHandshakeTimeout: dialLimit,
		DialContext: dial, IdleConnTimeout: 30 * time.Second,
	}}
}

func startPeer(own *sitelink.Identity, site *statepb.Site, h Handler) *peer {
	p := newPeer(own, site.GetKey(), site.GetNews().GetNewestKey(), site.GetAddresses())
	ctx, cancel := context.WithCancel(context.Background())
	p.voter, p.queue, p.close = site.GetVoter(), make(chan *sitespb.Heartbeat, queued), cancel
	p.role, p.life = site.GetRole(), ctx
	go p.sendHeartbeats(ctx, h)
	return p
}

// leadsTo says whether the site is still as it was when the peer was started.
func (p *peer) leadsTo(site *statepb.Site) bool {
	return site.GetVoter() == p.voter && slices.Equal(site.GetAddresses(), p.addresses) &&
		bytes.Equal(site.GetNews().GetNewestKey(), p.newest) && site.GetRole() == p.role
}

func (p *peer) sendHeartbeats(ctx context.Context, h Handler) {
	defer p.transport.CloseIdleConnections()
	for {
		select {
		case <-ctx.Done():
			return
		case heartbeat := <-p.queue:
			_, err := p.postToAny(ctx, heartbeatPath, heartbeat, heartbeatLimit)
			if err == nil || ctx.Err() != nil {
				continue
			}
			h.Unreached(p.voter, err.Error())
			for len(p.queue) > 0 { // they are old by now
				<-p.queue
			}
		}
	}
}

// Renew carries renewals to a site's leader, and returns those that it has acknowledged.
func (n *Net) Renew(ctx context.Context, voter string, renewals *sitespb.Renewals) (*sitespb.Renewals, error) {
	site, _ := state.SplitVoter(voter)
	p := n.peer(site)
	if p == nil || p.voter != voter {
		return nil, errors.New("no site has that key")
	}
	body, err := p.postToAny(ctx, renewPath, renewals, heartbeatLimit)
	if err != nil {
		return nil, err
	}
	acknowledged := &sitespb.Renewals{}
	return acknowledged, proto.Unmarshal(body, acknowledged)
}

// An answer is the body of a response. It needs no closing.
type answer []byte

func (answer) Close() error { return nil }

// postToAny tries the addresses until one takes a message. The error is the most telling of all.
func (p *peer) postToAny(ctx context.Context, path string, m proto.Message, limit time.Duration) (answer, error) {
	body, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var mu sync.Mutex
	why := errors.New("no answer")
	first := int(p.leader.Load())
	said, index, err := remote.FirstToAnswer(ctx, p.addresses, first,
		func(ctx context.Context, address string) (answer, error) {
			said, err := p.post(ctx, address, path, body)
			mu.Lock()
			defer mu.Unlock()
			if err != nil && !errors.As(why, new(refusal)) {
				why = fmt.Errorf("%s: %w", address, err)
			}
			return said, err
		})
	if err == nil {
		p.leader.Store(int32(index))
		return said, nil
	}
	p.leader.Store(int32((first + 1) % max(1, len(p.addresses)))) // the limit may end before the last address
	mu.Lock()
	defer mu.Unlock()
	return nil, why
}

// A refusal is the other site's own answer.
type refusal string

func (r refusal) Error() string { return string(r) }

func (p *peer) post(ctx context.Context, address, path string, body []byte) (answer, error) {
	target := url.URL{Scheme: "https", Host: Endpoint(address), Path: path}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := p.transport.RoundTrip(request)
	if err != nil {
		return nil, sitelink.Plain(err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return io.ReadAll(io.LimitReader(response.Body, maxHeartbeat))
	}
	said, _ := io.ReadAll(io.LimitReader(response.Body, 1024)) // the status decides
	text := strings.ToValidUTF8(strings.TrimSpace(string(said)), "?")
	if response.StatusCode == http.StatusServiceUnavailable {
		return nil, errors.New(text)
	}
	return nil, refusal(text)
}

// Join asks the cluster that has made a token to admit this one. Asking again does no harm.
func Join(ctx context.Context, as *statepb.Sites, token *sitespb.Token, j *sitespb.Join) error {
	own, err := sitelink.NewIdentity(as.GetSeed(), as.GetLaterSeeds()...)
	if err != nil {
		return err
	}
	p := newPeer(own, token.GetKey(), nil, token.GetAddresses())
	defer p.transport.CloseIdleConnections()
	_, err = p.postToAny(ctx, joinPath, j, joinLimit)
	return err
}

// PassOn returns a handler that has a site answer calls of the API in a caller's name; nil: there is no such site.
// fail answers a call that does not get there.
func (n *Net) PassOn(site string, c Caller, fail func(http.ResponseWriter, *http.Request, error)) http.Handler {
	p := n.peer(site)
	if p == nil || len(p.addresses) == 0 {
		return nil
	}
	return &httputil.ReverseProxy{
		Transport: p.passOnTransport(), FlushInterval: -1, ErrorLog: quiet,
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) { fail(w, r, sitelink.Plain(err)) },
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "https", Host: "site"})
			r.Out.Header.Set(userHeader, c.User)
			r.Out.Header.Set(loginHeader, c.Login)
			r.Out.Header.Del(rootHeader)
			if c.Root {
				r.Out.Header.Set(rootHeader, "yes")
			}
		},
	}
}

// passOnTransport connects to the first node that answers: any of them can take a command.
func (p *peer) passOnTransport() http.RoundTripper {
	t := p.transport.Clone()
	t.DisableKeepAlives = true
	t.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		conn, _, err := remote.FirstToAnswer(ctx, p.addresses, int(p.leader.Load()),
			func(ctx context.Context, address string) (net.Conn, error) {
				return p.transport.DialContext(ctx, network, Endpoint(address))
			})
		return conn, err
	}
	return t
}
