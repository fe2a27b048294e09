// Package console serves the web console in front of the API's port: its files, the ways to sign in, and sessions.
// The sources of the files are in the repository's directory console.
//
// It decides who a browser's request is from. What that caller may do is for package api. The caller owes it TLS
// connections whose client certificates, if any, are checked.
//
//	C1  without a certificate or a session, a request gets the console's files and the ways to sign in, nothing else
//	C2  a session is valid on all nodes, also without a quorum
//	C3  it ends with its time, a sign-out, the user, the user's password, or the cluster's authority
//	C4  a page of another origin can use neither a certificate nor a session
//	C5  a ticket signs in once, at the node that has made it
//	C6  nobody can take more than a fifth of a node's processor by guessing passwords
package console

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A Node is the part of [api.Backend] that the console needs.
type Node interface {
	State(context.Context) (*statepb.State, error)
	Submit(context.Context, *statepb.Command) (operation uint64, err error)
}

// Options of a console.
type Options struct {
	Node Node
	// Key signs sessions. It is the same on all nodes.
	Key func() ([]byte, error)
	// Holder says who makes a request without a session.
	Holder func(*http.Request) api.Caller
	Log    *slog.Logger
	// Now; nil: time.Now.
	Now func() time.Time
}

// A Console of one node.
type Console struct {
	Options
	guesses  guesses
	provider provider
	// visitors has a place for each request that needs no session.
	visitors chan struct{}

	mu      sync.Mutex
	tickets map[string]ticket
	// ended sessions, by id, with their ends. The cluster hears of them only while it has a quorum.
	ended map[string]int64
}

const (
	maxVisitors = 256
	// visitFor bounds a request that needs no session.
	visitFor = 30 * time.Second
)

// New makes a console.
func New(o Options) *Console {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Console{Options: o, visitors: make(chan struct{}, maxVisitors), tickets: map[string]ticket{},
		ended: map[string]int64{}, guesses: guesses{turn: make(chan struct{}, 1), wrong: map[string]int{}}}
}

// Handler serves the console, and passes requests of callers that it knows to services.
func (c *Console) Handler(services http.Handler) http.Handler {
	pages := http.NewServeMux()
	pages.HandleFunc("GET /{$}", c.page)
	pages.HandleFunc("GET "+guestPath, c.page)
	pages.HandleFunc("GET /assets/{file}", asset)
	pages.HandleFunc("GET /console/schema.json", schema)
	pages.HandleFunc("GET /console/ways", c.ways)
	pages.HandleFunc("POST /console/sign-in", c.signIn)
	pages.HandleFunc("GET /console/openid", c.toProvider)
	pages.HandleFunc("GET "+callbackPath, c.fromProvider)
	sameOrigin := http.NewCrossOriginProtection().Handler(pages)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		call := strings.HasPrefix(r.URL.Path, "/holdfast.") || r.URL.Path == signOutPath
		switch {
		case call && r.Method == http.MethodOptions:
			preflight(w, r)
		case call && bearer(r) != "":
			c.inSession(w, r, services)
		case call && foreign(r):
			refuse(w, r, connect.CodePermissionDenied, errors.New("the request comes from a page of another site"))
		case call && !hasCertificate(r):
			refuse(w, r, connect.CodeUnauthenticated, errors.New("show a client certificate, or sign in"))
		case call:
			services.ServeHTTP(w, r)
		default:
			c.visit(w, r, sameOrigin)
		}
	})
}

func hasCertificate(r *http.Request) bool { return r.TLS != nil && len(r.TLS.PeerCertificates) > 0 }

// foreign: a browser says that another origin has caused the request. Reads count, too, which
// [http.CrossOriginProtection] lets pass.
func foreign(r *http.Request) bool {
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	if site != "" {
		return site != "same-origin" && site != "none"
	}
	return origin != "" && origin != "https://"+r.Host
}

func refuse(w http.ResponseWriter, r *http.Request, code connect.Code, why error) {
	_ = connect.NewErrorWriter().Write(w, r, connect.NewError(code, why))
}

// preflight lets a page that another node has served bring its session here. It allows no credentials, so a browser
// sends neither certificates nor cookies.
func preflight(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	h.Set("Access-Control-Allow-Headers",
		"Authorization, Content-Type, Connect-Protocol-Version, Connect-Timeout-Ms, "+
			strings.Join([]string{api.ReasonHeader, api.NodeHeader, api.SiteHeader}, ", "))
	h.Set("Access-Control-Max-Age", "7200")
	w.WriteHeader(http.StatusNoContent)
}

func (c *Console) inSession(w http.ResponseWriter, r *http.Request, services http.Handler) {
	origin := r.Header.Get("Origin")
	s, err := c.session(r.Context(), forCalls, bearer(r))
	if err == nil && origin != "" && origin != s.Origin {
		refuse(w, r, connect.CodePermissionDenied, errors.New("the session belongs to a page of another site"))
		return
	}
	if origin != "" {
		w.Header().Set("Access-Control-Allow-Origin", origin)
	}
	switch {
	case errors.Is(err, errEnded):
		refuse(w, r, connect.CodeUnauthenticated, err)
	case err != nil:
		refuse(w, r, connect.CodeUnavailable, err)
	case r.URL.Path == signOutPath && r.Method == http.MethodPost:
		c.signOut(w, r, s)
	default:
		ctx, cancel := context.WithTimeout(r.Context(), time.UnixMilli(s.Expires).Sub(c.Now()))
		defer cancel()
		services.ServeHTTP(w, r.WithContext(ctx))
	}
}

// visit serves somebody who may be anybody.
func (c *Console) visit(w http.ResponseWriter, r *http.Request, pages http.Handler) {
	select {
	case c.visitors <- struct{}{}:
		defer func() { <-c.visitors }()
	default:
		http.Error(w, "This node is busy. Try again, or try another node.", http.StatusServiceUnavailable)
		return
	}
	limits := http.NewResponseController(w)
	_ = limits.SetReadDeadline(time.Now().Add(visitFor))
	_ = limits.SetWriteDeadline(time.Now().Add(visitFor))
	defer func() { _ = limits.SetWriteDeadline(time.Time{}) }() // HTTP/1 keeps it for the next request
	switch st, err := c.Node.State(r.Context()); {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case st.GetCluster().GetConsole().GetDisabled():
		http.NotFound(w, r)
	default:
		pages.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), stateKey{}, st)))
	}
}

type stateKey struct{}

// stateOf a request that has passed visit.
func stateOf(r *http.Request) *statepb.State { return r.Context().Value(stateKey{}).(*statepb.State) }

// Caller says who makes a request to the API. It judges a session anew each time.
func (c *Console) Caller(r *http.Request) api.Caller {
	if r.TLS == nil || bearer(r) == "" {
		return c.Holder(r)
	}
	// Work that outlasts its request, such as a recipe's, asks again later.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), visitFor)
	defer cancel()
	s, err := c.session(ctx, forCalls, bearer(r))
	if err != nil {
		return api.Caller{Who: "somebody whose session has ended", From: from(r), Session: true}
	}
	return api.Caller{User: s.User, Trusted: s.Trusted, Who: s.Who, From: from(r), Session: true}
}

func from(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return host
}
