package nbd

import (
	"errors"
	"slices"
)

// A session can go on in another process, which gets its socket: N6. What the
// client has asked for and was begun is answered first.

// Part with the client, for another process. One that still negotiates, or reads bitmaps, is ended.
func (s *Session) Part() {
	bitmaps := slices.ContainsFunc(s.selected, func(c metaContext) bool { return c.id != allocationID })
	if s.phase != phaseTransmission || bitmaps {
		s.Close()
		return
	}
	s.parting = true
	s.leave()
	s.ready()
}

// Parted: everything that was begun has its reply. If the caller has no Space any more, State is all that is left.
func (s *Session) Parted() bool {
	return s.parting && s.phase == phaseTransmission && s.requests == 0 && s.next.empty() && s.sending.empty()
}

const stateVersion = 1

// What a client has asked for while it negotiated.
const (
	stateStructured = 1 << iota
	stateExtended
	stateContext
)

// State of a session that has parted, for [Resume]. It has what the client has sent and nobody has understood.
func (s *Session) State() []byte {
	flags := byte(0)
	for flag, is := range map[byte]bool{stateStructured: s.structured, stateExtended: s.extended, stateContext: s.context != nil} {
		if is {
			flags |= flag
		}
	}
	return append(be.AppendUint64([]byte{stateVersion, flags}, uint64(s.skip)), s.input[s.begin:s.end]...)
}

// Resume a session of another process with the same export.
func Resume(config Config, export *Export, state []byte) (*Session, error) {
	const header = 10
	if len(state) < header || state[0] != stateVersion || len(state)-header > inputSize {
		return nil, errors.New("this client was handed over by an incompatible release")
	}
	s := Kernel(config, export)
	s.structured, s.extended = state[1]&stateStructured != 0, state[1]&stateExtended != 0
	if state[1]&stateContext != 0 {
		s.context, s.selected = export, []metaContext{{allocationID, allocation}}
	}
	s.skip = int64(be.Uint64(state[2:]))
	s.end = copy(s.input, state[header:])
	s.understand()
	return s, nil
}
