package state

import (
	"bytes"
	"crypto/ed25519"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// How far sites trust each other: keys that replace stolen ones, and roles (docs/design/keys.md).

// MostLaterSiteKeys keeps the chain of keys within one TLS handshake.
const MostLaterSiteKeys = 100

// NewestSiteKey is the public key that has replaced this cluster's first one; nil: none has.
func NewestSiteKey(s *pb.State) []byte {
	later := s.GetSites().GetLaterSeeds()
	if len(later) == 0 {
		return nil
	}
	return SiteKey(later[len(later)-1])
}

// SitesWithOldKey have not confirmed that they refuse this cluster's former keys.
func SitesWithOldKey(s *pb.State) (names []string) {
	newest, peers := NewestSiteKey(s), s.GetSites().GetPeers()
	for _, name := range SortedKeys(peers) {
		if !bytes.Equal(peers[name].GetNews().GetKnownKeys()[s.GetCluster().GetName()], newest) {
			names = append(names, name)
		}
	}
	return names
}

func (a *applier) replaceSiteKey(seed []byte) *Refused {
	if refused := NeedCredentialsProtocol(a.s); refused != nil {
		return refused
	}
	sites := a.s.Sites
	if len(seed) != ed25519.SeedSize {
		return refuse(CodeInvalid, "a site's key has %d bytes, not %d", ed25519.SeedSize, len(seed))
	}
	if len(sites.GetLaterSeeds()) >= MostLaterSiteKeys {
		return refuse(CodeConflict, "this site's key was replaced %d times, which is the limit", MostLaterSiteKeys)
	}
	sites.LaterSeeds = append(sites.LaterSeeds, bytes.Clone(seed))
	sites.Invitations = nil // a token may lie on a stolen machine
	a.siteKeyEvent(a.s.GetCluster().GetName(), SiteKey(seed))
	return nil
}

func (a *applier) tellOfNewSiteKey(name string, before, now *pb.Site) {
	key := now.GetNews().GetNewestKey()
	if a.s.GetProtocol() >= CredentialsProtocol && !bytes.Equal(key, before.GetNews().GetNewestKey()) {
		a.siteKeyEvent(name, key)
	}
}

func (a *applier) siteKeyEvent(name string, key []byte) {
	_, fingerprint := SplitVoter(Voter(name, key))
	a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.key", "", "site %s has the new key %s", name, fingerprint)
}

func (a *applier) setSiteRole(c *pb.SiteRole) *Refused {
	if refused := NeedCredentialsProtocol(a.s); refused != nil {
		return refused
	}
	peer := a.s.Sites.GetPeers()[c.GetName()]
	if peer == nil {
		return noSite(c.GetName())
	}
	if c.GetRole() < v1.Role_ROLE_GUEST || c.GetRole() > v1.Role_ROLE_ADMINISTRATOR {
		return refuse(CodeInvalid, "the roles are guest, operator and administrator")
	}
	peer.Role = c.GetRole()
	return nil
}
