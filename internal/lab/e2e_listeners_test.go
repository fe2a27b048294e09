package lab

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/ports"
	"github.com/holdfast-ha/holdfast/internal/base/wire"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
)

// A door is one protocol on a port of n1. internal/dev/archtest lists all listeners, and where the others are tested.
type door struct {
	name     string
	port     int
	protocol string
	// before is what a client says before TLS; nil: nothing.
	before func(net.Conn) error
	// ask returns nil if the client is served.
	ask func(*tls.Conn) error
}

func doors(clusterUUID string) []door {
	toFS := func(c net.Conn) error {
		_, err := io.WriteString(c, mountdir.Preamble+mountdir.Name("data/files"))
		return err
	}
	hello := &peerpb.Hello{ProtocolMin: 1, ProtocolMax: peer.ProtocolMax, ClusterUuid: clusterUUID, Node: "n3"}
	return []door{
		{name: "the API", port: ports.Link, ask: posts("ClusterService/Status", "{}")},
		{name: "the log", port: ports.Link, protocol: peer.Protocol, ask: greets(hello)},
		{name: "migrations", port: ports.Link, protocol: peer.StreamProtocol, ask: isAwaited},
		{name: "disks", port: ports.Disks, before: func(c net.Conn) error { return nbd.StartTLS(c) }, ask: isAwaited},
		{name: "volumes", port: ports.Volumes, ask: posts("DiskGroupService/Show", `{"name":"data"}`)},
		{name: "a file system", port: ports.Volumes, before: toFS, ask: isAwaited},
	}
}

func posts(procedure, body string) func(*tls.Conn) error {
	return func(c *tls.Conn) error {
		fmt.Fprintf(c, "POST /holdfast.v1.%s HTTP/1.1\r\nHost: n1\r\nContent-Type: application/json\r\n"+
			"Content-Length: %d\r\n\r\n%s", procedure, len(body), body)
		r, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err == nil && r.StatusCode != http.StatusOK {
			err = errors.New(r.Status)
		}
		return err
	}
}

func greets(hello *peerpb.Hello) func(*tls.Conn) error {
	return func(c *tls.Conn) error {
		answer := &peerpb.Message{}
		err := errors.Join(wire.WriteFrame(c, &peerpb.Message{Body: &peerpb.Message_Hello{Hello: hello}}),
			wire.ReadFrame(bufio.NewReader(c), answer, 1<<16))
		if why := answer.GetHello().GetRefused(); why != "" {
			return errors.New(why)
		}
		return err
	}
}

// isAwaited is for servers that hang up on a wrong client, and wait for a right one, or greet it.
func isAwaited(c *tls.Conn) error {
	for range 4 { // a machine that stands still uses up only one of these times
		_ = c.SetReadDeadline(time.Now().Add(500 * time.Millisecond))
		_, err := c.Read(make([]byte, 1))
		if err == nil {
			return nil
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return fmt.Errorf("it does not wait: %w", err)
		}
	}
	return nil
}

// knock at a door, from within n1.
func (s *site) knock(d door, shown tls.Certificate) (*tls.Conn, error) {
	n1, _ := s.rec.Plan.node("n1")
	var raw net.Conn
	if err := startInNetns(n1.Netns, func() (err error) {
		raw, err = net.Dial("tcp4", fmt.Sprint("10.77.1.1:", d.port))
		return err
	}); err != nil {
		return nil, err
	}
	s.t.Cleanup(func() { raw.Close() })
	_ = raw.SetDeadline(time.Now().Add(time.Minute))
	if d.before != nil {
		if err := d.before(raw); err != nil {
			return nil, err
		}
	}
	config := &tls.Config{InsecureSkipVerify: true}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &shown, nil }
	if d.protocol != "" {
		config.NextProtos = []string{d.protocol}
	}
	c := tls.Client(raw, config)
	if err := c.Handshake(); err != nil {
		return nil, err
	}
	return c, d.ask(c)
}

func (s *site) keyPair(node, certificate, key string) tls.Certificate {
	c, err := tls.LoadX509KeyPair(s.stateFile(node, certificate), s.stateFile(node, key))
	s.must(err)
	return c
}

// wrongCredentials each differ from a good certificate in one point.
func (s *site) wrongCredentials(good tls.Certificate) map[string]tls.Certificate {
	authority := s.keyPair("n1", identity.FileAuthority, identity.FileAuthorityKey)
	strangerKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.must(err)
	signed := func(by any, change func(*x509.Certificate)) tls.Certificate {
		template, issuer := *good.Leaf, *authority.Leaf
		template.URIs, issuer.PublicKey = []*url.URL{new(*good.Leaf.URIs[0])}, nil
		change(&template)
		der, err := x509.CreateCertificate(rand.Reader, &template, &issuer, good.Leaf.PublicKey, by)
		s.must(err)
		return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: good.PrivateKey}
	}
	changed := func(change func(*x509.Certificate)) tls.Certificate { return signed(authority.PrivateKey, change) }
	return map[string]tls.Certificate{
		"none":              {},
		"another key":       {Certificate: good.Certificate, PrivateKey: strangerKey},
		"the authority's":   authority,
		"another authority": signed(strangerKey, func(*x509.Certificate) {}),
		"another cluster":   changed(func(c *x509.Certificate) { c.URIs[0].Host = "00112233" }),
		"a client's":        changed(func(c *x509.Certificate) { c.URIs[0].Path = "/client/n3" }),
		"an ended one":      changed(func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }),
	}
}

func TestListenersJudgeAlike(t *testing.T) {
	s := fsSite{site: newStorageSite(t, Options{})}
	disk := filepath.Join(s.Dir(), "disk")
	s.must(exec.Command("truncate", "-s", "500M", disk).Run())
	s.holdfast("n1", "dg create data --shared --init "+disk)
	s.holdfast("n1", "fs create data/files --size 320M --nodes n1 --mount "+filepath.Join(s.Dir(), "files"))
	all := doors(s.papers("n1").ClusterUUID)
	letsIn := func(shown tls.Certificate) (open []*tls.Conn) {
		for _, d := range all {
			c, err := s.knock(d, shown)
			if err != nil {
				t.Fatalf("%s refuses a member: %v", d.name, err)
			}
			open = append(open, c)
		}
		return open
	}
	keepsOut := func(wrong map[string]tls.Certificate) {
		for _, d := range all {
			for kind, shown := range wrong {
				if _, err := s.knock(d, shown); err == nil {
					t.Errorf("UNSAFE: %s accepts as a certificate: %s", d.name, kind)
				}
			}
		}
	}
	stolen := s.keyPair("n3", identity.FileCertificate, identity.FileKey)
	open := letsIn(stolen)

	// A new machine takes the name, so the view no longer keeps the thief out.
	s.switchOff("n3")
	token := filepath.Join(s.Dir(), "token")
	s.awaitWords("n1", "node token n3 >"+token+" && echo made", "made")
	s.must(exec.Command("sh", "-ec", `rm -rf "$0"/*`, s.stateFile("n3", "")).Run())
	s.must(s.Start("n3"))
	s.holdfast("n3", "node join --token-file "+token)
	for i, c := range open {
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("UNSAFE: %s keeps the connection of a revoked certificate", all[i].name)
		}
	}
	s.awaitWords("n1", "status", "all 3 nodes up")
	good := s.keyPair("n3", identity.FileCertificate, identity.FileKey)
	letsIn(good)
	wrong := s.wrongCredentials(good)
	wrong["a revoked one"] = stolen
	keepsOut(wrong)

	s.switchOff("n1", "n2", "n3")
	s.must(s.Start("n1"))
	s.awaitWords("n1", "status", "no quorum")
	keepsOut(wrong)
}
