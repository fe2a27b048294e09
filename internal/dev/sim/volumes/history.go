package volumes

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const users = 3 // on each node that has the volume

// history is what users have asked of each block, and were told: V1.
type history struct {
	w       *world
	clock   int64
	blocks  []past
	session *follow // that writes alone, if nodes do not share
	// unended writes of nodes that have stopped using a shared volume.
	unended []*user
	// refused writes by value: their users got an error.
	refused map[uint64]bool
}

// past of one block.
type past struct {
	all []porcupine.Operation
	// before a node began to write alone the block had one of these.
	before []uint64
	// writes of all nodes, by which snapshots are judged.
	writes []*written
}

// written by a node. If it writes alone, what was acknowledged and not flushed may be lost with that node, and nothing
// else.
type written struct {
	block     int
	value     uint64
	call, end int64 // end: acknowledged then; 0: not
	flushed   int64 // known to be durable since then; 0: not
}

// access of one block: a read or a write of a value, or the end of who wrote alone, which leaves any of some values.
type access struct {
	write  bool
	maybe  bool // it has failed, or nobody knows
	stable bool // what is read stays, whatever fails
	value  uint64
	left   []uint64
}

func (a access) String() string {
	switch {
	case a.left != nil:
		return fmt.Sprintf("may be any of %v", a.left)
	case a.maybe:
		return fmt.Sprintf("write %d, perhaps", a.value)
	case a.write:
		return fmt.Sprintf("write %d", a.value)
	}
	return fmt.Sprintf("read %d", a.value)
}

// register is a block: one of the values that it may have.
var register = porcupine.Model{
	Init: func() any { return []uint64{0} },
	Step: func(state, input, _ any) (bool, any) {
		switch a := input.(access); {
		case a.left != nil:
			return true, a.left
		case a.maybe:
			return true, append([]uint64{a.value}, state.([]uint64)...)
		case a.write, a.stable && slices.Contains(state.([]uint64), a.value):
			return true, []uint64{a.value}
		default:
			return slices.Contains(state.([]uint64), a.value), state
		}
	},
	Equal:             func(a, b any) bool { return slices.Equal(a.([]uint64), b.([]uint64)) },
	DescribeOperation: func(input, _ any) string { return fmt.Sprint(input) },
}

func (h *history) tick() int64 { h.clock++; return h.clock }

// A user asks one thing after the other.
type user struct {
	block.Request
	f       *follow
	first   int
	n       int
	call    int64
	written []*written
	busy    bool
	lapsed  bool // its write was on its way when the only copy lost its power
	done    time.Duration
	since   time.Duration
}

// begin to use the volume.
func (f *follow) begin() {
	h := &f.d.w.history
	f.begun = h.tick()
	for range users {
		u := &user{f: f}
		u.Owner = u
		f.users = append(f.users, u)
		u.next()
	}
}

func (u *user) next() {
	w := u.f.d.w
	u.f.d.later(time.Duration(w.luck.Int64N(int64(60*time.Millisecond))), u.ask)
}

func (u *user) ask() {
	f := u.f
	w := f.d.w
	if f.over {
		return
	}
	u.n = 1 + w.luck.IntN(3)
	u.first = w.luck.IntN(blocks - u.n + 1)
	if w.luck.IntN(2) == 0 {
		u.first %= 4 // some blocks are hot
	}
	if w.shared && w.history.locked(u) {
		u.next()
		return
	}
	u.Offset, u.Length, u.Flags, u.Data = int64(u.first)*blockSize, int64(u.n)*blockSize, 0, nil
	u.written = nil
	h := &w.history
	u.call, u.busy, u.lapsed, u.since = h.tick(), true, false, w.m.Now()
	switch p := w.luck.IntN(20); {
	case p < 9:
		u.Op, u.Data = block.Read, make([]byte, u.Length)
	case p < 10:
		u.Op, u.Offset, u.Length, u.n = block.Flush, 0, 0, 0
	default:
		u.Op, u.Data = block.Write, make([]byte, u.Length)
		if w.stamp++; p == 19 {
			u.Flags = block.FUA
		}
		for i := range u.n { // of all that is in a block one number is enough
			binary.LittleEndian.PutUint64(u.Data[i*blockSize:], w.stamp)
			u.written = append(u.written, &written{block: u.first + i, value: w.stamp, call: u.call})
			h.blocks[u.first+i].writes = append(h.blocks[u.first+i].writes, u.written[i])
		}
	}
	if !w.shared {
		f.written = append(f.written, u.written...)
	}
	f.Submit(&u.Request)
}

// Completed implements [block.Owner].
func (u *user) Completed(*block.Request) {
	f := u.f
	w := f.d.w
	h := &w.history
	if f.over {
		return
	}
	if u.busy = false; u.Err == nil {
		u.done = w.m.Now()
	}
	// The lease may end just before the first answer. What is not flushed then can be lost like any other such write.
	if !w.shared && h.session != f && u.Err == nil && (w.m.Lease(f.d.i) || h.session == nil && !f.answered) {
		if h.session != nil {
			h.end(f.begun)
		}
		h.session = f // its first answer: another one's time is over
	}
	end := h.tick()
	f.answered = true
	switch {
	case u.Err != nil:
		w.m.Count("error." + u.Op.String())
		if u.Op == block.Write {
			h.refused[u.written[0].value] = true
			h.add(u, end)
		}
	case u.Op == block.Flush:
		w.m.Count("ok.flush")
		for _, x := range f.written {
			if x.flushed == 0 && x.end > 0 && x.end < u.call {
				x.flushed = end
			}
		}
	case u.Op == block.Write:
		w.m.Count("ok.write")
		w.wrote = max(w.wrote, u.since)
		for _, x := range u.written {
			if x.end = end; w.shared || u.Flags&block.FUA != 0 {
				x.flushed = end
			}
		}
		if h.add(u, end); u.lapsed && h.session == f {
			h.forget()
		}
	case !w.m.Lease(f.d.i): // guard is about to end whoever has read
	default:
		w.m.Count("ok.read")
		h.add(u, end)
	}
	u.next()
}

func (h *history) add(u *user, end int64) {
	for i := range u.n {
		a := access{write: u.Op == block.Write, stable: h.w.shared}
		if a.maybe = a.write && (u.Err != nil || u.busy); a.maybe && !h.w.shared {
			end = math.MaxInt64
		}
		if a.write {
			a.value = u.written[i].value
		} else {
			a.value = binary.LittleEndian.Uint64(u.Data[i*blockSize:])
			// Mirrors make durable what they return. A single disk may have a failed write only in its cache.
			a.stable = a.stable && (!h.refused[a.value] || h.w.mirrored())
		}
		b := &h.blocks[u.first+i]
		if a.maybe && !h.w.shared && h.session != u.f { // the next one who writes alone may find it there
			b.before = append(slices.Clone(b.left()), a.value)
		}
		b.all = append(b.all, porcupine.Operation{Input: a, Call: u.call, Return: end, ClientId: u.f.d.i})
	}
}

// dead: who used the volume here is gone, with what was asked and not answered.
func (f *follow) dead() {
	if f.over {
		return
	}
	f.over = true
	h := &f.d.w.history
	if h.session == f {
		h.end(h.tick())
		return
	}
	for _, u := range f.users {
		switch {
		case !u.busy || u.Op != block.Write:
		case f.d.w.shared:
			h.unended = append(h.unended, u)
		default:
			h.add(u, math.MaxInt64)
		}
	}
}

// locked: somebody else uses one of the blocks. Nodes that share a volume keep out of each other's way, as cluster file
// systems do. What a node that has failed had asked for is over when the cluster no longer names it, or when it has
// begun anew: F3, F5.
func (h *history) locked(u *user) bool {
	h.unended = slices.DeleteFunc(h.unended, func(x *user) bool {
		d := x.f.d
		now := d.host.iod
		over := !h.w.uses(d.name) || now != nil && now.follow != nil && now.follow.answered
		if over {
			h.add(x, h.tick())
		}
		return over
	})
	meets := func(x *user) bool { return x != u && x.first < u.first+u.n && u.first < x.first+x.n }
	if slices.ContainsFunc(h.unended, meets) {
		return true
	}
	return slices.ContainsFunc(h.w.hosts, func(x *host) bool {
		return x.iod != nil && x.iod.follow != nil &&
			slices.ContainsFunc(x.iod.follow.users, func(u *user) bool { return u.busy && meets(u) })
	})
}

// lapse: the only copy was on a machine that has lost its power under a master that goes on. What was not flushed is
// gone with it, which the next flush tells.
func (h *history) lapse() {
	if f := h.session; f != nil {
		for _, u := range f.users {
			u.lapsed = u.busy
		}
		h.forget()
	}
}

// forget what the node that writes alone has not flushed.
func (h *history) forget() {
	f := h.session
	h.end(h.tick())
	h.session, f.written = f, slices.DeleteFunc(f.written, func(x *written) bool { return x.end > 0 })
}

// end of a node's time to write alone, at some time since then.
func (h *history) end(since int64) {
	f := h.session
	h.session = nil
	by := make([][]*written, blocks)
	for _, x := range f.written {
		by[x.block] = append(by[x.block], x)
	}
	for i, all := range by {
		if len(all) == 0 {
			continue
		}
		// What ended before a durable write began is out of the question.
		over := func(end int64) bool {
			return slices.ContainsFunc(all, func(x *written) bool { return x.flushed > 0 && x.call > end })
		}
		b := &h.blocks[i]
		var left []uint64
		if !over(0) {
			left = append(left, b.left()...)
		}
		for _, x := range all {
			if x.end == 0 || !over(x.end) {
				left = append(left, x.value)
			}
		}
		b.before = left
		end := h.tick()
		b.all = append(b.all, porcupine.Operation{Input: access{left: left}, Call: since, Return: end, ClientId: f.d.i})
		for _, x := range all {
			if x.end == 0 { // nobody was told of it, but somebody may have read it by then
				b.all = append(b.all, porcupine.Operation{
					Input: access{write: true, maybe: true, value: x.value}, Call: x.call, Return: end, ClientId: f.d.i,
				})
			}
		}
	}
}

func (b *past) left() []uint64 {
	if b.before == nil {
		return []uint64{0}
	}
	return b.before
}

// busy: a write of the block is on its way.
func (h *history) busy(i int) bool {
	for _, x := range h.w.hosts {
		if x.iod != nil && x.iod.follow != nil {
			for _, u := range x.iod.follow.users {
				if u.busy && u.Op == block.Write && u.first <= i && i < u.first+u.n {
					return true
				}
			}
		}
	}
	return false
}

// proceeds says who still waits for an answer; empty: nobody.
func (h *history) proceeds() string {
	some := false
	for _, x := range h.w.hosts {
		if x.iod == nil || x.iod.follow == nil {
			continue
		}
		some = true
		for i, u := range x.iod.follow.users {
			if u.done < h.w.healed || u.busy && h.w.m.Now()-u.since > time.Second {
				return fmt.Sprintf("user %d on %s has had no good answer to a %s since %v", i, x.name, u.Op, u.since)
			}
		}
	}
	if !some {
		return "nobody uses the volume"
	}
	return ""
}

// judge all blocks.
func (h *history) judge() {
	for i, b := range h.blocks {
		read := map[uint64]bool{}
		for _, o := range b.all {
			if a := o.Input.(access); !a.write {
				read[a.value] = true
			}
		}
		// What nobody was told of and nobody has seen has not happened.
		b.all = slices.DeleteFunc(b.all, func(o porcupine.Operation) bool {
			a := o.Input.(access)
			return a.maybe && !read[a.value]
		})
		result, info := porcupine.CheckOperationsVerbose(register, b.all, 5*time.Second)
		switch result {
		case porcupine.Unknown:
			h.w.m.Count("unjudged")
		case porcupine.Illegal:
			h.tell(i, b.all, info)
			h.w.m.Fail("V1", "block %d with %d accesses is no register: an acknowledged write was lost, or old data "+
				"were read", i, len(b.all))
			return
		}
		h.w.m.Count("judged")
	}
}

// tell what has led to the first access that fits nowhere.
func (h *history) tell(i int, all []porcupine.Operation, info porcupine.LinearizationInfo) {
	longest := 0
	for _, parts := range info.PartialLinearizationsOperations() {
		for _, p := range parts {
			longest = max(longest, len(p))
		}
	}
	slices.SortFunc(all, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
	h.w.m.Tell("--", "block %d: %d of %d accesses fit in one order; those around the last of them:",
		i, longest, len(all))
	for _, o := range all[max(0, longest-12):min(len(all), longest+6)] {
		h.w.m.Tell("--", "  %s %v, from %d to %d", h.w.hosts[o.ClientId].name, o.Input, o.Call, o.Return)
	}
}
