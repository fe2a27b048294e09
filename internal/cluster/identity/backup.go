package identity

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// ErrPassphrase: a passphrase does not open what it was given for.
var ErrPassphrase = errors.New("wrong passphrase")

const (
	// PassphraseMin is the shortest passphrase, in bytes: whoever has a backup can try as many as he likes.
	PassphraseMin = 12

	sealIterations = 600_000
	// mostIterations bounds what a backup may ask for: half a minute.
	mostIterations = 100_000_000
	sealKeySize    = 32
)

// Sealing is a key for an authority's box in a backup, and how it is made from a passphrase.
type Sealing struct {
	Key, Salt  []byte
	Iterations int
	// VolumeKeys go into the box, too.
	VolumeKeys []byte
}

// NewSealing from a passphrase.
func NewSealing(passphrase string) (*Sealing, error) {
	if len(passphrase) < PassphraseMin {
		return nil, fmt.Errorf("the passphrase has %d characters, at least %d are needed: anybody who finds the "+
			"backup can guess without limit", len(passphrase), PassphraseMin)
	}
	s := &Sealing{Salt: make([]byte, 16), Iterations: sealIterations}
	if _, err := rand.Read(s.Salt); err != nil {
		return nil, err
	}
	return s, s.derive(passphrase)
}

func (s *Sealing) derive(passphrase string) (err error) {
	s.Key, err = pbkdf2.Key(sha256.New, passphrase, s.Salt, s.Iterations, sealKeySize)
	return err
}

func (s *Sealing) box() (cipher.AEAD, error) {
	if len(s.Key) != sealKeySize || len(s.Salt) == 0 || s.Iterations <= 0 {
		return nil, fmt.Errorf("identity: the authority is encrypted with a key of %d bytes that is made with a salt, not with one of %d", sealKeySize, len(s.Key))
	}
	block, err := aes.NewCipher(s.Key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Seal the authority for a backup.
func (a *Authority) Seal(s *Sealing) (*statepb.SealedAuthority, error) {
	box, err := s.box()
	if err != nil {
		return nil, err
	}
	key, err := keyPEM(a.key)
	if err != nil {
		return nil, err
	}
	return &statepb.SealedAuthority{Salt: s.Salt, Iterations: uint32(s.Iterations),
		Box: box.Seal(nil, nil, slices.Concat(certPEM(a.cert.Raw), key, s.VolumeKeys), []byte(a.ClusterUUID))}, nil
}

// OpenAuthority of a cluster from its backup. ErrPassphrase: the passphrase is another one, or the box was changed.
func OpenAuthority(sealed *statepb.SealedAuthority, clusterUUID, passphrase string) (*Authority, error) {
	s := &Sealing{Salt: sealed.GetSalt(), Iterations: int(sealed.GetIterations())}
	if s.Iterations <= 0 || s.Iterations > mostIterations {
		return nil, fmt.Errorf("the authority in the backup is damaged: %d iterations", s.Iterations)
	}
	if err := s.derive(passphrase); err != nil {
		return nil, err
	}
	box, err := s.box()
	if err != nil {
		return nil, err
	}
	both, err := box.Open(nil, nil, sealed.GetBox(), []byte(clusterUUID))
	if err != nil {
		return nil, fmt.Errorf("%w for the authority in the backup", ErrPassphrase)
	}
	c, err := tls.X509KeyPair(both, both)
	if err != nil {
		return nil, err
	}
	if c.Leaf, err = x509.ParseCertificate(c.Certificate[0]); err != nil {
		return nil, err
	}
	a, err := signingAuthority(c, "the backup", Now)
	if err == nil {
		a.VolumeKeys = volumeKeysIn(both)
	}
	return a, err
}
