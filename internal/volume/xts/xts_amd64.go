package xts

import (
	"encoding/binary"

	"github.com/klauspost/cpuid/v2"
)

// batch is how many tweaks encryptBlocks makes at once.
const batch = 8

// A schedule has the 15 round keys of AES-256.
type schedule = [240]byte

// assembly is the engine of xts_amd64.s.
type assembly struct {
	keys       *schedules
	sectorSize int
	wide       bool
}

type schedules struct{ encrypt, decrypt, tweak schedule }

// fastEngines returns those that the processor can run, the fastest first.
func fastEngines(key *[KeySize]byte, sectorSize int) (all []engine) {
	if !cpuid.CPU.Supports(cpuid.AESNI) {
		return nil
	}
	keys := &schedules{}
	expandKey(&keys.encrypt, (*[32]byte)(key[:32]))
	invertKey(&keys.decrypt, &keys.encrypt)
	expandKey(&keys.tweak, (*[32]byte)(key[32:]))
	if cpuid.CPU.Supports(cpuid.AVX2, cpuid.VAES, cpuid.VPCLMULQDQ) {
		all = append(all, &assembly{keys, sectorSize, true})
	}
	return append(all, &assembly{keys, sectorSize, false})
}

func (a *assembly) encrypt(dst, src []byte, offset int64) { a.run(dst, src, offset, false) }
func (a *assembly) decrypt(dst, src []byte, offset int64) { a.run(dst, src, offset, true) }
func (a *assembly) erase()                                { *a.keys = schedules{} }

// run calls its functions directly, since the tweaks would otherwise move to the heap.
func (a *assembly) run(dst, src []byte, offset int64, decrypt bool) {
	size := a.sectorSize
	number, step := uint64(offset)/numbered, uint64(size)/numbered
	for at, left := 0, len(src)/size; left > 0; at, left = at+batch*size, left-batch {
		var tweaks [batch * 16]byte
		for i := range batch {
			binary.LittleEndian.PutUint64(tweaks[i*16:], number)
			number += step
		}
		encryptBlocks(&a.keys.tweak, &tweaks)
		switch sectors := min(left, batch); {
		case a.wide && decrypt:
			decryptWide(&a.keys.decrypt, &dst[at], &src[at], &tweaks[0], sectors, size)
		case a.wide:
			encryptWide(&a.keys.encrypt, &dst[at], &src[at], &tweaks[0], sectors, size)
		case decrypt:
			decryptNarrow(&a.keys.decrypt, &dst[at], &src[at], &tweaks[0], sectors, size)
		default:
			encryptNarrow(&a.keys.encrypt, &dst[at], &src[at], &tweaks[0], sectors, size)
		}
	}
}

//go:noescape
func expandKey(schedule *schedule, key *[32]byte)

//go:noescape
func invertKey(inverse, schedule *schedule)

//go:noescape
func encryptBlocks(schedule *schedule, blocks *[128]byte)

//go:noescape
func encryptNarrow(schedule *schedule, dst, src, tweaks *byte, sectors, sectorSize int)

//go:noescape
func decryptNarrow(schedule *schedule, dst, src, tweaks *byte, sectors, sectorSize int)

//go:noescape
func encryptWide(schedule *schedule, dst, src, tweaks *byte, sectors, sectorSize int)

//go:noescape
func decryptWide(schedule *schedule, dst, src, tweaks *byte, sectors, sectorSize int)
