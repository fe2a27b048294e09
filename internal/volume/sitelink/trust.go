package sitelink

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"net"
	"slices"
)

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

// knowsChains is among a caller's protocols, and is never chosen. A server that knows chains too says so by naming an
// authority, whose name is empty.
const knowsChains = "holdfast-key-chain"

var emptyName = []byte{0x30, 0}

// ClientTLS calls the site with this first key, and no other. newest is as for [Keys.Are].
func (i *Identity) ClientTLS(protocol string, first, newest []byte) *tls.Config {
	c := baseTLS(protocol)
	c.NextProtos = append(c.NextProtos, knowsChains)
	c.ServerName = ServerName(first)
	c.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return i.certificate(len(request.AcceptableCAs) > 0), nil
	}
	c.InsecureSkipVerify = true // the key is pinned instead
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if !isChain(s.PeerCertificates) || !PeerKeys(s).Are(first, newest) {
			return errOtherKey
		}
		return nil
	}
	return c
}

// ServerTLS answers as the site that find returns for a [ServerName]. It lets in whoever proves an Ed25519 key, so the
// caller must judge [PeerKeys].
func ServerTLS(protocol string, find func(serverName string) *Identity) *tls.Config {
	c := baseTLS(protocol)
	c.ClientAuth = tls.RequireAnyClientCert
	// The certificates of sites have an empty issuer, so older releases still find theirs acceptable.
	c.ClientCAs = x509.NewCertPool()
	c.ClientCAs.AddCert(&x509.Certificate{RawSubject: emptyName})
	c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if i := find(hello.ServerName); i != nil {
			return i.certificate(slices.Contains(hello.SupportedProtos, knowsChains)), nil
		}
		return nil, nil // TLS says "unrecognized name"
	}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if !isChain(s.PeerCertificates) {
			return errors.New("the caller has no Ed25519 key, or a broken chain of them")
		}
		return nil
	}
	return c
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
