package main

import (
	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

const (
	// rounds of AES-256. A schedule has one key more.
	rounds = 14
	// blockSize of AES in bytes.
	blockSize = 16
)

func (g generator) begin(name, signature string) {
	g.Function(name)
	g.Attributes(attr.NOSPLIT)
	g.SignatureExpr(signature)
}

// pointer loads a parameter that is one.
func (g generator) pointer(name string) operand.Mem {
	return operand.Mem{Base: g.Load(g.Param(name), g.GP64())}
}

func (g generator) load(from operand.Mem) reg.VecVirtual {
	x := g.XMM()
	g.MOVOU(from, x)
	return x
}

// expandKey is KeyExpansion of FIPS 197. The instructions use no table, so their time tells nothing about the key.
func (g generator) expandKey() {
	g.begin("expandKey", "func(schedule *[240]byte, key *[32]byte)")
	schedule, key := g.pointer("schedule"), g.pointer("key")
	older, newer := g.load(key), g.load(key.Offset(blockSize))
	g.MOVOU(older, schedule)
	g.MOVOU(newer, schedule.Offset(blockSize))
	for round := 2; round <= rounds; round++ {
		word, shifted := g.XMM(), g.XMM()
		if round%2 == 0 { // rotated, substituted, and with the round's constant
			g.AESKEYGENASSIST(operand.U8(1<<(round/2-1)), newer, word)
			g.PSHUFD(operand.U8(0xff), word, word)
		} else { // only substituted
			g.AESKEYGENASSIST(operand.U8(0), newer, word)
			g.PSHUFD(operand.U8(0xaa), word, word)
		}
		g.MOVOU(older, shifted)
		for range 3 {
			g.PSLLDQ(operand.U8(4), shifted)
			g.PXOR(shifted, older)
		}
		g.PXOR(word, older)
		g.MOVOU(older, schedule.Offset(round*blockSize))
		older, newer = newer, older
	}
	g.RET()
}

// invertKey makes the schedule of the equivalent inverse cipher.
func (g generator) invertKey() {
	g.begin("invertKey", "func(inverse, schedule *[240]byte)")
	inverse, schedule := g.pointer("inverse"), g.pointer("schedule")
	for round := 0; round <= rounds; round++ {
		key := g.load(schedule.Offset((rounds - round) * blockSize))
		if round > 0 && round < rounds {
			g.AESIMC(key, key)
		}
		g.MOVOU(key, inverse.Offset(round*blockSize))
	}
	g.RET()
}
