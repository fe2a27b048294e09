// Package keywrap has the forms in which the keys of encrypted volumes are stored and shown: wrappings, check values,
// recovery keys and the file of a cluster's keys. Its callers bring the random bytes.
// docs/formats/volume-encryption.md describes the bytes.
package keywrap

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/xts"
)

// Sizes in bytes.
const (
	CheckSize = 16
	SaltSize  = 32
	// SecretSize is that of the secrets which Holdfast makes, and the least that a key command prints.
	SecretSize = 32
	boxSize    = xts.KeySize + 16
)

// A Key encrypts the data of a volume.
type Key [xts.KeySize]byte

// Format keeps a key out of messages.
func (Key) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("(key)")) }

// Check returns the value by which records know a key.
func (k *Key) Check() []byte {
	mac := hmac.New(sha256.New, k[:])
	mac.Write([]byte("Holdfast volume key check 1"))
	return mac.Sum(nil)[:CheckSize]
}

// KeyOf returns a copy of some bytes, if they are the key with a check value.
func KeyOf(b, check []byte) (*Key, error) {
	if len(b) != len(Key{}) || !hmac.Equal((*Key)(b).Check(), check) {
		return nil, ErrWrongSecret
	}
	return (*Key)(bytes.Clone(b)), nil
}

// ErrWrongSecret is also the answer to a wrapping that was changed.
var ErrWrongSecret = errors.New("it is not the key of this volume")

// Wrap a key with the secret of a way. The salt is random.
func Wrap(key *Key, way string, secret []byte, salt [SaltSize]byte) *recordpb.Wrapping {
	box := boxOf(secret, salt[:])
	sealed := box.Seal(nil, make([]byte, box.NonceSize()), key[:], key.Check())
	return &recordpb.Wrapping{Way: way, Salt: salt[:], Box: sealed}
}

// Unwrap the key that has a check value.
func Unwrap(w *recordpb.Wrapping, check, secret []byte) (*Key, error) {
	box := boxOf(secret, w.GetSalt())
	plain, err := box.Open(nil, make([]byte, box.NonceSize()), w.GetBox(), check)
	if err != nil {
		return nil, ErrWrongSecret
	}
	defer clear(plain)
	return KeyOf(plain, check)
}

// boxOf has a key of its own for each salt, so its nonce can be zero.
func boxOf(secret, salt []byte) cipher.AEAD {
	key := must(hkdf.Key(sha256.New, secret, salt, "Holdfast volume key wrapping 1", 32))
	defer clear(key)
	return must(cipher.NewGCM(must(aes.NewCipher(key))))
}

// must is for calls that fail only for other sizes than those above.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// IsWhole reports whether a wrapping has the right sizes.
func IsWhole(w *recordpb.Wrapping) bool {
	return len(w.GetSalt()) == SaltSize && len(w.GetBox()) == boxSize
}

// Find the wrapping of a way; nil: there is none.
func Find(e *recordpb.Encryption, way string) *recordpb.Wrapping {
	for _, w := range e.GetWrappings() {
		if w.Way == way {
			return w
		}
	}
	return nil
}

var byteOrderMark = []byte("\xef\xbb\xbf")

// SecretOf what a key command has printed. The secret stays the same if an editor saves the command's file anew.
func SecretOf(output []byte) ([]byte, error) {
	secret := bytes.Trim(bytes.TrimPrefix(output, byteOrderMark), " \t\r\n")
	if len(output) < SecretSize || len(secret) < SecretSize && isText(secret) {
		return nil, fmt.Errorf("it has printed %d bytes, and a key needs at least %d random ones", len(secret),
			SecretSize)
	}
	if !looksRandom(secret) {
		return nil, errors.New("it has printed a message or a pattern, and no key: print random bytes, or their " +
			"digits in hexadecimal or Base64")
	}
	if !isText(secret) { // random bytes may begin and end with anything
		return output, nil
	}
	secret = bytes.ReplaceAll(secret, []byte("\r\n"), []byte("\n"))
	if _, err := hex.Decode(make([]byte, len(secret)), secret); err == nil {
		return bytes.ToLower(secret), nil
	}
	return secret, nil
}

// looksRandom is false for what a program prints by mistake, such as the error page of a key server. Of 32 random
// hexadecimal digits, fewer than one in ten billion has under six different ones.
func looksRandom(secret []byte) bool {
	const leastDifferent = 6
	different := map[byte]bool{}
	for _, b := range secret {
		different[b] = true
	}
	return len(different) >= leastDifferent && !(isText(secret) && bytes.ContainsAny(secret, ` "{<:`))
}

func isText(b []byte) bool {
	isBinary := func(r rune) bool { return r > '~' || r < ' ' && r != '\t' && r != '\r' && r != '\n' }
	return !bytes.ContainsFunc(b, isBinary)
}
