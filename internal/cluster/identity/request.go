package identity

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

// A Request is a node's next key, until an authority has signed it. The private half never leaves the node, and the
// authority's key need not come there.
type Request struct {
	// Public half: PKIX, DER.
	Public []byte
	key    *ecdsa.PrivateKey
}

// NewRequest makes a key.
func NewRequest() (*Request, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	return &Request{Public: public, key: key}, err
}

// Answer a node's request with its certificate and that of the authority, PEM. The new certificate ends after the
// former one even if the clock has gone back, so that it counts as the node's newest (I5).
func (a *Authority) Answer(node string, generation uint64, request []byte, formerEnd time.Time) ([]byte, error) {
	public, err := x509.ParsePKIXPublicKey(request)
	if err != nil {
		return nil, fmt.Errorf("the request of node %s: %w", node, err)
	}
	if a, err = a.extended(formerEnd.Add(time.Second)); err != nil {
		return nil, err
	}
	own, err := a.sign(Principal{Kind: KindNode, Name: node, Generation: generation}, public, formerEnd)
	if err != nil {
		return nil, err
	}
	return append(own, certPEM(a.cert.Raw)...), nil
}

// CheckAnswer returns both certificates of an answer, if the authority with that fingerprint has signed the request.
func CheckAnswer(answer []byte, to Principal, request, fingerprint []byte) (own, authority *x509.Certificate, _ error) {
	both, err := parseCertificates(answer)
	if err != nil || len(both) != 2 {
		return nil, nil, errors.New("it must have two certificates: the node's and the authority's")
	}
	own, authority = both[0], both[1]
	if !bytes.Equal(Fingerprint(authority), fingerprint) || authority.CheckSignatureFrom(authority) != nil {
		return nil, nil, fmt.Errorf("%w: it is not of the cluster's present authority", ErrForeign)
	}
	p, err := Judge{ClusterUUID: to.ClusterUUID, Authorities: both[1:]}.holder(own)
	if err != nil {
		return nil, nil, err
	}
	isFor := p.Kind == to.Kind && p.Name == to.Name && p.Generation >= to.Generation
	if !isFor || !bytes.Equal(own.RawSubjectPublicKeyInfo, request) {
		return nil, nil, fmt.Errorf("%w: node %s has not asked for it", ErrForeign, to.Name)
	}
	return own, authority, nil
}

// Install the answer to a request as this node's certificate.
func (id *Identity) Install(r *Request, answer []byte) error {
	self := Principal{Kind: KindNode, Name: id.Node, ClusterUUID: id.ClusterUUID}
	own, authority, err := CheckAnswer(answer, self, r.Public, Fingerprint(id.AuthorityCertificate()))
	if err != nil {
		return fmt.Errorf("a new certificate: %w", err)
	}
	if err := id.keepLonger(authority); err != nil {
		return err
	}
	key, err := keyPEM(r.key)
	if err != nil {
		return err
	}
	if err := writeOwn(id.Dir, pair{certPEM(own.Raw), key}); err != nil {
		return err
	}
	return id.reload()
}

// writeOwn puts a node's certificate and key into one file, so that they can't come apart (I4).
func writeOwn(dir string, own pair) error {
	if err := atomicfile.Write(filepath.Join(dir, FileCertificate), append(own.cert, own.key...), 0o600); err != nil {
		return err
	}
	return remove(dir, FileKey)
}
