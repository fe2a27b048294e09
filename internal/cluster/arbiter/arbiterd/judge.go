package arbiterd

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
)

// holder of a certificate as it says itself.
type holder struct {
	cluster uuid
	node    string
}

// refuse makes a refusal.
func refuse(code arbiterpb.Refusal_Code, format string, args ...any) *arbiterpb.Refusal {
	return &arbiterpb.Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

// holderOf a node's certificate: its URI is holdfast://UUID/node/NAME.
func holderOf(c *x509.Certificate) (holder, *arbiterpb.Refusal) {
	for _, u := range c.URIs {
		if u.Scheme != "holdfast" {
			continue
		}
		name, ok := strings.CutPrefix(u.Path, "/node/")
		id, err := arbiter.ParseUUID(u.Host)
		if !ok || err != nil || name == "" || len(name) > arbiter.NameMax || strings.Contains(name, "/") {
			return holder{}, refuse(arbiterpb.Refusal_CODE_CERTIFICATE, "it is for %q: only nodes of clusters may ask", u)
		}
		return holder{id, name}, nil
	}
	return holder{}, refuse(arbiterpb.Refusal_CODE_CERTIFICATE, "it names no node of a Holdfast cluster (subject %q)", c.Subject)
}

// judge a node's certificate as its cluster does.
func judge(c *x509.Certificate, h holder, authorities [][]byte, revoked *arbiterpb.Revocations) *arbiterpb.Refusal {
	j, why := judgeOf(h.cluster, authorities, revoked)
	if why != nil {
		return why
	}
	_, err := j.Admit(c, identity.Now())
	switch {
	case err == nil:
		return nil
	case errors.Is(err, identity.ErrExpired):
		return refuse(arbiterpb.Refusal_CODE_EXPIRED, "%v; renew the certificate, or set the arbiter's clock", err)
	case errors.Is(err, identity.ErrRevoked):
		return refuse(arbiterpb.Refusal_CODE_CERTIFICATE, "%v", err)
	}
	return refuse(arbiterpb.Refusal_CODE_CERTIFICATE, "certificate of node %q: it is not signed by an authority that is registered for cluster %s (%v); after a rotation, tell the arbiter the new authority before the old one goes, or register the cluster again with a token",
		h.node, h.cluster, err)
}

func judgeOf(id uuid, authorities [][]byte, revoked *arbiterpb.Revocations) (identity.Judge, *arbiterpb.Refusal) {
	parsed, why := parseAuthorities(id, authorities)
	return identity.Judge{ClusterUUID: id.String(), Authorities: parsed, Revocations: revocationsOf(revoked)}, why
}

// parseAuthorities of a cluster, and check that they are.
func parseAuthorities(id uuid, der [][]byte) ([]*x509.Certificate, *arbiterpb.Refusal) {
	if len(der) == 0 || len(der) > arbiter.AuthoritiesMax {
		return nil, refuse(arbiterpb.Refusal_CODE_MALFORMED, "%d authorities; 1 to %d are possible", len(der), arbiter.AuthoritiesMax)
	}
	var all []*x509.Certificate
	for _, b := range der {
		c, err := x509.ParseCertificate(b)
		switch {
		case len(b) > arbiter.AuthorityBytesMax:
			return nil, refuse(arbiterpb.Refusal_CODE_MALFORMED, "an authority's certificate of %d bytes; %d are possible", len(b), arbiter.AuthorityBytesMax)
		case err != nil:
			return nil, refuse(arbiterpb.Refusal_CODE_MALFORMED, "an authority's certificate: %v", err)
		case !c.IsCA || len(c.URIs) != 1 || c.URIs[0].Scheme != "holdfast" || c.URIs[0].Host != id.String() || c.URIs[0].Path != "/authority":
			return nil, refuse(arbiterpb.Refusal_CODE_AUTHORITY, "a certificate (subject %q) is not that of an authority of cluster %s", c.Subject, id)
		}
		all = append(all, c)
	}
	return all, nil
}
