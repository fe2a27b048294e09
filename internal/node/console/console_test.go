package console

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
)

const (
	password = "a long enough password"
	nobody   = "unauthenticated"
)

func (r *rig) setPassword(user, password string) error {
	_, err := v1.NewSignInServiceClient(r.signedIn(root), r.n1.url).SetPassword(r.t.Context(),
		connect.NewRequest(&v1.SetPasswordRequest{Name: user, Password: password}))
	return err
}

func (r *rig) alicesCertificate() tls.Certificate {
	dir := filepath.Join(r.dir, "alice")
	c, err := tls.LoadX509KeyPair(dir+"/client.pem", dir+"/client.key")
	must(r.t, err)
	return c
}

// C1, for every procedure that there is.
func TestStrangersGetNothing(t *testing.T) {
	r := newRig(t, 3, "web")
	stranger, tampering, withCookie := r.visitor(), r.signedIn(alice), r.signedIn(root)
	token := tampering.header.Get("Authorization")
	roots := withCookie.header.Get("Authorization")
	tampering.header.Set("Authorization", roots[:strings.LastIndex(roots, ".")]+token[strings.LastIndex(token, "."):])
	u, _ := url.Parse(r.n1.url)
	withCookie.header.Set("Authorization", "Bearer "+withCookie.Jar.Cookies(u)[0].Value)
	count := 0
	protoregistry.GlobalFiles.RangeFilesByPackage("holdfast.v1", func(f protoreflect.FileDescriptor) bool {
		each(f.Services(), func(s protoreflect.ServiceDescriptor) {
			each(s.Methods(), func(m protoreflect.MethodDescriptor) {
				count++
				for _, v := range []*visitor{stranger, tampering, withCookie} {
					answer, body := v.send("POST", fmt.Sprintf("%s/%s/%s", r.n1.url, s.FullName(), m.Name()), "{}")
					if answer.StatusCode != http.StatusUnauthorized {
						t.Errorf("%s: %s %s", m.FullName(), answer.Status, body)
					}
				}
			})
		})
		return true
	})
	if count < 100 {
		t.Errorf("only %d procedures", count)
	}
	for _, path := range []string{"/", "/console/ways", "/assets/..%2findex.html", "/assets/", "/metrics"} {
		answer, body := stranger.send("GET", r.n1.url+path, "")
		equal(t, answer.StatusCode == http.StatusOK, path == "/" || path == "/console/ways")
		if all := fmt.Sprint(answer.Header, body); strings.Contains(all, "192.0.2") || strings.Contains(all, "shop") {
			t.Errorf("%s tells of the cluster: %s", path, all)
		}
	}
	answer, _ := withCookie.send("GET", r.n1.url+"/", "")
	if policy := answer.Header.Get("Content-Security-Policy"); !strings.Contains(policy, " https://192.0.2.3:7946") {
		t.Errorf("a session's page can't call other nodes: %s", policy)
	}
}

func TestClientsWithCertificatesWorkAsBefore(t *testing.T) {
	r := newRig(t, 3)
	cfg, err := identity.LoadClient(filepath.Join(r.dir, "alice"))
	must(t, err)
	cli := r.visitor()
	cli.Transport = &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}
	cli.header.Set("Authorization", "Bearer of a proxy")
	equal(t, cli.who(r.n1), "user alice")

	other := newRig(t, 2).alicesCertificate()
	foreigner := r.visitor()
	foreigner.Transport.(*http.Transport).TLSClientConfig.GetClientCertificate =
		func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &other, nil }
	if _, err := foreigner.Get(r.n1.url); err == nil {
		t.Error("a certificate of another cluster gets an answer")
	}

	open := r.signedIn(root)
	r.configure(&v1.Console{Disabled: true})
	equal(t, cli.who(r.n1), "user alice")
	equal(t, open.who(r.n1), nobody)
	if _, err := r.visitor().Get(r.n1.url); err == nil {
		t.Error("without a console, a connection needs no certificate")
	}
}

func TestCertificateIsTheSameAfterARestart(t *testing.T) {
	r := newRig(t, 2)
	first, _ := r.visitor().send("GET", r.n1.url, "")
	second, _ := r.visitor().send("GET", r.serve("n1").url, "")
	equal(t, first.TLS.PeerCertificates[0].Equal(second.TLS.PeerCertificates[0]), true)
}

// C2, C3.
func TestSessionsEnd(t *testing.T) {
	for name, end := range map[string]func(*rig, *visitor){
		"time":     func(r *rig, _ *visitor) { r.ahead.Store(int64(time.Hour)); r.change(func(*statepb.State) {}) },
		"sign-out": func(r *rig, v *visitor) { v.send("POST", r.n1.url+signOutPath, "") },
		"password": func(r *rig, _ *visitor) { must(r.t, r.setPassword("alice", password)) },
		"another user of that name": func(r *rig, _ *visitor) {
			users := v1.NewUserServiceClient(r.signedIn(root), r.n1.url)
			_, err := users.Delete(r.t.Context(), connect.NewRequest(&v1.DeleteUserRequest{Name: "alice"}))
			must(r.t, err)
			_, err = users.Set(r.t.Context(), connect.NewRequest(&v1.SetUserRequest{
				User: &v1.User{Name: "alice", Role: v1.Role_ROLE_GUEST}}))
			must(r.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 2)
			r.configure(&v1.Console{SessionLength: durationpb.New(time.Hour)})
			n2, v := r.serve("n2"), r.signedIn(alice)
			equal(t, v.who(n2), "user alice")
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			stream, err := v1.NewStatusServiceClient(v, n2.url).Watch(ctx, connect.NewRequest(&v1.WatchStatusRequest{}))
			must(t, err)
			equal(t, stream.Receive(), true)
			end(r, v)
			equal(t, v.who(r.n1), nobody)
			equal(t, v.who(n2), nobody)
			for stream.Receive() {
			}
			equal(t, connect.CodeOf(stream.Err()), connect.CodePermissionDenied)
		})
	}
}

// C5.
func TestTickets(t *testing.T) {
	r := newRig(t, 2)
	v, ticket, late := r.visitor(), r.ticket(root), r.ticket(root)
	equal(t, v.signIn(r.serve("n2"), ticket), badTicket)
	equal(t, v.signIn(r.n1, ticket), "")
	equal(t, v.who(r.n1), "root")
	equal(t, v.signIn(r.n1, ticket), badTicket)
	_, err := v1.NewSignInServiceClient(v, r.n1.url).Ticket(t.Context(), connect.NewRequest(&v1.TicketRequest{}))
	equal(t, connect.CodeOf(err), connect.CodePermissionDenied)
	r.ahead.Store(int64(ticketFor))
	equal(t, v.signIn(r.n1, late), badTicket)
}

// C4.
func TestOtherSites(t *testing.T) {
	r := newRig(t, 2)
	n2, holder, session := r.serve("n2"), r.visitor(r.alicesCertificate()), r.signedIn(alice)
	equal(t, holder.who(r.n1), "user alice")
	for _, h := range []http.Header{{"Origin": {"https://example.org"}}, {"Sec-Fetch-Site": {"same-site"}}} {
		holder.header = h
		equal(t, holder.who(r.n1), "permission_denied")
		answer, _ := holder.send("POST", r.n1.url+"/console/sign-in", `{"certificate": true}`)
		equal(t, answer.StatusCode, http.StatusForbidden)
	}
	session.header.Set("Origin", r.n1.url)
	equal(t, session.who(n2), "user alice")
	session.header.Set("Origin", "https://example.org")
	equal(t, session.who(n2), "permission_denied")
	equal(t, r.visitor().signIn(r.n1, credentials{Certificate: true}), badCertificate)
}

// C6.
func TestPasswords(t *testing.T) {
	r := newRig(t, 2)
	now := time.Now()
	r.n1.Console.Now = func() time.Time { return now.Add(time.Duration(r.ahead.Load())) }
	v := r.visitor()
	equal(t, v.signIn(r.n1, credentials{User: "alice"}), badPassword)
	equal(t, connect.CodeOf(r.setPassword("alice", "too short")), connect.CodeInvalidArgument)
	equal(t, connect.CodeOf(r.setPassword("bob", password)), connect.CodeNotFound)
	must(t, r.setPassword("alice", password))
	right := credentials{User: "alice", Password: password}
	equal(t, v.signIn(r.n1, right), "")
	equal(t, v.who(r.n1), "user alice")
	for range wrongAMinute - 1 {
		equal(t, v.signIn(r.n1, credentials{User: password, Password: password}), badPassword)
	}
	equal(t, v.signIn(r.n1, right), tooMany)
	r.ahead.Store(int64(time.Minute))
	equal(t, v.signIn(r.n1, right), "")
	if st, _ := r.State(t.Context()); bytes.Contains(state.Marshal(st), []byte(password)) {
		t.Error("the state has the password")
	}
	must(t, r.setPassword("alice", ""))
	equal(t, v.signIn(r.n1, right), badPassword)
	r.change(func(s *statepb.State) { s.Protocol = 1 })
	equal(t, connect.CodeOf(r.setPassword("alice", password)), connect.CodeFailedPrecondition)
}

func TestRolesAndReasons(t *testing.T) {
	r := newRig(t, 2, "web")
	r.configure(&v1.Console{RequireReason: true})
	r.change(func(s *statepb.State) { s.Protocol = 4 })
	v := r.signedIn(alice)
	nodes := v1.NewNodeServiceClient(v, r.n1.url)
	_, err := nodes.Evacuate(t.Context(), connect.NewRequest(&v1.EvacuateNodeRequest{Node: "n1"}))
	equal(t, connect.CodeOf(err), connect.CodeInvalidArgument)
	v.header.Set("Holdfast-Reason", "neues%20Ger%C3%A4t%0A")
	_, err = nodes.Stop(t.Context(), connect.NewRequest(&v1.StopNodeRequest{Node: "n1"}))
	equal(t, connect.CodeOf(err), connect.CodePermissionDenied)
	_, err = nodes.Evacuate(t.Context(), connect.NewRequest(&v1.EvacuateNodeRequest{Node: "n1"}))
	must(t, err)
	st, _ := r.State(t.Context())
	const want = "from 127.0.0.1: user alice began to evacuate the node n1 (reason neues Gerät)"
	if !slices.ContainsFunc(st.Events, func(e *v1.Event) bool { return e.Message == want }) {
		t.Errorf("no event has the reason: %v", st.Events)
	}
}

func TestOpenID(t *testing.T) {
	for _, c := range []struct {
		claim string
		value any
		want  string
	}{
		{"name", "Alice", "ticket="},
		{"aud", "another client", "problem=provider"},
		{"iss", "https://example.org", "problem=provider"},
		{"exp", 1, "problem=provider"},
		{"nonce", "another", "problem=provider"},
		{"email_verified", false, "problem=provider"},
		{"email", "alice", "problem=user"},
	} {
		t.Run(c.claim, func(t *testing.T) {
			r := newRig(t, 2)
			v, other := r.visitor(), r.visitor()
			v.roots.AddCert(r.provider(func(claims map[string]any) { claims[c.claim] = c.value }))
			v.CheckRedirect = func(q *http.Request, _ []*http.Request) error {
				if q.URL.Path == callbackPath { // another browser can't finish what this one has begun
					answer, _ := other.send("GET", q.URL.String(), "")
					equal(t, answer.Request.URL.Fragment, "problem=provider")
				}
				return nil
			}
			answer, _ := v.send("GET", r.n1.url+"/console/openid", "")
			rest, ok := strings.CutPrefix(answer.Request.URL.Fragment, c.want)
			if equal(t, ok, true); rest != "" {
				equal(t, v.signIn(r.n1, credentials{Ticket: rest}), "")
				equal(t, v.who(r.n1), "user alice")
			}
		})
	}
}

func TestWatchersGetOnlyWhatChanges(t *testing.T) {
	r := newRig(t, 2, "a", "b", "c")
	client := v1.NewStatusServiceClient(r.signedIn(alice), r.n1.url)
	watch := func() func() string {
		stream, err := client.Watch(t.Context(), connect.NewRequest(&v1.WatchStatusRequest{}))
		must(t, err)
		return func() (got string) {
			for got == "" && stream.Receive() {
				for _, g := range stream.Msg().GetStatus().GetGroups() {
					got += g.Name + "@" + g.Node + " "
				}
				got += strings.Join(stream.Msg().RemovedGroups, " ")
			}
			return got
		}
	}
	first := watch()
	equal(t, first(), "a@n2 b@n1 c@n1 ")
	r.change(func(s *statepb.State) {
		apifake.Runs(s, "b", "n2")
		delete(s.Groups, "c")
		delete(s.GroupStatus, "c")
	})
	equal(t, first(), "b@n2 c")
	equal(t, watch()(), "a@n2 b@n2 ")
}

func FuzzUnseal(f *testing.F) {
	c := New(Options{Key: func() ([]byte, error) { return []byte("key"), nil }})
	good, _ := c.seal(forCalls, session{User: "alice"})
	f.Add(good)
	f.Add(tokenPrefix + ".")
	f.Fuzz(func(t *testing.T, token string) {
		var s session
		err := c.unseal(forCalls, token, &s)
		equal(t, err == nil, token == good || tokenPrefix+token == good)
	})
}

func TestTicketEndsWithTheKey(t *testing.T) {
	r := newRig(t, 2)
	before := r.ticket(root)
	next, err := identity.NewKey(2)
	must(t, err)
	must(t, r.n1.id.KeepKey(next))
	must(t, r.n1.id.UseKey())
	equal(t, r.visitor().signIn(r.n1, before), badTicket)
	equal(t, r.visitor().signIn(r.n1, r.ticket(root)), "")
}
