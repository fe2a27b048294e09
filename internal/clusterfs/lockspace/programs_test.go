package lockspace_test

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plock"
)

// Programs lock bytes of two small files. The model keeps each byte apart, and shares no code with the cores.

const (
	files = 2
	bytes = 3
)

type strength int

const (
	unlocked strength = iota
	shared
	exclusive
)

// program is a process with one thread.
type program struct {
	owner uint64
	// has is what it may rely on.
	has [files][bytes]strength
	// in is the call that it is in, and before what it had then; nil: it is in none.
	in        *plock.Op
	before    [files][bytes]strength
	cancelled bool
}

func strengthOf(op plock.Op) strength {
	switch {
	case op.Kind == plock.Unlock:
		return unlocked
	case op.Exclusive:
		return exclusive
	}
	return shared
}

func (m *machine) runProgram(name string) {
	s, w := m.spaces[name], m.w
	if s == nil || !s.mounted || s.leaving {
		return
	}
	for len(s.programs) < 2 {
		s.spawn()
	}
	p := s.programs[w.IntN(len(s.programs))]
	first := w.Uint64N(bytes)
	op := plock.Op{Inode: w.Uint64N(files), First: first, Last: first + w.Uint64N(bytes-first), Kind: plock.Lock}
	switch choice := w.IntN(20); {
	case p.in != nil && (!p.in.Wait || p.cancelled || choice > 3):
	case choice < 2:
		s.kill(p)
	case p.in != nil: // a signal, as in Linux 6.12
		op = *p.in
		op.Kind, op.Wait, p.cancelled = plock.Cancel, false, true
		s.unread = append(s.unread, op)
	case choice < 7:
		op.Kind = plock.Unlock
		s.call(p, op)
	case choice < 9:
		op.Kind, op.Exclusive = plock.Test, true
		s.call(p, op)
	default:
		op.Exclusive, op.Wait = w.IntN(2) == 0, w.IntN(2) == 0
		s.call(p, op)
	}
}

func (s *kernelSpace) spawn() *program {
	s.host.counter++
	p := &program{owner: uint64(s.host.counter)}
	s.programs = append(s.programs, p)
	return p
}

func (s *kernelSpace) call(p *program, op plock.Op) {
	op.Space, op.Owner, op.Pid = s.id, p.owner, uint32(p.owner)
	p.in, p.before, p.cancelled = &op, p.has, false
	for i := op.First; i <= op.Last && op.Kind != plock.Test; i++ {
		p.has[op.Inode][i] = min(p.has[op.Inode][i], strengthOf(op))
	}
	s.unread = append(s.unread, op)
}

// kill a program as Linux 6.1 does: the kernel forgets its wait, and closes its files.
func (s *kernelSpace) kill(p *program) {
	waits := func(op plock.Op) bool { return op.Owner == p.owner }
	s.unread, s.unanswered = slices.DeleteFunc(s.unread, waits), slices.DeleteFunc(s.unanswered, waits)
	s.programs = slices.DeleteFunc(s.programs, func(other *program) bool { return other == p })
	for inode := range uint64(files) {
		s.unread = append(s.unread, plock.Op{
			Kind: plock.Unlock, Close: true, Space: s.id, Owner: p.owner, Inode: inode, Last: 1<<63 - 1,
		})
	}
}

// passOp lets the daemon read one op, and says whether there was one.
func (m *machine) passOp(name string) bool {
	s := m.spaces[name]
	if s == nil || len(s.unread) == 0 {
		return false
	}
	op := s.unread[0]
	if s.unread = s.unread[1:]; !op.Close {
		s.unanswered = append(s.unanswered, op)
	}
	m.daemon().Lock(op)
	return true
}

// Answer finds the request as the kernel does: one that waits by its fields, any other by its place.
func (m *machine) Answer(answer plock.Op) {
	for _, s := range m.spaces {
		if s.id != answer.Space || s.leaving {
			continue
		}
		i := slices.IndexFunc(s.unanswered, func(op plock.Op) bool {
			op.Result = answer.Result
			return op == answer || !op.Wait && !answer.Wait
		})
		if i < 0 && answer.Wait {
			return
		}
		if i < 0 || s.unanswered[i].Owner != answer.Owner || s.unanswered[i].Kind != answer.Kind {
			violate("P3: %s answers %+v while %+v wait", m.name, answer, s.unanswered)
		}
		s.unanswered = slices.Delete(s.unanswered, i, i+1)
		if i := slices.IndexFunc(s.programs, func(p *program) bool { return p.owner == answer.Owner }); i >= 0 {
			s.wake(s.programs[i], answer)
		}
	}
}

func (s *kernelSpace) wake(p *program, answer plock.Op) {
	seen := s.host.w.seen
	switch {
	case answer.Kind == plock.Cancel && answer.Result != 0:
		if p.cancelled = false; p.in.Kind == plock.Cancel { // else the lock's own answer is to come
			p.in = nil
		}
		return
	case answer.Kind == plock.Cancel:
		s.unanswered = slices.DeleteFunc(s.unanswered, func(op plock.Op) bool { return op == *p.in })
		p.has = p.before
		seen["cancel"]++
	case answer.Kind == plock.Test:
	case answer.Result == -int32(clusterfs.EAGAIN) && !answer.Wait:
		p.has = p.before
		seen["refusal"]++
	case answer.Result != 0:
		violate("a program on %s gets the error %d", s.host.name, -answer.Result)
	default:
		for i := answer.First; i <= answer.Last; i++ {
			p.has[answer.Inode][i] = strengthOf(answer)
		}
		seen["lock or unlock"]++
	}
	// The kernel lets it go on only when it has the answer to its cancellation too.
	p.in = nil
	if p.cancelled && answer.Kind != plock.Cancel {
		p.in = &plock.Op{Kind: plock.Cancel}
	}
	s.checkExclusion(p)
}

// checkExclusion is P1. The programs of a node that was shut out count no more.
func (s *kernelSpace) checkExclusion(p *program) {
	for _, m := range s.host.w.machines {
		o := m.spaces[s.name]
		if o == nil || !o.mayWrite() || m.leaseOver || !s.mayWrite() {
			continue
		}
		for _, other := range o.programs {
			for i := range files * bytes {
				if a, b := p.has[i/bytes][i%bytes], other.has[i/bytes][i%bytes]; other != p && a*b >= exclusive {
					violate("P1: programs on %s and %s have both locked byte %d", s.host.name, m.name, i)
				}
			}
		}
	}
}
