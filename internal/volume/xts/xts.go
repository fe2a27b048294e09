// Package xts is dm-crypt's aes-xts-plain64 with a key of 512 bits. The number of a sector counts 512 bytes from the
// start of the volume, whatever the sector's size.
//
// On amd64 it works on 8 or 16 blocks at once. Elsewhere it uses golang.org/x/crypto/xts, which the tests take as the
// reference. A [Cipher] does not change while it is used, so any number of threads may share one.
package xts

import (
	"crypto/aes"
	"fmt"

	reference "golang.org/x/crypto/xts"
)

//go:generate go run ../../dev/xtsgen xts_amd64.s

const (
	// Name of the cipher for dm-crypt.
	Name = "aes-xts-plain64"
	// KeySize in bytes: the key for the data, and then the key for the tweaks.
	KeySize = 64
	// numbered is how many bytes the numbers of sectors count.
	numbered = 512
)

// An engine works on whole sectors. dst and src have one length, and are the same or do not overlap.
type engine interface {
	encrypt(dst, src []byte, offset int64)
	decrypt(dst, src []byte, offset int64)
	erase()
}

// A Cipher has one key and one size of sectors.
type Cipher struct {
	engine     engine
	sectorSize int
}

// New returns the fastest cipher that the processor has. sectorSize is 512 or 4096.
func New(key *[KeySize]byte, sectorSize int) (*Cipher, error) {
	if sectorSize != 512 && sectorSize != 4096 {
		return nil, fmt.Errorf("a sector has 512 or 4096 bytes, not %d", sectorSize)
	}
	if fast := fastEngines(key, sectorSize); len(fast) > 0 {
		return &Cipher{fast[0], sectorSize}, nil
	}
	e, err := newPortable(key, sectorSize)
	return &Cipher{e, sectorSize}, err
}

// SectorSize in bytes.
func (c *Cipher) SectorSize() int { return c.sectorSize }

// Encrypt whole sectors that begin at a byte of the volume. dst may be src.
func (c *Cipher) Encrypt(dst, src []byte, offset int64) {
	c.check(dst, src, offset)
	c.engine.encrypt(dst, src, offset)
}

// Decrypt is the reverse of Encrypt.
func (c *Cipher) Decrypt(dst, src []byte, offset int64) {
	c.check(dst, src, offset)
	c.engine.decrypt(dst, src, offset)
}

// Erase the key, as far as the engine can. Any later use panics.
func (c *Cipher) Erase() {
	c.engine.erase()
	c.engine = nil
}

// check keeps the assembly within its buffers.
func (c *Cipher) check(dst, src []byte, offset int64) {
	mask := c.sectorSize - 1
	if len(dst) != len(src) || len(src)&mask != 0 || offset < 0 || offset&int64(mask) != 0 {
		panic(fmt.Sprintf("xts: %d and %d bytes at %d are not the same whole sectors", len(dst), len(src), offset))
	}
}

// portable works on one block at a time.
type portable struct {
	cipher     *reference.Cipher
	sectorSize int
}

func newPortable(key *[KeySize]byte, sectorSize int) (*portable, error) {
	c, err := reference.NewCipher(aes.NewCipher, key[:])
	return &portable{c, sectorSize}, err
}

func (p *portable) encrypt(dst, src []byte, offset int64) { p.each(p.cipher.Encrypt, dst, src, offset) }
func (p *portable) decrypt(dst, src []byte, offset int64) { p.each(p.cipher.Decrypt, dst, src, offset) }

// erase can only drop the key: crypto/aes has no way to overwrite it.
func (p *portable) erase() { p.cipher = nil }

func (p *portable) each(sector func(dst, src []byte, number uint64), dst, src []byte, offset int64) {
	for at := 0; at < len(src); at += p.sectorSize {
		end := at + p.sectorSize
		sector(dst[at:end], src[at:end], (uint64(offset)+uint64(at))/numbered)
	}
}
