package sitelink

import (
	"crypto/tls"
	"net"
	"testing"
)

// meet returns the keys that the server has seen, and the client's verdict on the server.
func meet(t *testing.T, client, server *tls.Config) (Keys, error) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	verdict := make(chan error)
	go func() {
		c, err := tls.Dial("tcp", l.Addr().String(), client)
		if verdict <- err; err == nil {
			c.Close()
		}
	}()
	c := tls.Server(must(l.Accept()), server)
	defer c.Close()
	if err := c.Handshake(); err != nil {
		t.Log(err)
		return nil, <-verdict
	}
	return PeerKeys(c.ConnectionState()), <-verdict
}

func serving(i *Identity) *tls.Config {
	return ServerTLS(protocol, func(string) *Identity { return i })
}

func TestChainsOfKeys(t *testing.T) {
	owner := must(NewIdentity(seedOf("a"), seedOf("2"), seedOf("3")))
	thief := must(NewIdentity(seedOf("a"), seedOf("x")))
	spliced := *thief // the owner's chain is public
	spliced.chain.Certificate = append([][]byte{thief.chain.Certificate[0]}, owner.chain.Certificate...)
	b := must(NewIdentity(seedOf("b")))
	for name, a := range map[string]*Identity{
		"owner": owner, "first key": must(NewIdentity(seedOf("a"))), "own successor": thief, "spliced": &spliced,
	} {
		keys, _ := meet(t, a.ClientTLS(protocol, keyOf("b"), nil), serving(b))
		if keys.Are(keyOf("a"), keyOf("2")) != (a == owner) {
			t.Errorf("%s as a caller proves %x", name, keys)
		}
		if _, err := meet(t, b.ClientTLS(protocol, keyOf("a"), keyOf("2")), serving(a)); (err == nil) != (a == owner) {
			t.Errorf("%s as a server: %v", name, err)
		}
	}
}

// An older release takes the first certificate for the site's key.
func TestOlderReleaseGetsTheFirstKey(t *testing.T) {
	a := must(NewIdentity(seedOf("a"), seedOf("2")))
	older := baseTLS(protocol)
	older.Certificates = []tls.Certificate{must(NewIdentity(seedOf("b"))).first}
	older.InsecureSkipVerify, older.ClientAuth = true, tls.RequireAnyClientCert
	older.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) != 1 {
			return errOtherKey
		}
		return nil
	}
	if keys, err := meet(t, older, serving(a)); err != nil || !keys.Are(keyOf("b"), nil) {
		t.Errorf("as a caller: %x, %v", keys, err)
	}
	if keys, err := meet(t, a.ClientTLS(protocol, keyOf("b"), nil), older); err != nil || !keys.Are(keyOf("a"), nil) {
		t.Errorf("as a server: %x, %v", keys, err)
	}
}
