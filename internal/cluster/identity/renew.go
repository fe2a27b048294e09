package identity

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
)

const (
	year = 365 * 24 * time.Hour
	// A node renews its certificate between renewBefore and renewBefore + renewSpread before its end. So the founding
	// nodes do not all meet a fault in renewing on one day.
	renewBefore = 2 * year
	renewSpread = year
	// authorityAhead is how long the authority must still last, so that it outlasts all that it signs.
	authorityAhead = certificateLife + 24*time.Hour
)

// RenewalDue says whether it is time for a new certificate of this node.
func (id *Identity) RenewalDue() bool {
	own := id.own().Leaf
	sum := sha256.Sum256(own.Raw)
	spread := time.Duration(binary.BigEndian.Uint64(sum[:]) % uint64(renewSpread))
	return own.NotAfter.Sub(id.now()) < renewBefore+spread
}

// AuthorityDue says whether it is time for [Identity.ExtendAuthority].
func (id *Identity) AuthorityDue() bool {
	return id.AuthorityCertificate().NotAfter.Sub(id.now()) < authorityAhead
}

// Keyless says whether an administrator keeps the authority's key off this node.
func (id *Identity) Keyless() bool {
	info, err := os.Lstat(filepath.Join(id.Dir, FileAuthorityKey))
	return os.IsNotExist(err) || err == nil && info.Size() == 0
}

// extended returns the authority with a certificate that lasts until then. The key stays, so whoever has trusted the
// authority still does, after any time away. All nodes arrive at the same bytes.
func (a *Authority) extended(until time.Time) (*Authority, error) {
	longer := *a.cert
	for longer.NotAfter.Before(until) {
		longer.NotAfter = longer.NotAfter.Add(authorityLife - certificateLife)
	}
	if longer.NotAfter.Equal(a.cert.NotAfter) {
		return a, nil
	}
	serial := sha256.Sum256(fmt.Append(Fingerprint(a.cert), longer.NotAfter.Unix()))
	longer.SerialNumber = new(big.Int).SetBytes(serial[:15])
	der, err := x509.CreateCertificate(nil, &longer, &longer, a.key.Public(), a.key) // nil: ECDSA follows RFC 6979
	if err != nil {
		return nil, err
	}
	next := *a
	next.cert, err = x509.ParseCertificate(der)
	return &next, err
}

// ExtendAuthority renews this node's copy of the authority's certificate, if that is due.
func (id *Identity) ExtendAuthority() error {
	a, err := id.Authority()
	if err != nil {
		return err
	}
	return id.keepLonger(a.cert)
}

// keepLonger stores a certificate of the present authority, if it ends later than the stored one.
func (id *Identity) keepLonger(authority *x509.Certificate) error {
	stored := id.AuthorityCertificate()
	if !bytes.Equal(Fingerprint(authority), Fingerprint(stored)) || !authority.NotAfter.After(stored.NotAfter) {
		return nil
	}
	if err := atomicfile.Write(filepath.Join(id.Dir, FileAuthority), certPEM(authority.Raw), 0o600); err != nil {
		return err
	}
	return id.reload()
}

// Renew this node's certificate and key. Connections that are made from now on use it.
func (id *Identity) Renew() error {
	a, err := id.Authority()
	if err != nil {
		return err
	}
	p, err := principal(id.own().Leaf)
	if err != nil {
		return err
	}
	r, err := NewRequest()
	if err != nil {
		return err
	}
	certificates, err := a.Answer(p.Name, p.Generation, r.Public, id.Expires())
	if err != nil {
		return err
	}
	return id.Install(r, certificates)
}
