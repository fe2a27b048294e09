package host

import (
	"sync"
)

// A State is something that agents keep on each host between their calls, such as a watcher. Declare it as a variable
// of the package.
type State[T any] struct {
	// New makes it, when an agent first asks for it.
	New func(*Host) T
	// Forget, if set, drops what it has of a resource that is not managed any more.
	Forget func(T, Key)
	// Close, if set, ends it after the host's last call.
	Close func(T)
}

// Of returns what a host keeps.
func (s *State[T]) Of(h *Host) T {
	h.states.mu.Lock()
	defer h.states.mu.Unlock()
	if kept, ok := h.states.byDeclaration[s]; ok {
		return kept.(T)
	}
	made := s.New(h)
	if h.states.byDeclaration == nil {
		h.states.byDeclaration = map[any]any{}
	}
	h.states.byDeclaration[s] = made
	if s.Forget != nil {
		h.states.forgetters = append(h.states.forgetters, func(k Key) { s.Forget(made, k) })
	}
	switch {
	case s.Close == nil:
	case h.states.closed: // a call that hung in the kernel has come back
		s.Close(made)
	default:
		h.states.closers = append(h.states.closers, func() { s.Close(made) })
	}
	return made
}

// states are those that one host has made.
type states struct {
	mu            sync.Mutex
	byDeclaration map[any]any
	forgetters    []func(Key)
	closers       []func()
	closed        bool
}

func (s *states) forget(k Key) {
	s.mu.Lock()
	forgetters := s.forgetters
	s.mu.Unlock()
	for _, forget := range forgetters {
		forget(k)
	}
}

func (s *states) close() {
	s.mu.Lock()
	s.closed = true
	closers := s.closers
	s.mu.Unlock()
	for _, end := range closers {
		end()
	}
}
