package nbd

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// request of a client on its way.
type request struct {
	block.Request
	s       *Session
	cookie  uint64
	offset  uint64 // as the client said it
	command uint16
	one     bool   // status of one extent
	only    uint32 // status of these contexts, by their numbers; 0: all
	filled  int    // bytes of a write's payload
	charge  int64
	next    *request
	// bitmaps for the reply to a request for status, by context.
	bitmaps map[uint32][]Run
}

func (s *Session) take() *request {
	r := s.free
	if r == nil {
		r = &request{s: s}
		r.Owner = r
	} else {
		s.free = r.next
	}
	r.next = nil
	s.requests++
	return r
}

// drop a request that gets no reply.
func (s *Session) drop(r *request) {
	s.requests--
	charge := r.charge
	s.put(r)
	s.refund(charge)
}

func (s *Session) put(r *request) {
	r.Data, r.Err, r.charge, r.filled = nil, nil, 0, 0
	r.bitmaps = nil
	r.next, s.free = s.free, r
}

// request takes one from the client; 0: it is not whole, or there is no room for it.
func (s *Session) request(b []byte) int {
	header, magic := 28, uint32(magicRequest)
	if s.extended {
		header, magic = 32, magicExtended
	}
	if len(b) < header || s.requests >= mostRequests || s.bytes >= s.most() {
		return 0
	}
	if be.Uint32(b) != magic {
		s.fail("request with magic %#x", be.Uint32(b))
		return 0
	}
	flags, command, cookie, offset := be.Uint16(b[4:]), be.Uint16(b[6:]), be.Uint64(b[8:]), be.Uint64(b[16:])
	var length, payload uint64
	if s.extended {
		length = be.Uint64(b[24:])
		// QEMU 10 leaves the flag out of its writes, and its own server accepts that.
		if flags&cmdPayload != 0 || command == cmdWrite {
			payload = length
		}
	} else {
		length = uint64(be.Uint32(b[24:]))
		if command == cmdWrite {
			payload = length
		}
	}
	if payload > MaxPayload {
		s.fail("request with %d bytes", payload)
		return 0
	}
	if command == cmdDisconnect {
		if told := s.Export().Disconnected; told != nil {
			told()
		}
		s.Close()
		return 0
	}
	var only uint32
	if command == cmdBlockStatus && payload > 0 {
		// The payload is small and part of the header; one that is not is passed over.
		if payload >= 12 && payload <= 12+4*mostBitmaps && payload%4 == 0 {
			if header += int(payload); len(b) < header {
				return 0
			}
			length, payload = be.Uint64(b[32:]), 0
			if only = s.filter(b[40:header]); only == 0 {
				length = 0 // refused below
			}
			flags &^= cmdPayload
		}
	}

	need := payload
	if command == cmdRead && length <= MaxPayload {
		need = length
	}
	if !s.affords(int64(need)) {
		return 0
	}
	if need > 0 && s.Has != nil && !s.Has(int(need)) {
		s.starved = true
		return 0
	}
	r := s.take()
	r.cookie, r.offset, r.command, r.one, r.only = cookie, offset, command, flags&cmdOne != 0, only
	if e := s.translate(r, flags, length); e != 0 {
		s.skip = int64(payload)
		s.finish(r, e)
		return header
	}
	if r.Op == block.Read || r.Op == block.Write {
		if r.Data = s.alloc(int(r.Length)); r.Data == nil {
			s.skip = int64(payload)
			s.finish(r, errMemory)
			return header
		}
		s.charge(r, r.Length)
	}
	switch {
	case r.Op == block.Write:
		s.writing = r
	case command == cmdCache: // nothing to do: the kernel below has no cache either
		s.finish(r, 0)
	default:
		s.submit(r)
	}
	return header
}

func (s *Session) alloc(n int) []byte {
	if s.Alloc != nil {
		return s.Alloc(n)
	}
	return s.Loop.Alloc(n)
}

func (s *Session) most() int64 {
	if s.Most > 0 {
		return s.Most
	}
	return mostBytes
}

// translate a command into a request; not 0: it can't be done, and the device must not see it.
func (s *Session) translate(r *request, flags uint16, length uint64) uint32 {
	allowed := uint16(cmdFUA)
	r.Flags, r.Extents = 0, r.Extents[:0]
	if flags&cmdFUA != 0 {
		r.Flags = block.FUA
	}
	switch r.command {
	case cmdRead:
		r.Op = block.Read
		if s.structured {
			allowed |= cmdDF // there is never more than one chunk
		}
	case cmdWrite:
		r.Op = block.Write
		if s.extended {
			allowed |= cmdPayload
		}
	case cmdFlush:
		r.Op = block.Flush
	case cmdTrim:
		// What a mirror has trimmed must read alike on all copies: it is zeroed, if that costs little.
		r.Op = block.Zero
		r.Flags |= block.Unmap | block.Fast | block.Hint
	case cmdWriteZeroes:
		r.Op = block.Zero
		allowed |= cmdNoHole | cmdFast
		if flags&cmdNoHole == 0 {
			r.Flags |= block.Unmap
		}
		if flags&cmdFast != 0 {
			r.Flags |= block.Fast
		}
	case cmdBlockStatus:
		r.Op = block.Status
		allowed |= cmdOne
		if s.context == nil {
			return errInvalid
		}
	case cmdHoles:
		r.Op = block.Status
		length *= holesUnit
		if s.structured {
			return errInvalid
		}
	case cmdCache:
		r.Op = block.Status // as far as the check is concerned
	default:
		return errInvalid
	}
	if flags&^allowed != 0 || r.Op <= block.Write && length > MaxPayload || length > 1<<62 || r.offset > 1<<62 {
		return errInvalid
	}
	r.Offset, r.Length = int64(r.offset), int64(length)
	if r.Op == block.Flush {
		r.Offset, r.Length = 0, 0
	}
	info := s.export.Device.Info()
	info.ReadOnly = info.ReadOnly || s.export.ReadOnly
	return errorOf(info.Check(&r.Request))
}

func (s *Session) submit(r *request) {
	s.flying++
	s.export.Device.Submit(&r.Request)
}

// Completed implements [block.Owner].
func (r *request) Completed(*block.Request) {
	s := r.s
	if r.command == cmdBlockStatus && r.Err == nil {
		s.askBitmaps(r, s.selected)
		return
	}
	s.flying--
	e := errorOf(r.Err)
	if r.command == cmdTrim && e == errUnsupported {
		e = 0 // it was a hint
	}
	s.finish(r, e)
}

// finish a request with its reply.
func (s *Session) finish(r *request, e uint32) {
	if s.phase == phaseClosed {
		if r.Data != nil {
			s.Loop.Free(r.Data)
		}
		s.drop(r)
		s.ready() // it may have been the last
		return
	}
	h := s.head()
	var data []byte
	switch {
	case r.command == cmdRead && e == 0:
		data = r.Data
		if s.structured {
			h = be.AppendUint64(s.chunk(h, r, chunkData, 8+len(data)), r.offset)
		} else {
			h = simple(h, r, 0)
		}
	case r.command == cmdBlockStatus && e == 0:
		h, data = s.status(h, r)
	case r.command == cmdHoles && e == 0:
		h, data = simple(h, r, 0), encodeHoles(r.Extents)
	case e == 0 && s.extended:
		h = s.chunk(h, r, chunkNone, 0)
	case e != 0 && (s.extended || s.structured && r.command == cmdRead):
		h = be.AppendUint16(be.AppendUint32(s.chunk(h, r, chunkError, 6), e), 0)
	default:
		h = simple(h, r, e)
	}
	s.reply(r, h, data)
	if r.Data != nil {
		if data != nil {
			s.next.data = append(s.next.data, r.Data)
		} else {
			s.Loop.Free(r.Data)
		}
	}
	s.put(r)
}

func simple(h []byte, r *request, e uint32) []byte {
	return be.AppendUint64(be.AppendUint32(be.AppendUint32(h, magicSimple), e), r.cookie)
}

// chunk is the header of a reply of one chunk.
func (s *Session) chunk(h []byte, r *request, kind uint16, length int) []byte {
	if s.extended {
		h = be.AppendUint32(h, magicChunk)
	} else {
		h = be.AppendUint32(h, magicStructured)
	}
	h = be.AppendUint16(h, chunkDone)
	h = be.AppendUint16(h, kind)
	h = be.AppendUint64(h, r.cookie)
	if s.extended {
		return be.AppendUint64(be.AppendUint64(h, r.offset), uint64(length))
	}
	return be.AppendUint32(h, uint32(length))
}
