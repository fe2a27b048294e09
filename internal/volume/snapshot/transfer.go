package snapshot

import (
	"bytes"
	"cmp"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	// depth of one transfer at its device, and its longest request.
	depth   = 64
	longest = 1 << 20
)

// A device takes requests.
type device func(*block.Request)

// A transfer is requests of a fiber that may be done in any order. Neighbours are joined.
type transfer struct {
	set        *Set
	to         device
	parts      []part
	sent, left int
	err        error
	choice     *block.Choice // of its reads
}

type part struct {
	op             block.Op
	flags          block.Flags
	offset, length int64
	data           []byte
}

func (t *transfer) read(b []byte, at int64) { t.add(part{block.Read, 0, at, int64(len(b)), b}) }

func (t *transfer) write(b []byte, at int64, flags block.Flags) {
	t.add(part{block.Write, flags, at, int64(len(b)), b})
}

func (t *transfer) add(p part) {
	if len(t.parts) > 0 {
		last := &t.parts[len(t.parts)-1]
		n := len(last.data)
		follows := last.op == p.op && last.flags == p.flags && last.offset+last.length == p.offset
		adjoins := p.data == nil || cap(last.data) >= n+len(p.data) && &last.data[:n+1][n] == &p.data[0]
		if follows && adjoins && last.length+p.length <= longest {
			last.length = last.length + p.length
			last.data = last.data[:n+len(p.data)]
			return
		}
	}
	t.parts = append(t.parts, p)
}

// run a transfer to its end, and return its first error.
func (s *Set) run(to device, t *transfer) error {
	t.set = s
	t.to = to
	t.left = len(t.parts)
	requests := make([]block.Request, min(t.left, depth))
	for i := range requests {
		t.send(&requests[i])
	}
	s.Until(func() bool { return t.left == 0 })
	return t.err
}

func (t *transfer) send(r *block.Request) {
	p := t.parts[t.sent]
	t.sent++
	*r = block.Request{Op: p.op, Flags: p.flags, Offset: p.offset, Length: p.length, Data: p.data, Owner: t}
	r.Choice = t.choice
	t.to(r)
}

// Completed implements [block.Owner].
func (t *transfer) Completed(r *block.Request) {
	t.err = cmp.Or(t.err, r.Err)
	t.left--
	if t.left == 0 {
		t.set.Wake()
	} else if t.sent < len(t.parts) {
		t.send(r)
	}
}

func (s *Set) do(to device, p part) error { return s.run(to, &transfer{parts: []part{p}}) }

func (s *Set) read(from device, b []byte, at int64) error {
	return s.do(from, part{block.Read, 0, at, int64(len(b)), b})
}

func (s *Set) flush(d device) error { return s.do(d, part{op: block.Flush}) }

// readPages serves a read with a function that reads whole pages only.
func (s *Set) readPages(r *block.Request, read func(b []byte, at int64) error) error {
	from := r.Offset / page * page
	to := pageCount(r.End()) * page
	if to-from == r.Length {
		return read(r.Data, from)
	}
	b := s.Loop.Alloc(int(to - from))
	defer s.Loop.Free(b)
	err := read(b, from)
	copy(r.Data, b[r.Offset-from:])
	return err
}

// pageCount is the number of pages that so many bytes take.
func pageCount(n int64) int64 { return (n + page - 1) / page }

func pageOf[N int | int64](b []byte, i N) []byte { return b[i*page : (i+1)*page] }

var zeroPage [page]byte

func isZero(b []byte) bool { return bytes.Equal(b, zeroPage[:]) }
