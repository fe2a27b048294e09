package target

import "math/bits"

// bitmap has one bit for each region of a mirror.
type bitmap []uint64

func newBitmap(n int64) bitmap { return make(bitmap, (n+63)/64) }

func (b bitmap) has(i int64) bool { return b[i>>6]&(1<<(i&63)) != 0 }
func (b bitmap) set(i int64)      { b[i>>6] |= 1 << (i & 63) }
func (b bitmap) clear(i int64)    { b[i>>6] &^= 1 << (i & 63) }

// setRange sets the bits from one up to, and without, another.
func (b bitmap) setRange(from, to int64) {
	for ; from < to; from = (from | 63) + 1 {
		b[from>>6] |= wordMask(from, to)
	}
}

func (b bitmap) clearRange(from, to int64) {
	for ; from < to; from = (from | 63) + 1 {
		b[from>>6] &^= wordMask(from, to)
	}
}

// wordMask has the bits of a range that lie in the word of its first bit.
func wordMask(from, to int64) uint64 { return (1<<min(to-from, 64) - 1) << (from & 63) }

// fill the first n bits.
func (b bitmap) fill(n int64) {
	for i := range b {
		b[i] = ^uint64(0)
	}
	b.trim(n)
}

// trim clears what is beyond n bits.
func (b bitmap) trim(n int64) {
	for i := n >> 6; i < int64(len(b)); i++ {
		keep := max(0, n-i<<6)
		b[i] &= 1<<keep - 1
	}
}

func (b bitmap) or(other bitmap) {
	for i := range min(len(b), len(other)) {
		b[i] |= other[i]
	}
}

func (b bitmap) andNot(other bitmap) {
	for i := range min(len(b), len(other)) {
		b[i] &^= other[i]
	}
}

func (b bitmap) count() (n int64) {
	for _, w := range b {
		n += int64(bits.OnesCount64(w))
	}
	return n
}

func (b bitmap) empty() bool {
	for _, w := range b {
		if w != 0 {
			return false
		}
	}
	return true
}

// next returns the first set bit from i on, or -1 if there is none.
func (b bitmap) next(i int64) int64 {
	for w := i >> 6; w < int64(len(b)); w++ {
		word := b[w]
		if w == i>>6 {
			word &^= 1<<(i&63) - 1
		}
		if word != 0 {
			return w<<6 + int64(bits.TrailingZeros64(word))
		}
	}
	return -1
}

// nextClear returns the first bit from i on that is not set. It may lie beyond the end.
func (b bitmap) nextClear(i int64) int64 {
	for w := i >> 6; w < int64(len(b)); w++ {
		word := ^b[w]
		if w == i>>6 {
			word &^= 1<<(i&63) - 1
		}
		if word != 0 {
			return w<<6 + int64(bits.TrailingZeros64(word))
		}
	}
	return int64(len(b)) << 6
}

// resized copy for n bits; new ones are 0.
func (b bitmap) resized(n int64) bitmap {
	c := newBitmap(n)
	copy(c, b)
	c.trim(n)
	return c
}
