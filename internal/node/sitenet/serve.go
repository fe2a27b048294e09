package sitenet

import (
	"context"
	"io"
	"net/http"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
)

const (
	heartbeatPath = "/site/heartbeat"
	joinPath      = "/site/join"
	renewPath     = "/site/renew"
	// maxHeartbeat has room for the polls and votes of all tickets, several times.
	maxHeartbeat = 16 << 20
	maxJoin      = 64 << 10

	// A call that is passed on has one of these headers. The site that sends it has proved who has made it.
	userHeader = "Holdfast-Site-User"
	rootHeader = "Holdfast-Site-Root"
	// loginHeader is only for audit events.
	loginHeader = "Holdfast-Site-Login"

	followerText = "that node does not lead its cluster"
	replacedText = "it knows a newer key of this cluster: compare the events site.key at both sites"
	strangerText = "it has not joined this cluster, or knows it by an older key: run holdfast site join"
)

// A Caller is who has given a command at another site.
type Caller struct {
	// Site is empty if the connection is of no site that has joined.
	Site string
	// Root is an administrator of every site. Otherwise User has the rights of that name here.
	Root bool
	User string
	// Login is the person behind sudo, if any.
	Login string
	// AtMost is the highest role that the site's callers have here. Unset: administrator.
	AtMost v1.Role
}

// CallerOf a request that has come through this Net.
func (n *Net) CallerOf(r *http.Request) Caller {
	site, p, _ := n.siteOf(r)
	if p == nil {
		return Caller{}
	}
	return Caller{Site: site, Root: r.Header.Get(rootHeader) != "", User: r.Header.Get(userHeader),
		Login: r.Header.Get(loginHeader), AtMost: p.role}
}

// siteOf asks for each request, since a site may be removed, or replace its key, while a connection lasts.
func (n *Net) siteOf(r *http.Request) (site string, _ *peer, replaced bool) {
	keys := sitelink.PeerKeys(*r.TLS)
	n.mu.Lock()
	defer n.mu.Unlock()
	for name, p := range n.peers {
		if keys.Are(p.key, p.newest) {
			return name, p, false
		}
		replaced = replaced || keys.Are(p.key, nil)
	}
	return "", nil, replaced
}

func (n *Net) routes() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch _, p, replaced := n.siteOf(r); {
		case replaced:
			http.Error(w, replacedText, http.StatusForbidden)
		case r.URL.Path == joinPath:
			n.serveJoin(w, r)
		case p == nil:
			http.Error(w, strangerText, http.StatusForbidden)
		case r.URL.Path == heartbeatPath:
			n.serveHeartbeat(w, r, p.voter)
		case r.URL.Path == renewPath:
			n.serveRenew(w, r, p.voter)
		default:
			n.serveAPI(w, r, p)
		}
	})
}

// serveAPI ends a call that lasts, if the trust in its site changes meanwhile.
func (n *Net) serveAPI(w http.ResponseWriter, r *http.Request, from *peer) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(from.life, cancel)()
	n.API.ServeHTTP(w, r.WithContext(ctx))
}

func (n *Net) serveJoin(w http.ResponseWriter, r *http.Request) {
	j := &sitespb.Join{}
	if !read(w, r, j, maxJoin) {
		return
	}
	if err := n.Handler.Admit(r.Context(), sitelink.PeerKeys(*r.TLS)[0], j); err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
	}
}

func (n *Net) serveHeartbeat(w http.ResponseWriter, r *http.Request, voter string) {
	h := &sitespb.Heartbeat{}
	if !read(w, r, h, maxHeartbeat) {
		return
	}
	// A heartbeat names the key that counts from now on, and its body may have come long after its head.
	if _, p, _ := n.siteOf(r); p == nil {
		http.Error(w, replacedText, http.StatusForbidden)
		return
	}
	if !n.Handler.Heard(r.Context(), voter, h) {
		http.Error(w, followerText, http.StatusServiceUnavailable)
	}
}

func (n *Net) serveRenew(w http.ResponseWriter, r *http.Request, voter string) {
	renewals := &sitespb.Renewals{}
	if !read(w, r, renewals, maxHeartbeat) {
		return
	}
	acknowledged, leads := n.Handler.Acknowledge(r.Context(), voter, renewals)
	body, err := proto.Marshal(acknowledged)
	if err != nil || !leads {
		http.Error(w, followerText, http.StatusServiceUnavailable)
		return
	}
	_, _ = w.Write(body) // the node renews again soon
}

// read the body of a request, or answer why not.
func read(w http.ResponseWriter, r *http.Request, m proto.Message, limit int64) bool {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if err == nil {
		err = proto.Unmarshal(body, m)
	}
	if err != nil {
		http.Error(w, "it can't read the request: "+err.Error(), http.StatusBadRequest)
	}
	return err == nil
}
