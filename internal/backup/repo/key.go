package repo

import (
	"bytes"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// sealedDomain keeps the sums of sealed objects apart from names, whose first byte is a level.
const sealedDomain = 0xff

// A Key opens repositories. It prints as nothing of use.
type Key struct {
	identity *age.X25519Identity
	secret   []byte
}

// NewKey returns the text of a new key.
func NewKey() (string, error) {
	//lint:ignore SA1019 a quantum computer would need the public key, and nothing stores or shows that
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return "", err
	}
	return identity.String(), nil
}

// ParseKey takes the word that begins with AGE-SECRET-KEY-1.
func ParseKey(text string) (*Key, error) {
	identity, err := age.ParseX25519Identity(text)
	if err != nil { // its text may have a part of the key
		return nil, errors.New("the key has a wrong or missing character: compare it with your copy")
	}
	secret, err := hkdf.Key(sha256.New, []byte(identity.String()), nil, "holdfast backup 1", sha256.Size)
	return &Key{identity: identity, secret: secret}, err
}

func (*Key) String() string { return "(a key)" }

// A namer gives chunks and nodes their names. One goroutine uses it.
type namer struct{ mac hash.Hash }

func (k *Key) namer() namer { return namer{hmac.New(sha256.New, k.secret)} }

func (n namer) name(level int, content []byte) (name [sha256.Size]byte) {
	n.mac.Reset()
	n.mac.Write([]byte{byte(level)})
	n.mac.Write(content)
	n.mac.Sum(name[:0])
	return name
}

// sum binds the content of a sealed object to its name.
func (k *Key) sum(name string, compressed []byte) []byte {
	mac := hmac.New(sha256.New, k.secret)
	mac.Write([]byte{sealedDomain})
	mac.Write([]byte(name + "\x00"))
	mac.Write(compressed)
	return mac.Sum(nil)
}

// compress what write produces, for seal.
func compress(write func(io.Writer) error) ([]byte, error) {
	var out bytes.Buffer
	w, err := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(64<<10),
		zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return nil, err
	}
	err = errors.Join(write(w), w.Close())
	return out.Bytes(), err
}

// seal authenticates and encrypts an object that is no pack (K4).
func (k *Key) seal(name string, compressed []byte) ([]byte, error) {
	var out bytes.Buffer
	w, err := age.Encrypt(&out, k.identity.Recipient())
	if err != nil {
		return nil, err
	}
	_, sumErr := w.Write(k.sum(name, compressed))
	_, contentErr := w.Write(compressed)
	err = errors.Join(sumErr, contentErr, w.Close())
	return out.Bytes(), err
}

// unseal passes the content of a sealed object to read, if it is authentic.
func (k *Key) unseal(name string, sealed []byte, read func(io.Reader) error) error {
	r, err := age.Decrypt(bytes.NewReader(sealed), k.identity)
	if err != nil {
		return &DamageError{Object: name, Cause: err}
	}
	plain := bytes.NewBuffer(make([]byte, 0, len(sealed)+bytes.MinRead))
	if _, err := plain.ReadFrom(r); err != nil {
		return &DamageError{Object: name, Cause: err}
	}
	if sum := plain.Next(sha256.Size); !hmac.Equal(sum, k.sum(name, plain.Bytes())) {
		return &DamageError{Object: name, Cause: errors.New("it was not written under this name with this key")}
	}
	content, err := zstd.NewReader(bytes.NewReader(plain.Bytes()), zstd.WithDecoderConcurrency(1),
		zstd.WithDecoderMaxWindow(8<<20))
	if err != nil {
		return err
	}
	defer content.Close()
	if err := read(content); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}
