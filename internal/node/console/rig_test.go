package console

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"golang.org/x/oauth2"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A rig is a cluster in memory with the user alice, an operator. Its nodes have the real port and certificates.
type rig struct {
	t *testing.T
	*apifake.Node
	dir string
	// ahead is how far the consoles' clocks are ahead.
	ahead atomic.Int64
	n1    *port
}

// A port of one node.
type port struct {
	*apifake.Node
	*Console
	id        *identity.Identity
	transport *peer.Transport
	url       string
}

func newRig(t *testing.T, nodes int, groups ...string) *rig {
	cfg := &v1.Configuration{Cluster: &v1.Cluster{Name: "shop"}, Types: catalog.Types()}
	var names []string
	for i := 1; i <= nodes; i++ {
		names = append(names, fmt.Sprintf("n%d", i))
		cfg.Nodes = append(cfg.Nodes, &v1.Node{Name: names[i-1],
			Links: []*v1.Link{{Name: "net1", Address: fmt.Sprintf("192.0.2.%d", i)}}})
	}
	plan, err := identity.Init(identity.Spec{Configuration: &v1.Configuration{Cluster: cfg.Cluster,
		Nodes: cfg.Nodes[:2]}})
	must(t, err)
	for i, g := range groups {
		cfg.Groups = append(cfg.Groups, &v1.Group{Name: g, SystemList: names, Resources: []*v1.Resource{
			{Name: fmt.Sprintf("r%d", i), Type: "FileOnOff", Attributes: map[string]string{"PathName": "/run/" + g}}}})
	}
	r := &rig{t: t, dir: filepath.Join(t.TempDir(), "nodes")}
	must(t, plan.WriteNodeDirs(r.dir))
	must(t, plan.Authority.WriteClient("alice", filepath.Join(r.dir, "alice")))
	r.Node, err = apifake.New("n1", cfg)
	must(t, err)
	r.change(func(s *statepb.State) {
		s.Protocol = state.ConsoleProtocol
		s.Users = map[string]*v1.User{"alice": {Name: "alice", Role: v1.Role_ROLE_OPERATOR}}
		for i, g := range groups {
			apifake.Runs(s, g, names[max(0, len(groups)-2-i)%nodes])
		}
	})
	r.n1 = r.serve("n1")
	return r
}

func (r *rig) change(f func(*statepb.State)) { r.Change(func(s *statepb.State, _ *api.Local) { f(s) }) }

func (r *rig) configure(c *v1.Console) { r.change(func(s *statepb.State) { s.Cluster.Console = c }) }

func (r *rig) serve(node string) *port {
	id, err := identity.Load(filepath.Join(r.dir, node))
	must(r.t, err)
	p := &port{Node: r.Node, id: id}
	p.Console = New(Options{Node: r.Node, Log: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) },
		Key: func() ([]byte, error) { return id.SharedKey("test") },
		Holder: func(q *http.Request) api.Caller {
			who, err := id.Verify(*q.TLS)
			if err != nil {
				return api.Caller{}
			}
			return api.Caller{User: who.Name, Who: "user " + who.Name}
		}})
	p.listen(r.t, "127.0.0.1:0")
	return p
}

func (p *port) listen(t *testing.T, address string) {
	p.transport = peer.New(peer.Options{Identity: p.id, API: p.Handler(api.NewHandler(p, p.Caller)),
		Browsers: func() bool {
			st, _ := p.State(context.Background())
			return !st.GetCluster().GetConsole().GetDisabled()
		}})
	t.Cleanup(p.transport.Close)
	must(t, p.transport.Listen([]string{address}))
	p.url = "https://" + p.transport.Addresses()[0]
}

// A visitor judges servers as a browser does that has the cluster's authority.
type visitor struct {
	t *testing.T
	*http.Client
	roots  *x509.CertPool
	header http.Header
}

func (r *rig) visitor(certificates ...tls.Certificate) *visitor {
	jar, _ := cookiejar.New(nil)
	v := &visitor{t: r.t, roots: x509.NewCertPool(), header: http.Header{}}
	v.roots.AddCert(r.n1.id.AuthorityCertificate())
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: v.roots, Certificates: certificates},
		ForceAttemptHTTP2: true}
	r.t.Cleanup(transport.CloseIdleConnections)
	v.Client = &http.Client{Transport: transport, Jar: jar}
	return v
}

func (v *visitor) Do(q *http.Request) (*http.Response, error) {
	maps.Copy(q.Header, v.header)
	return v.Client.Do(q)
}

func (v *visitor) send(method, address, body string) (*http.Response, string) {
	v.t.Helper()
	q, err := http.NewRequestWithContext(v.t.Context(), method, address, strings.NewReader(body))
	must(v.t, err)
	q.Header.Set("Content-Type", "application/json")
	answer, err := v.Do(q)
	must(v.t, err)
	defer answer.Body.Close()
	raw, err := io.ReadAll(answer.Body)
	must(v.t, err)
	return answer, string(raw)
}

// signIn returns the problem; without one the visitor has a session.
func (v *visitor) signIn(p *port, c credentials) string {
	v.t.Helper()
	raw, _ := json.Marshal(c)
	_, body := v.send("POST", p.url+"/console/sign-in", string(raw))
	var answer struct{ Token, Problem string }
	must(v.t, json.Unmarshal([]byte(body), &answer))
	if answer.Token != "" {
		v.header.Set("Authorization", "Bearer "+answer.Token)
	}
	return answer.Problem
}

// who the visitor is to a node, or the code of the refusal.
func (v *visitor) who(p *port) string {
	m, err := v1.NewUserServiceClient(v, p.url).Whoami(v.t.Context(), connect.NewRequest(&v1.WhoamiRequest{}))
	if err != nil {
		return connect.CodeOf(err).String()
	}
	return m.Msg.Who
}

var (
	root  = api.Caller{Trusted: true, Who: "root"}
	alice = api.Caller{User: "alice", Who: "user alice"}
)

func (r *rig) ticket(c api.Caller) credentials {
	secret, _, err := r.n1.Ticket(r.t.Context(), c)
	must(r.t, err)
	return credentials{Ticket: secret}
}

func (r *rig) signedIn(c api.Caller) *visitor {
	r.t.Helper()
	v := r.visitor()
	equal(r.t, v.signIn(r.n1, r.ticket(c)), "")
	return v
}

func equal[T comparable](t *testing.T, have, want T) {
	t.Helper()
	if have != want {
		t.Errorf("have %#v, want %#v", have, want)
	}
}

// provider signs in everybody at once, with the claims that edit leaves. It checks the client's secret and PKCE.
func (r *rig) provider(edit func(claims map[string]any)) *x509.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(r.t, err)
	known := &oidctest.Server{Algorithms: []string{oidc.ES256},
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.ES256}}}
	var asked sync.Map
	mux := http.NewServeMux()
	srv := httptest.NewTLSServer(mux)
	r.t.Cleanup(srv.Close)
	known.SetIssuer(srv.URL)
	mux.Handle("/", known)
	mux.HandleFunc("/auth", func(w http.ResponseWriter, q *http.Request) {
		code, query := rand.Text(), q.URL.Query()
		asked.Store(code, query)
		http.Redirect(w, q, query.Get("redirect_uri")+"?code="+code+"&state="+query.Get("state"), http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, q *http.Request) {
		stored, _ := asked.LoadAndDelete(q.FormValue("code"))
		query, _ := stored.(url.Values)
		_, secret, _ := q.BasicAuth()
		if secret != "tiger" ||
			oauth2.S256ChallengeFromVerifier(q.FormValue("code_verifier")) != query.Get("code_challenge") {
			http.Error(w, "invalid_grant", http.StatusBadRequest)
			return
		}
		claims := map[string]any{"iss": srv.URL, "aud": "holdfast", "sub": "4711", "nonce": query.Get("nonce"),
			"exp": time.Now().Add(time.Hour).Unix(), "email": "alice@example.org", "email_verified": true}
		edit(claims)
		raw, _ := json.Marshal(claims)
		reply(w, http.StatusOK, map[string]any{"access_token": "x", "token_type": "Bearer",
			"id_token": oidctest.SignIDToken(key, "k", oidc.ES256, string(raw))})
	})
	dir := r.t.TempDir()
	o := &v1.OpenId{Issuer: srv.URL, ClientId: "holdfast", UserClaim: "email", CaFile: dir + "/ca.pem",
		ClientSecretFile: dir + "/secret", Users: map[string]string{"alice@example.org": "alice"}}
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
	must(r.t, os.WriteFile(o.CaFile, authority, 0o600))
	must(r.t, os.WriteFile(o.ClientSecretFile, []byte("\ufefftiger\r\n"), 0o600))
	r.configure(&v1.Console{Openid: o})
	return srv.Certificate()
}
