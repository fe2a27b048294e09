//go:build linux

package vold

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/sitelink"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// TestCommandsBetweenSites: the manager learns both keys, and the caller its answer or the kind of its error.
func TestCommandsBetweenSites(t *testing.T) {
	keys, names := map[string]ed25519.PrivateKey{}, map[string]string{}
	public := func(name string) ed25519.PublicKey { return keys[name].Public().(ed25519.PublicKey) }
	for _, name := range []string{"a", "b", "c"} {
		keys[name] = ed25519.NewKeyFromSeed(bytes.Repeat([]byte(name), ed25519.SeedSize))
		names[string(public(name))] = name
	}
	loop := live.New()
	defer loop.Close()
	s := (&vold{Options: Options{Log: slog.New(slog.DiscardHandler)}, loop: loop, life: t.Context()}).newSites()
	var refusal error
	s.do = func(_ context.Context, site ed25519.PublicKey, by sitelink.Keys, _ proto.Message) (proto.Message, error) {
		name := names[string(by[0])] + " calls " + names[string(site)]
		return &sitepb.GreetResponse{Site: &sitepb.Card{Name: name}}, refusal
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	const free = "127.0.0.1:0"
	faults := s.Listen([]manager.LocalSite{
		{Key: keys["b"], Address: free}, {Key: keys["c"], Address: free},
		{Key: keys["c"], Address: silent.Addr().String()},
	})
	if faults[0] != nil || faults[1] != nil || faults[2] == nil {
		t.Fatal(faults)
	}
	at := s.listeners[free].Addr().String()
	call := func(to string, q proto.Message, addresses ...string) (string, manager.Kind) {
		other := manager.OtherSite{Key: public(to), Addresses: addresses}
		answer, err := s.Site(manager.LocalSite{Key: keys["a"]}, other).Call(t.Context(), q)
		if e, ok := errors.AsType[*manager.Error](err); ok {
			return e.Message, e.Kind
		}
		return fmt.Sprint(answer.(*sitepb.GreetResponse).GetSite().GetName(), " ", err), 0
	}
	greet := &sitepb.GreetRequest{}
	for _, to := range []string{"b", "c"} {
		if got, _ := call(to, greet, silent.Addr().String(), at); got != "a calls "+to+" <nil>" {
			t.Error(got)
		}
	}
	for want := range siteCodes {
		refusal = want.Errorf("no\x1b,\nthanks")
		if got, kind := call("b", greet, at); got != "no?,\nthanks" || kind != want {
			t.Errorf("kind %v arrives as %v: %q", want, kind, got)
		}
	}
	refusal = nil
	large := &sitepb.GreetRequest{Site: &sitepb.Card{Name: strings.Repeat("x", maxSiteRequest)}}
	if got, _ := call("b", large, at); strings.HasPrefix(got, "a calls") {
		t.Error("the manager got a request beyond the limit")
	}
	s.Listen([]manager.LocalSite{{Key: keys["c"], Address: free}})
	if got, kind := call("b", greet, at); got != at+": it does not serve that site now" || kind != manager.Unavailable {
		t.Error(got, kind)
	}
	if s.Listen(nil); len(s.listeners) != 0 {
		t.Error("it listens without a site")
	}
}

// TestSitePassesLockDaemonsOn: the dlmd of an older release calls at the port of the sites, and asks for no site.
func TestSitePassesLockDaemonsOn(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	runDir, err := os.MkdirTemp("", "vold") // the path of a socket must be short
	check(err)
	defer os.RemoveAll(runDir)
	locks := gfs2.DirOf(runDir)
	check(os.Mkdir(string(locks), 0o700))
	dlmd, err := net.ListenUnix("unixpacket", locks.Arrivals())
	check(err)
	defer dlmd.Close()
	s := (&vold{Options: Options{Log: slog.New(slog.DiscardHandler), RunDir: runDir}, life: t.Context()}).newSites()
	const free = "127.0.0.1:0"
	check(s.serve(free))
	go func() { _, _ = tls.Dial("tcp", s.listeners[free].Addr().String(), nil) }()
	check(dlmd.SetDeadline(time.Now().Add(20 * time.Second)))
	from, err := dlmd.AcceptUnix()
	check(err)
	defer from.Close()
	conn, err := gfs2.Admit(from)
	check(err)
	conn.Close()
}
