package vold

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/net/netutil"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

const (
	// siteProtocol for ALPN. It differs from that of the data path, which proves the same keys.
	siteProtocol = "http/1.1"
	// sitePatience with a connection and with the bytes of a request.
	sitePatience = 5 * time.Second
	// Anybody may call, so memory is bounded before the manager sees a key.
	maxSiteCallers = 64
	maxSiteRequest = 1 << 20
	maxSiteAnswer  = 16 << 20
)

// sites carries commands between sites. It implements [manager.Sites].
type sites struct {
	loop *live.Loop
	life context.Context
	log  *slog.Logger
	// locks is where dlmd takes the connections that older releases make to the port of the sites.
	locks gfs2.Dir
	do    func(ctx context.Context, site ed25519.PublicKey, by sitelink.Keys, q proto.Message) (proto.Message, error)
	// here are the sites of this machine by their server names.
	here atomic.Pointer[map[string]*sitelink.Identity]
	// listeners by address.
	listeners map[string]net.Listener
}

func (v *vold) newSites() *sites {
	s := &sites{loop: v.loop, life: v.life, log: v.Log, locks: gfs2.DirOf(v.RunDir),
		listeners: map[string]net.Listener{}}
	s.do = func(ctx context.Context, site ed25519.PublicKey, by sitelink.Keys, q proto.Message) (proto.Message, error) {
		return v.manager.DoForSite(ctx, site, by, q)
	}
	return s
}

func (s *sites) identity(serverName string) *sitelink.Identity {
	if here := s.here.Load(); here != nil {
		return (*here)[serverName]
	}
	return nil
}

func (s *sites) Listen(all []manager.LocalSite) []error {
	faults, here := make([]error, len(all)), map[string]*sitelink.Identity{}
	var addresses []string
	for i, site := range all {
		addresses = append(addresses, site.Address)
		name := sitelink.ServerName(site.Key.Public().(ed25519.PublicKey))
		here[name], faults[i] = sitelink.NewIdentity(site.Key.Seed(), site.Later...)
	}
	s.here.Store(&here)
	addresses = sitelink.Bindings(addresses)
	for address, l := range s.listeners {
		if !slices.Contains(addresses, address) {
			_ = l.Close() // calls that have begun still get their answers
			delete(s.listeners, address)
		}
	}
	for i, address := range addresses {
		if s.listeners[address] == nil && faults[i] == nil {
			faults[i] = s.serve(address)
		}
	}
	return faults
}

type siteCallKey struct{}

func (s *sites) serve(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	l = s.locks.Share(l, sitelink.NamesSite)
	l = tls.NewListener(netutil.LimitListener(l, maxSiteCallers), sitelink.ServerTLS(siteProtocol, s.identity))
	s.listeners[address] = l
	last := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc { return s.answer })
	_, handler := sitepb.NewSiteServiceHandler(sitepb.UnimplementedSiteServiceHandler{},
		connect.WithInterceptors(last), connect.WithReadMaxBytes(maxSiteRequest))
	srv := &http.Server{
		Handler: http.MaxBytesHandler(handler, maxSiteRequest), ReadTimeout: sitePatience, MaxHeaderBytes: 8 << 10,
		BaseContext: func(net.Listener) context.Context { return s.life },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, siteCallKey{}, c)
		},
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug), // strangers that knock
	}
	srv.SetKeepAlivesEnabled(false)
	context.AfterFunc(s.life, func() { _ = srv.Close() })
	go func() { _ = srv.Serve(l) }()
	return nil
}

// siteCodes carry the kinds of the manager's errors to the other site.
var siteCodes = map[manager.Kind]connect.Code{
	manager.Invalid: connect.CodeInvalidArgument, manager.NotFound: connect.CodeNotFound,
	manager.Refused: connect.CodeFailedPrecondition, manager.Stale: connect.CodeAborted,
	manager.Lost: connect.CodeDataLoss, manager.Unavailable: connect.CodeUnavailable,
}

func (s *sites) answer(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
	state := ctx.Value(siteCallKey{}).(*tls.Conn).ConnectionState()
	own := s.identity(state.ServerName)
	if own == nil {
		return nil, connect.NewError(connect.CodeUnavailable, errors.New("this machine does not have that site now"))
	}
	answer, err := live.Call(ctx, s.loop, func() (proto.Message, error) {
		return s.do(ctx, own.Public(), sitelink.PeerKeys(state), r.Any().(proto.Message))
	})
	if err == nil {
		return connect.NewResponse(&apiclient.AnyMessage{Message: answer}), nil
	}
	code := connect.CodeUnknown
	if e, ok := errors.AsType[*manager.Error](err); ok && siteCodes[e.Kind] != 0 {
		code = siteCodes[e.Kind]
	} else if errors.Is(err, live.ErrClosed) || ctx.Err() != nil {
		code = connect.CodeUnavailable
	}
	return nil, calltag.With(connect.NewError(code, errors.New(err.Error())), errtag.Of(err))
}

func (s *sites) Site(as manager.LocalSite, to manager.OtherSite) manager.Service {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		own, err := sitelink.NewIdentity(as.Key.Seed(), as.Later...)
		if err != nil {
			return nil, err
		}
		return dialSite(ctx, own.ClientTLS(siteProtocol, to.Key, to.Newest), to.Addresses)
	}
	client := &http.Client{
		Transport: &http.Transport{DialTLSContext: dial, DisableKeepAlives: true, MaxResponseHeaderBytes: 8 << 10},
		// Nothing makes a command go twice.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return otherSite{service{loop: s.loop, client: client, url: "https://site", most: maxSiteAnswer}}
}

// unreachable says what has become of each address.
type unreachable []string

func (u unreachable) Error() string {
	if len(u) == 0 {
		return "the site has no address"
	}
	return strings.Join(u, "; ")
}

// dialSite tries all addresses at once, so that a dead machine costs no time.
func dialSite(ctx context.Context, config *tls.Config, addresses []string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, sitePatience)
	defer cancel()
	alive := net.KeepAliveConfig{Enable: true, Idle: sitePatience, Interval: time.Second, Count: 5}
	dialer := &tls.Dialer{Config: config, NetDialer: &net.Dialer{KeepAliveConfig: alive}}
	faults, results := make(unreachable, len(addresses)), make(chan net.Conn)
	returned := make(chan struct{})
	defer close(returned)
	for i, address := range addresses {
		go func() {
			c, err := dialer.DialContext(ctx, "tcp", address)
			if err != nil {
				faults[i] = fmt.Sprintf("%s: %v", address, sitelink.Plain(err))
			}
			select {
			case results <- c:
			case <-returned:
				if c != nil {
					_ = c.Close()
				}
			}
		}()
	}
	for range addresses {
		if c := <-results; c != nil {
			return c, nil
		}
	}
	return nil, faults
}

// otherSite is trusted less than another node: of its errors only the kind, the tags and the words count.
type otherSite struct{ service }

func (o otherSite) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	answer, err := o.service.Call(ctx, q)
	e, ok := errors.AsType[*manager.Error](err)
	if !ok {
		return answer, err
	}
	if faults, ok := errors.AsType[unreachable](e.Cause); ok {
		return nil, manager.Unavailable.Errorf("%v", faults)
	}
	return nil, &manager.Error{Kind: e.Kind, Tags: e.Tags, Message: sitelink.PeerText(e.Message)}
}
