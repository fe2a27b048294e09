package sitenet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

// node records what its Net tells it.
type node struct {
	*Net
	sites *statepb.Sites
	leads bool
	told  chan string
}

func (n *node) Heard(_ context.Context, voter string, _ *sitespb.Heartbeat) bool {
	if n.leads {
		n.told <- "heard " + voter
	}
	return n.leads
}

func (n *node) Acknowledge(_ context.Context, _ string, r *sitespb.Renewals) (*sitespb.Renewals, bool) {
	return &sitespb.Renewals{Renewals: r.GetRenewals()[:1]}, n.leads
}

func (n *node) Unreached(_, why string) { n.told <- why }

func (n *node) Admit(_ context.Context, _ []byte, j *sitespb.Join) error {
	return errors.New("no room for " + j.GetName())
}

func newNode(t *testing.T, seed byte, leads bool) *node {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free.Close()
	n := &node{sites: &statepb.Sites{Seed: bytes.Repeat([]byte{seed}, 32)}, leads: leads, told: make(chan string, 8)}
	n.Net = &Net{Handler: n, Address: free.Addr().String()}
	n.API = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := n.CallerOf(r)
		fmt.Fprintf(w, "{Site:%s Root:%v User:%s Login:%s}", c.Site, c.Root, c.User, c.Login)
	})
	t.Cleanup(n.Close)
	return n
}

func (n *node) knows(t *testing.T, site string, nodes ...*node) {
	peer := &statepb.Site{Key: state.SiteKey(nodes[0].sites.GetSeed()), Voter: site}
	for _, other := range nodes {
		peer.Addresses = append(peer.Addresses, other.Address)
	}
	n.sites.Peers = map[string]*statepb.Site{site: peer}
	if err := n.Follow(n.sites); err != nil {
		t.Fatal(err)
	}
}

func TestHeartbeatFindsTheLeader(t *testing.T) {
	east, follower, leader := newNode(t, 1, true), newNode(t, 2, false), newNode(t, 2, true)
	east.knows(t, "west", follower, leader)
	follower.knows(t, "east", east)
	leader.knows(t, "east", east)
	east.Send("west", &sitespb.Heartbeat{})
	if got := <-leader.told; got != "heard east" {
		t.Error(got)
	}
	renewals := &sitespb.Renewals{Renewals: []*statepb.TicketRenewal{{Group: "db"}, {Group: "web"}}}
	answer, err := east.Renew(t.Context(), "west", renewals)
	if got := answer.GetRenewals(); err != nil || len(got) != 1 || got[0].GetGroup() != "db" {
		t.Errorf("the leader has acknowledged %v: %v", got, err)
	}
}

func TestStrangersAreRefused(t *testing.T) {
	east, west, stranger := newNode(t, 1, true), newNode(t, 2, true), newNode(t, 3, true)
	west.knows(t, "east", east)
	stranger.knows(t, "west", west)
	stranger.Send("west", &sitespb.Heartbeat{})
	if got := <-stranger.told; !strings.Contains(got, strangerText) {
		t.Error(got)
	}
	if got := passOn(stranger, "west", Caller{Root: true}); !strings.Contains(got, strangerText) {
		t.Error(got)
	}
	token := &sitespb.Token{Key: state.SiteKey(east.sites.GetSeed()), Addresses: []string{west.Address}}
	err := Join(t.Context(), stranger.sites, token, &sitespb.Join{Name: "north"})
	if err == nil || !strings.Contains(err.Error(), "another key") {
		t.Errorf("with another cluster at the token's address: %v", err)
	}
	token.Key = state.SiteKey(west.sites.GetSeed())
	err = Join(t.Context(), stranger.sites, token, &sitespb.Join{Name: "north"})
	if err == nil || !strings.Contains(err.Error(), "no room for north") {
		t.Errorf("the refusal does not arrive: %v", err)
	}
}

func TestReplacedKeyIsRefused(t *testing.T) {
	east, thief, west := newNode(t, 1, true), newNode(t, 1, true), newNode(t, 2, true)
	east.sites.LaterSeeds = [][]byte{bytes.Repeat([]byte{3}, 32)}
	east.knows(t, "west", west)
	thief.knows(t, "west", west)
	west.knows(t, "east", east)
	thief.Send("west", &sitespb.Heartbeat{}) // its connection stays open
	<-west.told
	west.sites.Peers["east"].News = &statepb.SiteNews{NewestKey: state.SiteKey(east.sites.LaterSeeds[0])}
	if err := west.Follow(west.sites); err != nil {
		t.Fatal(err)
	}
	thief.Send("west", &sitespb.Heartbeat{})
	token := &sitespb.Token{Key: state.SiteKey(west.sites.GetSeed()), Addresses: []string{west.Address}}
	joined := Join(t.Context(), thief.sites, token, &sitespb.Join{Name: "east"})
	for _, got := range []string{<-thief.told, passOn(thief, "west", Caller{Root: true}), fmt.Sprint(joined)} {
		if !strings.Contains(got, replacedText) {
			t.Error(got)
		}
	}
	if got := passOn(east, "west", Caller{Root: true}); !strings.Contains(got, "Root:true") {
		t.Error(got)
	}
}

// passOn makes a call whose own headers claim root.
func passOn(from *node, site string, c Caller) string {
	r, w := httptest.NewRequest(http.MethodPost, "/call", nil), httptest.NewRecorder()
	r.Header.Set(rootHeader, "yes")
	from.PassOn(site, c, func(w http.ResponseWriter, _ *http.Request, err error) { fmt.Fprint(w, err) }).ServeHTTP(w, r)
	return w.Body.String()
}

func TestCallsKeepTheirCaller(t *testing.T) {
	east, west := newNode(t, 1, true), newNode(t, 2, false)
	east.knows(t, "west", west)
	west.knows(t, "east", east)
	if got := passOn(east, "west", Caller{User: "alice"}); got != "{Site:east Root:false User:alice Login:}" {
		t.Error(got)
	}
	if got := passOn(east, "west", Caller{Root: true, Login: "bob"}); got != "{Site:east Root:true User: Login:bob}" {
		t.Error(got)
	}
}

func someToken() *sitespb.Token {
	return &sitespb.Token{
		Name: "east", Key: bytes.Repeat([]byte{1}, 32), Addresses: []string{"192.0.2.1"}, Secret: []byte("secret"),
		ReplicaTokens: map[string]string{"data": "x"},
	}
}

const goldenToken = "holdfast-site-1.CgRlYXN0EiABAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBARoJMTkyLjAuMi4x" +
	"IgZzZWNyZXQqCQoEZGF0YRIBePWd2ic"

func TestTokens(t *testing.T) {
	if text, err := FormatToken(someToken()); text != goldenToken || err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	mailed := "\ufeff" + goldenToken[:40] + "\r\n  " + goldenToken[40:] + "\r\n"
	if got, err := ParseToken(mailed); err != nil || !proto.Equal(got, someToken()) {
		t.Errorf("%v: %v", got, err)
	}
	for length := range len(goldenToken) {
		if _, err := ParseToken(goldenToken[:length]); err == nil {
			t.Errorf("%d characters pass", length)
		}
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(goldenToken)
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken(text); err == nil && len(token.GetAddresses()) == 0 {
			t.Error("a token without an address passes")
		}
	})
}

func TestAddresses(t *testing.T) {
	for address, want := range map[string]string{
		"192.0.2.1": "192.0.2.1:7951", "n1.example.org:9": "n1.example.org:9", "2001:db8::1": "[2001:db8::1]:7951",
		"[2001:db8::1]": "[2001:db8::1]:7951", "[2001:db8::1]:9": "[2001:db8::1]:9",
		"": "", "a b": "", "n1:0": "", "n1:70000": "", "https://n1": "", "n1/x": "",
	} {
		if err := CheckAddresses([]string{address}); (err == nil) != (want != "") {
			t.Errorf("%q: %v", address, err)
		} else if want != "" && Endpoint(address) != want {
			t.Errorf("%q: %s", address, Endpoint(address))
		}
	}
}
