package identity

import (
	"crypto/x509"
	"fmt"
	"time"
)

// A Judge decides whether a certificate counts in a cluster. Every listener of a node asks one, and so do arbiters.
type Judge struct {
	ClusterUUID string
	// Authorities that are trusted. Their dates do not count: a renewed one has the same key.
	Authorities []*x509.Certificate
	Revocations Revocations
}

// Admit judges the certificate of a new connection or request.
func (j Judge) Admit(c *x509.Certificate, now time.Time) (Principal, error) {
	p, err := j.Keep(c)
	if err != nil || j.Revocations.isNewest(p, c) { // I5
		return p, err
	}
	var when string
	switch {
	case now.Before(c.NotBefore):
		when = fmt.Sprintf("it is valid from %s on", c.NotBefore.Format(time.RFC3339))
	case now.After(c.NotAfter):
		when = fmt.Sprintf("it was valid until %s", c.NotAfter.Format(time.RFC3339))
	default:
		return p, nil
	}
	return p, fmt.Errorf("%w: certificate of %s: %s, and the clock here says %s",
		ErrExpired, p, when, now.UTC().Format(time.RFC3339))
}

// Keep judges the certificate of an open connection, which may outlast the certificate's dates.
func (j Judge) Keep(c *x509.Certificate) (Principal, error) {
	p, err := j.holder(c)
	if err != nil {
		return p, err
	}
	if lowest := j.Revocations.lowest(p); p.Generation < lowest {
		return p, fmt.Errorf("%w: certificate of %s: it was revoked (generation %d, accepted are %d and later)",
			ErrRevoked, p, p.Generation, lowest)
	}
	return p, nil
}

// holder of a certificate that an authority of this cluster has signed.
func (j Judge) holder(c *x509.Certificate) (Principal, error) {
	p, err := principal(c)
	if err != nil {
		return p, err
	}
	if p.ClusterUUID != j.ClusterUUID {
		return p, fmt.Errorf("%w: it is of %s, this is cluster %s", ErrForeign, p, j.ClusterUUID)
	}
	// Package x509 always checks dates. So it gets copies that are all valid at one moment.
	moment := time.Unix(1, 0)
	undated := func(c x509.Certificate) *x509.Certificate {
		c.NotBefore, c.NotAfter = moment, moment
		return &c
	}
	roots := x509.NewCertPool()
	for _, authority := range j.Authorities {
		roots.AddCert(undated(*authority))
	}
	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	options := x509.VerifyOptions{Roots: roots, CurrentTime: moment, KeyUsages: usages}
	if _, err := undated(*c).Verify(options); err != nil {
		return p, fmt.Errorf("%w: certificate of %s: %w", ErrForeign, p, err)
	}
	return p, nil
}
