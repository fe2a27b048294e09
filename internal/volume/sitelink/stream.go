package sitelink

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// maxFrame is the most that a frame takes, without the bytes beside it.
	maxFrame = 256 << 10
	// grain in which zeroes are looked for.
	grain = 256
)

var zeroes [grain]byte

// An encoder turns frames into the stream.
type encoder struct{ scratch []byte }

// encode a frame and the bytes beside it. Their zeroes are only counted: the head of each batch has little else.
func (e *encoder) encode(f *replicapb.Frame, data []byte, write func([]byte)) error {
	b, err := proto.MarshalOptions{}.MarshalAppend(pair(e.scratch[:0], 0, 0), f)
	if err != nil {
		return err
	}
	if len(b)-8 > maxFrame || len(data) > replica.MaxData {
		return fmt.Errorf("a frame of %d bytes with %d beside it is too large for a link", len(b)-8, len(data))
	}
	e.scratch = pair(b[:0], len(b)-8, len(data))
	write(b)
	for len(data) > 0 {
		literal := span(data, false)
		zero := span(data[literal:], true)
		write(pair(b[:0], literal, zero))
		write(data[:literal])
		data = data[literal+zero:]
	}
	return nil
}

func pair(b []byte, first, second int) []byte {
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, uint32(first)), uint32(second))
}

// span of the grains at the beginning that are zero, or that are not.
func span(data []byte, zero bool) (n int) {
	for n < len(data) {
		g := data[n:min(n+grain, len(data))]
		if bytes.Equal(g, zeroes[:len(g)]) != zero {
			break
		}
		n += len(g)
	}
	return n
}

type memory interface {
	Alloc(n int) []byte
	Free(b []byte)
}

// A decoder turns the stream into frames, wherever it is cut.
type decoder struct {
	memory memory
	// state says what is being read, and want is the part of it that is missing.
	state int
	want  []byte
	pair  [8]byte
	// whole has the bytes beside the frame and then the frame. rest is the part of the former that no run has covered.
	whole, rest []byte
	beside      int
}

const (
	atStart = iota
	inLengths
	inBytes
	inRun
)

// decode more of the stream. It stops when deliver returns false.
func (d *decoder) decode(b []byte, deliver func(f *replicapb.Frame, data []byte) bool) error {
	for {
		n := copy(d.want, b)
		if d.want, b = d.want[n:], b[n:]; len(d.want) > 0 {
			return nil
		}
		first, second := binary.LittleEndian.Uint32(d.pair[:]), binary.LittleEndian.Uint32(d.pair[4:])
		switch {
		case d.state == atStart:
			d.state, d.want = inLengths, d.pair[:]
		case d.state == inLengths:
			if first > maxFrame || second > replica.MaxData {
				return fmt.Errorf("the other side has sent too large a frame: %d and %d bytes", first, second)
			}
			d.whole, d.beside = d.memory.Alloc(int(first+second)), int(second)
			d.state, d.rest, d.want = inBytes, d.whole[:second], d.whole[second:]
		case d.state == inRun:
			sum := uint64(first) + uint64(second)
			if sum == 0 || sum > uint64(len(d.rest)) {
				return fmt.Errorf("the other side has sent a run of %d bytes where %d are missing", sum, len(d.rest))
			}
			clear(d.rest[first:sum])
			d.state, d.want, d.rest = inBytes, d.rest[:first], d.rest[sum:]
		case len(d.rest) > 0:
			d.state, d.want = inRun, d.pair[:]
		default:
			f := &replicapb.Frame{}
			if err := proto.Unmarshal(d.whole[d.beside:], f); err != nil {
				return fmt.Errorf("the other side has sent a frame that can't be read: %w", err)
			}
			more := deliver(f, d.whole[:d.beside:d.beside])
			if d.release(); !more {
				return nil
			}
		}
	}
}

// release the memory of a frame.
func (d *decoder) release() {
	if d.whole != nil {
		d.memory.Free(d.whole)
	}
	*d = decoder{memory: d.memory}
}
