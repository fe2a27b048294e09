package main

import (
	"github.com/mmcloughlin/avo/attr"
	"github.com/mmcloughlin/avo/ir"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
	"github.com/mmcloughlin/avo/x86"
)

// lanes is how many registers pass the rounds together. A round takes several cycles, and a processor can begin one or
// two in each.
const lanes = 8

const sectorsSignature = "func(schedule *[240]byte, dst, src, tweaks *byte, sectors, sectorSize int)"

// constants has, in both halves of a wide register, what a doubling in GF(2^128) adds for the bits that leave the
// upper and the lower 64.
func (g generator) constants() operand.Mem {
	m := g.StaticGlobal("carries")
	g.DataAttributes(attr.RODATA | attr.NOPTR)
	for range 2 {
		g.AppendDatum(operand.U64(0x87))
		g.AppendDatum(operand.U64(1))
	}
	return m
}

// encryptBlocks encrypts the numbers of eight sectors in place, which makes them tweaks.
func (g generator) encryptBlocks() {
	g.begin("encryptBlocks", "func(schedule *[240]byte, blocks *[128]byte)")
	schedule, blocks := g.pointer("schedule"), g.pointer("blocks")
	var state []reg.VecVirtual
	for i := range lanes {
		state = append(state, g.load(blocks.Offset(i*blockSize)))
	}
	g.narrowRounds(schedule, state, false)
	for i, x := range state {
		g.MOVOU(x, blocks.Offset(i*blockSize))
	}
	g.RET()
}

func (g generator) narrowRounds(schedule operand.Mem, state []reg.VecVirtual, decrypt bool) {
	middle, last := g.AESENC, g.AESENCLAST
	if decrypt {
		middle, last = g.reading(x86.AESDEC), g.reading(x86.AESDECLAST)
	}
	for round := 0; round <= rounds; round++ {
		step := middle
		switch round {
		case 0:
			step = g.PXOR
		case rounds:
			step = last
		}
		key := g.load(schedule.Offset(round * blockSize))
		for _, x := range state {
			step(key, x)
		}
	}
}

// reading corrects an instruction of which avo does not know that it also reads its last operand. Its register would
// be used for something else.
func (g generator) reading(form func(key, x operand.Op) (*ir.Instruction, error)) func(key, x operand.Op) {
	return func(key, x operand.Op) {
		instruction, err := form(key, x)
		if err != nil {
			panic(err)
		}
		instruction.Inputs = append(instruction.Inputs, x)
		g.Instruction(instruction)
	}
}

// arguments of a function that works on sectors.
type arguments struct {
	schedule, dst, src, tweaks operand.Mem
	sectors, sectorSize        reg.Register
}

func (g generator) beginSectors(width string, decrypt bool) arguments {
	name := "encrypt" + width
	if decrypt {
		name = "decrypt" + width
	}
	g.begin(name, sectorsSignature)
	return arguments{
		g.pointer("schedule"), g.pointer("dst"), g.pointer("src"), g.pointer("tweaks"),
		g.Load(g.Param("sectors"), g.GP64()), g.Load(g.Param("sectorSize"), g.GP64()),
	}
}

// loop over the sectors, and within each over groups of so many bytes.
func (g generator) loop(a arguments, groupSize int, beginSector, doGroup func()) {
	left := g.GP64()
	g.Label("sector")
	beginSector()
	g.MOVQ(a.sectorSize, left)
	g.Label("group")
	doGroup()
	g.ADDQ(operand.U32(groupSize), a.src.Base)
	g.ADDQ(operand.U32(groupSize), a.dst.Base)
	g.SUBQ(operand.U32(groupSize), left)
	g.JNZ(operand.LabelRef("group"))
	g.ADDQ(operand.U8(blockSize), a.tweaks.Base)
	g.DECQ(a.sectors)
	g.JNZ(operand.LabelRef("sector"))
}

// double a tweak.
func (g generator) double(tweak, carries reg.VecVirtual) {
	carry := g.XMM()
	g.PSHUFD(operand.U8(0x13), tweak, carry) // each half gets the top bit of the other
	g.PADDQ(tweak, tweak)
	g.PSRAL(operand.U8(31), carry)
	g.PAND(carries, carry)
	g.PXOR(carry, tweak)
}

// narrowSectors needs only AES-NI, which is all that many virtual machines have.
func (g generator) narrowSectors(decrypt bool, constants operand.Mem) {
	a := g.beginSectors("Narrow", decrypt)
	saved := g.AllocLocal(lanes * blockSize)
	carries, tweak := g.load(constants), g.XMM()
	g.loop(a, lanes*blockSize, func() { g.MOVOU(a.tweaks, tweak) }, func() {
		var state []reg.VecVirtual
		for i := range lanes {
			x := g.load(a.src.Offset(i * blockSize))
			g.PXOR(tweak, x)
			g.MOVOU(tweak, saved.Offset(i*blockSize))
			g.double(tweak, carries)
			state = append(state, x)
		}
		g.narrowRounds(a.schedule, state, decrypt)
		for i, x := range state {
			g.PXOR(g.load(saved.Offset(i*blockSize)), x)
			g.MOVOU(x, a.dst.Offset(i*blockSize))
		}
	})
	g.RET()
}

// quadruple both tweaks of a wide register.
func (g generator) quadruple(tweaks, carries reg.VecVirtual) {
	top, reduced := g.YMM(), g.YMM()
	g.VPSRLQ(operand.U8(62), tweaks, top)
	g.VPCLMULQDQ(operand.U8(0x01), carries, top, reduced) // the upper half's bits times 0x87
	g.VPSLLDQ(operand.U8(8), top, top)
	g.VPSLLQ(operand.U8(2), tweaks, tweaks)
	g.VPXOR(top, tweaks, tweaks)
	g.VPXOR(reduced, tweaks, tweaks)
}

func (g generator) wideRounds(schedule operand.Mem, state []reg.VecVirtual, decrypt bool) {
	middle, last := g.VAESENC, g.VAESENCLAST
	if decrypt {
		middle, last = g.VAESDEC, g.VAESDECLAST
	}
	for round := 0; round <= rounds; round++ {
		step := middle
		switch round {
		case 0:
			step = g.VPXOR
		case rounds:
			step = last
		}
		key := g.YMM()
		g.VBROADCASTI128(schedule.Offset(round*blockSize), key)
		for _, y := range state {
			step(key, y, y)
		}
	}
}

// firstTweaks puts a sector's tweak and its double into a wide register. Older encodings would be slow beside wide
// ones, so it can't use double.
func (g generator) firstTweaks(from operand.Mem, tweaks, carries reg.VecVirtual) {
	carry, doubled := g.XMM(), g.XMM()
	g.VMOVDQU(from, tweaks.AsX())
	g.VPSHUFD(operand.U8(0x13), tweaks.AsX(), carry)
	g.VPADDQ(tweaks.AsX(), tweaks.AsX(), doubled)
	g.VPSRAD(operand.U8(31), carry, carry)
	g.VPAND(carries.AsX(), carry, carry)
	g.VPXOR(carry, doubled, doubled)
	g.VINSERTI128(operand.U8(1), doubled, tweaks, tweaks)
}

// wideSectors has two blocks in each register. It needs AVX2, VAES and VPCLMULQDQ.
func (g generator) wideSectors(decrypt bool, constants operand.Mem) {
	const width = 2 * blockSize
	a := g.beginSectors("Wide", decrypt)
	saved := g.AllocLocal(lanes * width)
	carries, tweaks := g.YMM(), g.YMM()
	g.VMOVDQU(constants, carries)
	g.loop(a, lanes*width, func() { g.firstTweaks(a.tweaks, tweaks, carries) }, func() {
		var state []reg.VecVirtual
		for i := range lanes {
			y := g.YMM()
			g.VPXOR(a.src.Offset(i*width), tweaks, y)
			g.VMOVDQU(tweaks, saved.Offset(i*width))
			g.quadruple(tweaks, carries)
			state = append(state, y)
		}
		g.wideRounds(a.schedule, state, decrypt)
		for i, y := range state {
			g.VPXOR(saved.Offset(i*width), y, y)
			g.VMOVDQU(y, a.dst.Offset(i*width))
		}
	})
	g.VZEROUPPER()
	g.RET()
}
