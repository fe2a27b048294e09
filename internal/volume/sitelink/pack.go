package sitelink

import (
	"fmt"
	"slices"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// maxPackers is how many processors compress at a time, for all links together.
	maxPackers = 2
	// leastPacked: a smaller piece is not worth a packer.
	leastPacked = 1 << 10
	// ahead is how many pieces at the head of a queue are compressed.
	ahead = 32
	// proof is how many pieces in a row must be ready in time before a link tries the slower method.
	proof = 8
)

var compressions = map[kind]replicapb.Compression{
	kindPlain: replicapb.Compression_COMPRESSION_NONE,
	kindLZ4:   replicapb.Compression_COMPRESSION_LZ4,
	kindZstd:  replicapb.Compression_COMPRESSION_ZSTD,
}

func (l *link) noteCompression(h header) {
	if h.plain >= leastPacked {
		l.traffic.Compression = compressions[h.kind]
	}
}

// choice of automatic compression: zstd while the packers stay ahead of the link, lz4 while they do not, and little of
// either while the data does not shrink.
type choice struct {
	// inTime counts pieces since one has left before its packer was done.
	inTime int
	// After misses pieces in a row that did not shrink, the next skip ones are not tried.
	misses, skip int
}

func (c *choice) sent(p *piece) {
	if p.packed != nil {
		c.inTime++
	} else if p.packing || !p.tried && p.full() {
		c.inTime = 0
	}
}

func (c *choice) packed(shrunk bool) {
	if c.misses = min(c.misses+1, 5); shrunk {
		c.misses = 0
	}
	c.skip = 1<<c.misses - 1
}

// next method; kindPlain: none.
func (c *choice) next() kind {
	switch {
	case c.skip > 0:
		c.skip--
		return kindPlain
	case c.inTime >= proof || c.misses > 0: // zstd also shrinks data that has no repeats
		return kindZstd
	}
	return kindLZ4
}

// forced is the method that the settings name; 0: automatic.
func (l *link) forced() kind {
	for k, c := range compressions {
		if c == l.other.Settings.GetCompression() {
			return k
		}
	}
	return 0
}

func (p *piece) packable() bool { return p.bulk && !p.tried && len(p.plain) >= headerSize+leastPacked }

// awaitsPacker is never so with automatic compression: K6.
func (l *link) awaitsPacker(p *piece) bool {
	return (p.packing || p.packable()) && l.forced() > kindPlain
}

// pack hands pieces that wait to the packers. Automatic compression begins with the one that has most time: a packer
// that is short of processors would be too late for the first, every time.
func (l *link) pack() {
	if len(l.queue) == 0 {
		return
	}
	forced, order := l.forced(), slices.All[[]*piece]
	if forced == 0 {
		order = slices.Backward
	}
	for i, p := range order(l.queue[:min(len(l.queue), ahead)]) {
		if !p.packable() || i > 0 && !p.full() {
			continue
		}
		method := forced
		if method == kindPlain || !l.packers.await(l) {
			return
		}
		if method == 0 {
			method = l.choice.next()
		}
		if p.tried = true; method != kindPlain {
			l.startPacker(p, method)
		}
	}
}

func (l *link) startPacker(p *piece, method kind) {
	packer, out := l.packers.take(), l.Loop.Alloc(len(p.plain))
	p.packing, p.kind = true, method
	l.work.Go(func() {
		n := packer.pack(method, p.plain[headerSize:], out[headerSize:])
		_ = l.Loop.Do(func() {
			if p.packing = false; n > 0 {
				p.packed = out[:headerSize+n]
			} else {
				l.Loop.Free(out)
			}
			if p.dropped {
				p.free(l.Loop)
			}
			l.choice.packed(n > 0)
			l.packers.give(packer)
			l.soon()
		})
	})
}

// packers of a driver, which links get in turn.
type packers struct {
	idle    []*packer
	busy    int
	waiting []*link
}

// await says whether a packer is free. If none is, the link gets its turn later.
func (s *packers) await(l *link) bool {
	if s.busy == maxPackers && !slices.Contains(s.waiting, l) {
		s.waiting = append(s.waiting, l)
	}
	return s.busy < maxPackers
}

func (s *packers) take() *packer {
	s.busy++
	if len(s.idle) == 0 {
		return &packer{}
	}
	p := s.idle[len(s.idle)-1]
	s.idle = s.idle[:len(s.idle)-1]
	return p
}

func (s *packers) give(p *packer) {
	s.idle = append(s.idle, p)
	for s.busy--; s.busy < maxPackers && len(s.waiting) > 0; {
		l := s.waiting[0]
		if s.waiting = slices.Delete(s.waiting, 0, 1); !l.ended {
			l.pack()
			l.soon()
		}
	}
}

// A packer has the tables of both methods. One goroutine uses it at a time.
type packer struct {
	lz4     lz4.Compressor
	zstd    *zstd.Encoder
	scratch []byte
}

// pack plain into out, which is as long. It returns 0 unless that saves a sixteenth.
func (p *packer) pack(method kind, plain, out []byte) int {
	out = out[:len(plain)-len(plain)/16]
	if method == kindLZ4 {
		n, err := p.lz4.CompressBlock(plain, out[:len(out):len(out)])
		if err != nil {
			return 0
		}
		return n
	}
	if p.zstd == nil {
		// TLS checks the bytes. The options are valid.
		p.zstd, _ = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(bufferSize), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false),
			zstd.WithAllLitEntropyCompression(true))
	}
	if p.scratch = p.zstd.EncodeAll(plain, p.scratch[:0]); len(p.scratch) > len(out) {
		return 0
	}
	return copy(out, p.scratch)
}

// An unpacker works within the loop: it is several times as fast as a packer.
type unpacker struct{ zstd *zstd.Decoder }

// unpack fills plain exactly, and writes nothing beyond it: K4.
func (u *unpacker) unpack(method kind, packed, plain []byte) (err error) {
	n := 0
	if plain = plain[:len(plain):len(plain)]; method == kindLZ4 {
		n, err = lz4.UncompressBlock(packed, plain)
	} else {
		if u.zstd == nil {
			u.zstd, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(bufferSize),
				zstd.WithDecodeAllCapLimit(true)) // the options are valid
		}
		var out []byte
		out, err = u.zstd.DecodeAll(packed, plain[:0])
		n = len(out)
		copy(plain, out) // the decoder may have moved it
	}
	if err == nil && n != len(plain) {
		err = fmt.Errorf("it has %d bytes instead of %d", n, len(plain))
	}
	if err != nil {
		return fmt.Errorf("the other side has sent a piece that can't be decompressed: %w", err)
	}
	return nil
}
