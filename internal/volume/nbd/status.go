package nbd

import (
	"fmt"
	"slices"
	"strings"
)

// Bitmaps know what has changed on a device since moments that have names.
type Bitmaps interface {
	// Bitmaps are those names.
	Bitmaps() []string
	// Changed calls done, within the loop, with one or more runs from offset on. They may end early, and only the first
	// most of them are used. What is not known has changed.
	Changed(name string, offset, length int64, most int, done func([]Run))
}

// A Run is so many bytes that have all changed, or all not.
type Run struct {
	Length  int64
	Changed bool
}

const (
	allocation   = "base:allocation"
	allocationID = 1
	// dirtyBitmap and a name is a context as QEMU and its backup tools know it. Their numbers follow allocationID.
	dirtyBitmap = "qemu:dirty-bitmap:"
	stateDirty  = 1

	// mostBitmaps of one client, and mostRuns of each in one reply, bound its memory: N2.
	mostBitmaps = 16
	mostRuns    = 256
)

// contexts answers LIST_META_CONTEXT and SET_META_CONTEXT.
func (s *Session) contexts(option uint32, data []byte) {
	list := option == optListContext
	if !list {
		s.context, s.selected = nil, nil
	}
	name, queries, ok := parseQueries(data)
	switch e := s.find(name); {
	case !ok:
		s.refuse(option, repInvalid, "the lengths in this option do not fit")
	case !s.structured:
		s.refuse(option, repInvalid, "ask for structured replies first")
	case e == nil:
		s.refuse(option, repUnknown, "there is no such export")
	default:
		found := e.matching(queries, list)
		if !list && len(found) > 0 {
			if found[len(found)-1].id > allocationID+mostBitmaps {
				s.refuse(option, repPolicy, fmt.Sprintf("a connection has at most %d bitmaps", mostBitmaps))
				return
			}
			s.context, s.selected = e, found
		}
		for _, c := range found {
			if list {
				c.id = 0
			}
			s.answer(option, repContext, append(be.AppendUint32(nil, c.id), c.name...))
		}
		s.answer(option, repAck, nil)
	}
}

func parseQueries(data []byte) (export string, queries []string, ok bool) {
	export, rest, ok := text(data)
	if !ok || len(rest) < 4 {
		return "", nil, false
	}
	n, rest := be.Uint32(rest), rest[4:]
	for range n {
		var query string
		if query, rest, ok = text(rest); !ok {
			return "", nil, false
		}
		queries = append(queries, query)
	}
	return export, queries, len(rest) == 0
}

// A metaContext is one kind of block status.
type metaContext struct {
	id   uint32
	name string
}

// matching contexts of the export. A list may ask for whole namespaces, or with no query for everything.
func (e *Export) matching(queries []string, list bool) (found []metaContext) {
	matches := func(name string) bool {
		return list && len(queries) == 0 || slices.ContainsFunc(queries, func(q string) bool {
			return q == name || list && strings.HasSuffix(q, ":") && strings.HasPrefix(name, q)
		})
	}
	if matches(allocation) {
		found = append(found, metaContext{allocationID, allocation})
	}
	if e.Bitmaps == nil {
		return found
	}
	id := uint32(allocationID)
	for _, name := range e.Bitmaps.Bitmaps() {
		if matches(dirtyBitmap + name) {
			id++
			found = append(found, metaContext{id, dirtyBitmap + name})
		}
	}
	return found
}

// filter is the set of contexts that a request names; 0: one of them was not selected, or is named twice.
func (s *Session) filter(ids []byte) (set uint32) {
	for ; len(ids) > 0; ids = ids[4:] {
		id := be.Uint32(ids)
		if set&(1<<id) != 0 || !slices.ContainsFunc(s.selected, func(c metaContext) bool { return c.id == id }) {
			return 0
		}
		set |= 1 << id
	}
	return set
}

func (r *request) wants(c metaContext) bool { return r.only == 0 || r.only&(1<<c.id) != 0 }

// askBitmaps among some contexts, one after the other, and then answer a request for status.
func (s *Session) askBitmaps(r *request, left []metaContext) {
	i := slices.IndexFunc(left, func(c metaContext) bool { return c.id != allocationID && r.wants(c) })
	if i < 0 || s.phase == phaseClosed {
		s.flying--
		s.finish(r, 0)
		return
	}
	most := mostRuns
	if r.one {
		most = 1
	}
	name := strings.TrimPrefix(left[i].name, dirtyBitmap)
	s.export.Bitmaps.Changed(name, int64(r.offset), r.Length, most, func(runs []Run) {
		if r.bitmaps == nil {
			r.bitmaps = map[uint32][]Run{}
		}
		r.bitmaps[left[i].id] = runs[:min(len(runs), most)]
		s.askBitmaps(r, left[i+1:])
	})
}

// status is the reply to a request for it, one chunk for each context. The first header is appended to h.
func (s *Session) status(h []byte, r *request) (head, rest []byte) {
	kind := uint16(chunkStatus)
	if s.extended {
		kind = chunkStatusExt
	}
	const flagsAt = 4
	var b []byte
	last, header := 0, 0
	for _, c := range s.selected {
		if r.wants(c) {
			payload := s.describe(c, r)
			last = len(b)
			b = s.chunk(b, r, kind, len(payload))
			be.PutUint16(b[last+flagsAt:], 0)
			header, b = len(b)-last, append(b, payload...)
		}
	}
	be.PutUint16(b[last+flagsAt:], chunkDone)
	return append(h, b[:header]...), b[header:]
}

// A run of bytes with the same status.
type run struct {
	length int64
	flags  uint32
}

func (s *Session) describe(c metaContext, r *request) []byte {
	var runs []run
	if c.id == allocationID {
		runs = allocated(r)
	} else {
		runs = changed(r.bitmaps[c.id])
	}
	if r.one {
		runs = runs[:1]
	}
	b := be.AppendUint32(nil, c.id)
	if s.extended {
		b = be.AppendUint32(b, uint32(len(runs)))
	}
	for _, e := range runs {
		if s.extended {
			b = be.AppendUint64(be.AppendUint64(b, uint64(e.length)), uint64(e.flags))
		} else {
			b = be.AppendUint32(be.AppendUint32(b, uint32(e.length)), e.flags)
		}
	}
	return b
}

func allocated(r *request) []run {
	if len(r.Extents) == 0 {
		panic(fmt.Sprintf("nbd: a device says nothing about %d bytes at %d", r.Length, r.Offset))
	}
	runs := make([]run, len(r.Extents))
	for i, e := range r.Extents {
		if runs[i].length = e.Length; e.Hole {
			runs[i].flags |= stateHole
		}
		if e.Zero {
			runs[i].flags |= stateZero
		}
	}
	return runs
}

func changed(bitmap []Run) []run {
	runs := make([]run, len(bitmap))
	for i, r := range bitmap {
		if runs[i].length = r.Length; r.Changed {
			runs[i].flags = stateDirty
		}
	}
	return runs
}
