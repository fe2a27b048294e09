package nbd

import (
	"slices"
	"strings"
)

// clientFlags answers the greeting.
func (s *Session) clientFlags(b []byte) int {
	if len(b) < 4 {
		return 0
	}
	flags := be.Uint32(b)
	if flags&^(flagFixedNewstyle|flagNoZeroes) != 0 {
		s.fail("unknown client flags %#x", flags)
		return 0
	}
	s.noZeroes = flags&flagNoZeroes != 0
	s.phase = phaseOptions
	return 4
}

// option takes one of them, if it is whole.
func (s *Session) option(b []byte) int {
	const header = optionHeader
	if len(b) < header {
		return 0
	}
	option, length := be.Uint32(b[8:]), be.Uint32(b[12:])
	switch {
	case be.Uint64(b) != magicOption:
		s.fail("option with magic %#x", be.Uint64(b))
		return 0
	case length > mostOption:
		s.fail("option %d of %d bytes", option, length)
		return 0
	case len(b) < header+int(length):
		return 0
	}
	data := b[header : header+int(length)]
	switch {
	case option == optAbort:
		s.answer(option, repAck, nil)
		s.Close()
	case s.NeedTLS && !s.secure && option == optExportName:
		s.fail("the client wants an export before it has started TLS")
		return 0
	case s.NeedTLS && !s.secure && option != optStartTLS:
		s.refuse(option, repTLSRequired, "start TLS first")
	case option == optExportName:
		s.exportName(string(data))
	case option == optInfo || option == optGo:
		s.info(option, data)
	case option == optListContext || option == optSetContext:
		s.contexts(option, data)
	case option != optList && option != optStartTLS && option != optStructured && option != optExtended:
		s.refuse(option, repUnsupported, "")
	case length != 0:
		s.refuse(option, repInvalid, "this option has no data")
	case option == optList:
		for _, e := range s.Exports() {
			data := be.AppendUint32(nil, uint32(len(e.Name)))
			s.answer(option, repServer, append(append(data, e.Name...), e.Description...))
		}
		s.answer(option, repAck, nil)
	case option == optStartTLS:
		switch {
		case s.secure:
			s.refuse(option, repInvalid, "TLS is on already")
		case !s.NeedTLS:
			s.refuse(option, repPolicy, "this socket has no TLS")
		case len(b) > header:
			// What came in the clear must not count as if it had come through TLS.
			s.fail("bytes between STARTTLS and TLS")
			return 0
		default:
			s.answer(option, repAck, nil)
			s.phase = phaseTLS
		}
	case option == optStructured:
		if s.extended {
			s.refuse(option, repExtended, "extended headers are on already")
			break
		}
		s.structured = true
		s.answer(option, repAck, nil)
	case option == optExtended:
		s.extended, s.structured = true, true
		s.answer(option, repAck, nil)
	}
	return header + int(length)
}

func (s *Session) answer(option, reply uint32, data []byte) {
	b := be.AppendUint64(make([]byte, 0, 20+len(data)), magicReply)
	b = be.AppendUint32(b, option)
	b = be.AppendUint32(b, reply)
	b = be.AppendUint32(b, uint32(len(data)))
	s.say(append(b, data...))
}

func (s *Session) refuse(option, reply uint32, why string) { s.answer(option, reply, []byte(why)) }

func (s *Session) find(name string) *Export { return Find(s.Exports(), name) }

// Find an export by its name. The empty one stands for the first.
func Find(all []*Export, name string) *Export {
	if name == "" && len(all) > 0 {
		return all[0]
	}
	if i := slices.IndexFunc(all, func(e *Export) bool { return e.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

func (s *Session) flags(e *Export) uint16 {
	info := e.Device.Info()
	flags := uint16(hasFlags | hasFlush | hasFUA | hasTrim | hasWriteZeroes | hasMultiConn | hasCache | hasFastZero)
	if e.ReadOnly || info.ReadOnly {
		flags |= hasReadOnly
	}
	if info.Rotating {
		flags |= hasRotational
	}
	if s.structured {
		flags |= hasDF
	}
	if s.extended {
		flags |= hasPayload
	}
	return flags
}

// exportName is the old way in: it knows no errors.
func (s *Session) exportName(name string) {
	e := s.find(name)
	if e == nil || s.extended {
		s.fail("no export %q for a client that can't be told", name)
		return
	}
	b := be.AppendUint64(nil, uint64(e.Device.Info().Size))
	b = be.AppendUint16(b, s.flags(e))
	if !s.noZeroes {
		b = append(b, make([]byte, 124)...)
	}
	s.say(b)
	s.begins(e)
}

func (s *Session) begins(e *Export) {
	s.export, s.phase = e, phaseTransmission
	if s.context != e {
		s.context, s.selected = nil, nil
	}
}

// info answers INFO and GO.
func (s *Session) info(option uint32, data []byte) {
	name, rest, ok := text(data)
	if !ok || len(rest) < 2 || len(rest) != 2+2*int(be.Uint16(rest)) {
		s.refuse(option, repInvalid, "the lengths in this option do not fit")
		return
	}
	e := s.find(name)
	if e == nil && option == optGo && s.Open != nil {
		var err error
		if e, err = s.Open(name); err != nil {
			s.refuse(option, repPolicy, err.Error())
			return
		}
	}
	if e == nil {
		s.refuse(option, repUnknown, "there is no such export")
		return
	}
	device := e.Device.Info()
	b := be.AppendUint16(nil, infoExport)
	b = be.AppendUint64(b, uint64(device.Size))
	s.answer(option, repInfo, be.AppendUint16(b, s.flags(e)))
	for rest = rest[2:]; len(rest) > 0; rest = rest[2:] {
		switch be.Uint16(rest) {
		case infoName:
			s.answer(option, repInfo, append(be.AppendUint16(nil, infoName), e.Name...))
		case infoHoles:
			if device.Sparse {
				s.answer(option, repInfo, be.AppendUint16(nil, infoHoles))
			}
		case infoDescription:
			if e.Description != "" {
				s.answer(option, repInfo, append(be.AppendUint16(nil, infoDescription), e.Description...))
			}
		}
	}
	b = be.AppendUint16(nil, infoBlockSize)
	b = be.AppendUint32(b, uint32(device.BlockSize))
	b = be.AppendUint32(b, 4096)
	s.answer(option, repInfo, be.AppendUint32(b, MaxPayload))
	s.answer(option, repAck, nil)
	if option == optGo {
		s.begins(e)
	}
}

// text takes a string and its length off the front.
func text(b []byte) (s string, rest []byte, ok bool) {
	const most = 4096
	if len(b) < 4 {
		return "", nil, false
	}
	n := be.Uint32(b)
	if n > most || int(n) > len(b)-4 || strings.ContainsRune(string(b[4:4+n]), 0) {
		return "", nil, false
	}
	return string(b[4 : 4+n]), b[4+n:], true
}
