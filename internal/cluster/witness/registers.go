package witness

import (
	"cmp"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
)

// Registers that a point keeps apart from each other, two at most. While the
// points of a cluster are changed two are in force, that of the points before and
// that of the new ones, and each is a voter of its own. When a third begins, the lowest
// has ended for every node that may still lead (docs/design/witness.md), and never begins again (W10).
type Registers struct {
	parts  []*witnesspb.Part // in the order of their numbers
	oldest uint64            // lower ones have ended; 0: there were none
}

// keeper of registers: what an arbiter keeps of a cluster, or a record on a lock disk.
type keeper interface {
	GetRegister() uint64
	GetPromised() *witnesspb.Ballot
	GetAccepted() *witnesspb.Ballot
	GetValue() *witnesspb.Register
	GetBefore() *witnesspb.Part
	GetOldest() uint64
}

// Ended says whether a register is refused for ever by what is kept.
func Ended(k keeper, register uint64) bool {
	return register < cmp.Or(k.GetBefore().GetRegister(), k.GetOldest(), k.GetRegister())
}

// PartOf a register in what is kept, nil: there is none. It must not be changed.
func PartOf(k keeper, register uint64) *witnesspb.Part {
	switch register {
	case 0:
	case k.GetRegister():
		return &witnesspb.Part{Register: register, Promised: k.GetPromised(), Accepted: k.GetAccepted(), Value: k.GetValue()}
	case k.GetBefore().GetRegister():
		return k.GetBefore()
	}
	return nil
}

// RegistersOf what is kept, to be changed and kept again. They share its messages.
func RegistersOf(k keeper) Registers {
	r := Registers{oldest: cmp.Or(k.GetOldest(), k.GetRegister())}
	if k.GetBefore() != nil {
		r.parts = append(r.parts, k.GetBefore())
	}
	if k.GetRegister() != 0 {
		r.parts = append(r.parts, PartOf(k, k.GetRegister()))
	}
	return r
}

// Split them as they are kept: the newest (never nil), the one before (nil: none), and Kept.oldest.
func (r *Registers) Split() (newest, before *witnesspb.Part, oldest uint64) {
	switch n := len(r.parts); n {
	case 0:
		return &witnesspb.Part{}, nil, r.oldest
	case 1:
		return r.parts[0], nil, r.oldest
	default:
		return r.parts[n-1], r.parts[n-2], r.oldest
	}
}

// Begin a register that has not ended, empty unless it was begun before.
func (r *Registers) Begin(register uint64) *witnesspb.Part {
	p := r.part(register)
	if p == nil {
		p = &witnesspb.Part{Register: register}
		r.oldest = max(r.oldest, 1)
		r.add(p)
	}
	return p
}

func (r *Registers) part(register uint64) *witnesspb.Part {
	for _, p := range r.parts {
		if p.GetRegister() == register {
			return p
		}
	}
	return nil
}

func (r *Registers) add(p *witnesspb.Part) {
	r.parts = append(r.parts, p)
	slices.SortFunc(r.parts, func(a, b *witnesspb.Part) int { return cmp.Compare(a.GetRegister(), b.GetRegister()) })
	if len(r.parts) > 2 {
		r.end(r.parts[1].GetRegister())
	}
}

// end all that are lower.
func (r *Registers) end(below uint64) {
	r.oldest = max(r.oldest, below)
	r.parts = slices.DeleteFunc(r.parts, func(p *witnesspb.Part) bool { return p.GetRegister() < r.oldest })
}

// Join what an earlier run of the same keeper has promised: of each register the highest ballots.
func (r *Registers) Join(o Registers) {
	for _, p := range o.parts {
		mine := r.part(p.GetRegister())
		if mine == nil {
			r.add(p)
			continue
		}
		if Compare(p.GetPromised(), mine.GetPromised()) > 0 {
			mine.Promised = p.Promised
		}
		if Compare(p.GetAccepted(), mine.GetAccepted()) > 0 {
			mine.Accepted, mine.Value = p.Accepted, p.Value
		}
	}
	r.end(o.oldest)
}
