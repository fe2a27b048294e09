package trust

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// PrivateKey is a site's first.
func PrivateKey(s *recordpb.Site) ed25519.PrivateKey { return ed25519.NewKeyFromSeed(s.Key) }

// PublicKey names a site, even after it has replaced its key.
func PublicKey(s *recordpb.Site) ed25519.PublicKey { return PrivateKey(s).Public().(ed25519.PublicKey) }

func Digest(b []byte) []byte {
	sum := sha256.Sum256(b)
	return sum[:]
}

func Fingerprint(key []byte) string {
	return "SHA256:" + base64.RawStdEncoding.EncodeToString(Digest(key))
}

// NewestKey of a site that has replaced its first.
func NewestKey(s *recordpb.Site) ed25519.PublicKey {
	return ed25519.NewKeyFromSeed(s.LaterKeys[len(s.LaterKeys)-1]).Public().(ed25519.PublicKey)
}

// SitesToTell are all that trust a site which has replaced its key. Two Secondaries do so without being paired.
func SitesToTell(c *recordpb.Group) []*recordpb.Peer {
	if len(c.Site.GetLaterKeys()) == 0 {
		return nil
	}
	all := slices.Clone(c.Site.Peers)
	for _, log := range layout.ReplicaLogs(c) {
		for _, m := range log.Replica.Config.Members {
			listed := slices.ContainsFunc(all, func(p *recordpb.Peer) bool { return bytes.Equal(p.Key, m.Key) })
			if !listed && m.Name != c.Site.Name {
				all = append(all, &recordpb.Peer{Name: m.Name, Key: m.Key, Addresses: layout.Shifted(m.Addresses, -1)})
			}
		}
	}
	return all
}

// CheckKey refuses a caller that has only keys which were replaced.
func CheckKey(c *recordpb.Group, proved []ed25519.PublicKey) error {
	known := replicapb.NewestKey(c.Site.Replaced, proved[0])
	isKnown := func(key ed25519.PublicKey) bool { return bytes.Equal(key, known) }
	if known != nil && !slices.ContainsFunc(proved, isKnown) {
		return calls.Refused.Errorf("the caller's key was replaced by %s", Fingerprint(known))
	}
	return nil
}

// ForgetKey drops what a site knows of another one's later keys.
func ForgetKey(s *recordpb.Site, first []byte) {
	s.Replaced = slices.DeleteFunc(s.Replaced, func(r *replicapb.ReplacedKey) bool {
		return bytes.Equal(r.First, first)
	})
}
