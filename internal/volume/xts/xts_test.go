package xts

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"testing"
)

// engines are all that run here. The reference is the last.
func engines(t testing.TB, key *[KeySize]byte, sectorSize int) []engine {
	t.Helper()
	p, err := newPortable(key, sectorSize)
	if err != nil {
		t.Fatal(err)
	}
	return append(fastEngines(key, sectorSize), p)
}

// TestVector10 of IEEE 1619 has a sector of 512 bytes with the number 255.
func TestVector10(t *testing.T) {
	key, _ := hex.DecodeString("2718281828459045235360287471352662497757247093699959574966967627" +
		"3141592653589793238462643383279502884197169399375105820974944592")
	plain := make([]byte, 512)
	for i := range plain {
		plain[i] = byte(i)
	}
	for i, e := range engines(t, (*[KeySize]byte)(key), 512) {
		got := make([]byte, 512)
		e.encrypt(got, plain, 255*512)
		ends := fmt.Sprintf("%x %x", got[:16], got[496:])
		if ends != "1c3b3a102f770386e4836c99e370cf9b c4f36ffda9fcea70b9c6e693e148c151" {
			t.Errorf("engine %d: the sector begins and ends with %s", i, ends)
		}
	}
}

// FuzzEqualsReference also shifts the buffers, and looks for writes beyond them.
func FuzzEqualsReference(f *testing.F) {
	for i := range 200 {
		numbers := []uint64{0, 1<<32 - 3, 1<<54 - 400, uint64(i) * 0x9e3779b97f4a7c15}
		f.Add([]byte{byte(i)}, numbers[i/2%4], uint8(i/8), uint8(i), i%2 == 0)
	}
	f.Fuzz(func(t *testing.T, seed []byte, number uint64, sectors, shift uint8, large bool) {
		var key [KeySize]byte
		var first [32]byte
		copy(first[:], seed)
		random := rand.NewChaCha8(first)
		_, _ = random.Read(key[:])
		copy(key[:], seed)
		size := 512
		if large {
			size = 4096
		}
		offset := int64(number%(1<<54)*512) &^ int64(size-1)
		plain := make([]byte, int(shift)+int(sectors%40)*size)[shift:]
		_, _ = random.Read(plain)
		all := engines(t, &key, size)
		want := make([]byte, len(plain))
		all[len(all)-1].encrypt(want, plain, offset)
		for i, e := range all {
			const margin = 300
			room := make([]byte, margin+len(plain)+margin)
			got := room[margin : margin+len(plain)]
			if e.encrypt(got, plain, offset); !bytes.Equal(got, want) {
				t.Fatalf("engine %d encrypts %d bytes at %d wrongly", i, len(plain), offset)
			}
			if e.decrypt(got, got, offset); !bytes.Equal(got, plain) {
				t.Fatalf("engine %d decrypts %d bytes at %d wrongly", i, len(plain), offset)
			}
			if clear(got); !bytes.Equal(room, make([]byte, len(room))) {
				t.Fatalf("engine %d writes beyond its buffer", i)
			}
		}
	})
}

func TestPartsOfSectorsPanic(t *testing.T) {
	c, err := New(&[KeySize]byte{}, 4096)
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range [][3]int{{4096, 8192, 0}, {512, 512, 0}, {4096, 4096, 512}, {4096, 4096, -4096}} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%d and %d bytes at %d are accepted", bad[0], bad[1], bad[2])
				}
			}()
			c.Encrypt(make([]byte, bad[0]), make([]byte, bad[1]), int64(bad[2]))
		}()
	}
}

// BenchmarkEngines compares with: openssl speed -evp aes-256-xts -bytes 4096
func BenchmarkEngines(b *testing.B) {
	for _, size := range []int{512, 4096} {
		for i, e := range engines(b, &[KeySize]byte{1}, size) {
			buffer := make([]byte, 4096)
			for name, work := range map[string]func(_, _ []byte, _ int64){"encrypt": e.encrypt, "decrypt": e.decrypt} {
				b.Run(fmt.Sprintf("sector=%d/engine=%d/%s", size, i, name), func(b *testing.B) {
					b.SetBytes(int64(len(buffer)))
					for b.Loop() {
						work(buffer, buffer, 0)
					}
				})
			}
		}
	}
}
