package sitelink

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"slices"
	"time"
)

// A site's first key names it for ever: in tickets, and in the logs of replicas. To replace a key, the site signs the
// next one with it, and shows the whole chain. Whoever has learned of a later key demands a chain that has it. A thief
// with the earlier keys can't make one (docs/design/keys.md).

// An Identity lets a site prove its keys. No authority, name or date is checked, so a wrong clock does no harm.
type Identity struct {
	// first is for older releases, which know no chains.
	first, chain tls.Certificate
	public       ed25519.PublicKey
}

// NewIdentity from the seeds of Ed25519 keys: the first, and those that have replaced it, oldest first.
func NewIdentity(first []byte, later ...[]byte) (*Identity, error) {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	id := &Identity{}
	var signer ed25519.PrivateKey
	for i, seed := range append([][]byte{first}, later...) {
		if len(seed) != ed25519.SeedSize {
			return nil, fmt.Errorf("the key of this site has %d bytes instead of %d", len(seed), ed25519.SeedSize)
		}
		key := ed25519.NewKeyFromSeed(seed)
		if i == 0 {
			signer = key
		}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), signer)
		if err != nil {
			return nil, err
		}
		id.chain = tls.Certificate{Certificate: append([][]byte{der}, id.chain.Certificate...), PrivateKey: key}
		if i == 0 {
			id.first, id.public = id.chain, key.Public().(ed25519.PublicKey)
		}
		signer = key
	}
	return id, nil
}

// Public half of the first key.
func (i *Identity) Public() ed25519.PublicKey { return i.public }

func (i *Identity) certificate(otherKnowsChains bool) *tls.Certificate {
	if otherKnowsChains {
		return &i.chain
	}
	return &i.first
}

// Keys that a site has proved, oldest first.
type Keys []ed25519.PublicKey

// PeerKeys of a connection whose handshake this package has judged.
func PeerKeys(s tls.ConnectionState) (keys Keys) {
	for _, c := range slices.Backward(s.PeerCertificates) {
		key, _ := c.PublicKey.(ed25519.PublicKey)
		keys = append(keys, key)
	}
	return keys
}

// Are says whether these are the keys of the site with that first key. newest is its latest known key, or nil.
func (keys Keys) Are(first, newest []byte) bool {
	if len(keys) == 0 || !keys[0].Equal(ed25519.PublicKey(first)) {
		return false
	}
	isNewest := func(key ed25519.PublicKey) bool { return key.Equal(ed25519.PublicKey(newest)) }
	return len(newest) == 0 || slices.ContainsFunc(keys, isNewest)
}

// isChain says whether each key is signed by the one before. TLS has checked that the other side has the last.
func isChain(certificates []*x509.Certificate) bool {
	for i, c := range certificates {
		key, ok := c.PublicKey.(ed25519.PublicKey)
		if !ok {
			return false
		}
		if i > 0 && !ed25519.Verify(key, certificates[i-1].RawTBSCertificate, certificates[i-1].Signature) {
			return false
		}
	}
	return len(certificates) > 0
}
