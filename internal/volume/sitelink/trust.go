package sitelink

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"net"
	"time"
)

// An Identity lets a site prove its key. Only the key counts: no authority, name or date is checked, so a wrong clock
// does no harm.
type Identity struct {
	certificate tls.Certificate
	public      ed25519.PublicKey
}

// NewIdentity from the seed of an Ed25519 key.
func NewIdentity(seed []byte) (*Identity, error) {
	if len(seed) != ed25519.SeedSize {
		return nil, fmt.Errorf("the key of this site has %d bytes instead of %d", len(seed), ed25519.SeedSize)
	}
	private := ed25519.NewKeyFromSeed(seed)
	public := private.Public().(ed25519.PublicKey)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, err
	}
	return &Identity{tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, public}, nil
}

// Public half of the key.
func (i *Identity) Public() ed25519.PublicKey { return i.public }

// ServerName by which a caller asks for the site with this key. One port serves many sites.
func ServerName(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:16]) + serverDomain
}

const serverDomain = ".site.invalid"

// NamesSite says whether the first record of a TLS connection asks for a site. The server name is in the clear there.
func NamesSite(hello []byte) bool { return bytes.Contains(hello, []byte(serverDomain)) }

var (
	errOtherKey = errors.New("it has another key than the paired site")
	errNotThere = errors.New("it does not serve that site now")
)

func baseTLS(protocol string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol},
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}
}

// ClientTLS calls the site with this key, and no other.
func (i *Identity) ClientTLS(protocol string, key []byte) *tls.Config {
	c := baseTLS(protocol)
	c.Certificates, c.ServerName = []tls.Certificate{i.certificate}, ServerName(key)
	c.InsecureSkipVerify = true // the key is pinned instead
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if shown := PeerKey(s); shown == nil || !shown.Equal(ed25519.PublicKey(key)) {
			return errOtherKey
		}
		return nil
	}
	return c
}

// ServerTLS answers as the site that find returns for a [ServerName]. It lets in whoever proves an Ed25519 key, so the
// caller must judge [PeerKey].
func ServerTLS(protocol string, find func(serverName string) *Identity) *tls.Config {
	c := baseTLS(protocol)
	c.ClientAuth = tls.RequireAnyClientCert
	c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if i := find(hello.ServerName); i != nil {
			return &i.certificate, nil
		}
		return nil, nil // TLS says "unrecognized name"
	}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if PeerKey(s) == nil {
			return errors.New("the caller has no Ed25519 key")
		}
		return nil
	}
	return c
}

// PeerKey is what the other side has proved, or nil.
func PeerKey(s tls.ConnectionState) ed25519.PublicKey {
	if len(s.PeerCertificates) == 0 {
		return nil
	}
	key, _ := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
	return key
}

// Plain is an error of dialling or of TLS in few words, and without addresses.
func Plain(err error) error {
	const unrecognizedName = tls.AlertError(112)
	op, ok := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, context.DeadlineExceeded) || ok && op.Timeout():
		return errors.New("no answer")
	case !ok:
		return err
	case op.Err.Error() == unrecognizedName.Error():
		return errNotThere
	}
	return op.Err
}
