package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// mendsAtOnce blocks are in work, each with a buffer.
	mendsAtOnce = 16
	// reachPatience is how long a member waits to reach the position that a block belongs to.
	reachPatience = time.Second
)

// A Prover is a [Body] that may have checksums.
type Prover interface {
	// Offer a block as the Data of a Read. The body writes it back if a checksum proves that it had just that.
	Offer(r *block.Request)
}

// An attempt is a read that may meet a bad block.
type attempt struct {
	replica *replica
	volume  *Volume
	owner   block.Owner
}

// read for a user. Bad blocks come from other members.
func (r *replica) read(v *Volume, q *block.Request) {
	if q.Op == block.Read {
		if len(r.freeAttempts) == 0 {
			r.freeAttempts = append(r.freeAttempts, &attempt{replica: r})
		}
		a := r.freeAttempts[len(r.freeAttempts)-1]
		r.freeAttempts = r.freeAttempts[:len(r.freeAttempts)-1]
		a.volume, a.owner = v, q.Owner
		q.Owner = a
	}
	r.readAt(v, q, r.visible())
}

// Completed implements [block.Owner].
func (a *attempt) Completed(q *block.Request) {
	r, v := a.replica, a.volume
	q.Owner = a.owner
	a.volume, a.owner = nil, nil
	r.freeAttempts = append(r.freeAttempts, a)
	if q.Err == nil || !errors.Is(q.Err, block.ErrIO) || !r.open || r.closing() {
		q.Owner.Completed(q)
		return
	}
	r.startWorker(func() { r.Loop.Complete(q, r.readAgain(v, q)) })
}

// readAgain what has failed, and give up at the first block that nobody has.
func (r *replica) readAgain(v *Volume, q *block.Request) error {
	for from := q.Offset; from < q.End(); {
		to := min(q.End(), from/page*page+mendsAtOnce*page)
		failed, err := r.readBlocks(v, from, q.Data[from-q.Offset:to-q.Offset])
		if err != nil || len(failed) > 0 || !r.usable() { // a pass may have begun meanwhile
			return q.Err
		}
		from = to
	}
	return nil
}

// readOnce mends nothing.
func (r *replica) readOnce(v *Volume, q *block.Request, visible int64) error {
	return r.do(func(q *block.Request) { r.readAt(v, q, visible) }, q)
}

// eachBlock runs f for the blocks that a range touches, and returns those for which it had an error of the medium.
func (r *replica) eachBlock(from, to int64, f func(offset int64) error) (failed []int64, err error) {
	var all []int64
	for at := from / page * page; at < to; at += page {
		all = append(all, at)
	}
	for some := range slices.Chunk(all, mendsAtOnce) {
		err = together(r.Host, some, func(offset int64) error {
			r.Until(func() bool { return r.mending < mendsAtOnce })
			r.mending++
			defer func() { r.mending-- }()
			err := f(offset)
			if !errors.Is(err, block.ErrIO) {
				return err
			}
			failed = append(failed, offset)
			return nil
		})
		if err != nil {
			break
		}
	}
	slices.Sort(failed)
	return failed, err
}

// readBlocks of a range one by one, as users see them, and mend the bad ones. It returns those that stay bad.
func (r *replica) readBlocks(v *Volume, offset int64, data []byte) (failed []int64, _ error) {
	end := offset + int64(len(data))
	return r.eachBlock(offset, end, func(at int64) error {
		buffer := r.Loop.Alloc(int(v.blockLength(at)))
		defer r.Loop.Free(buffer)
		from, to := max(at, offset), min(at+page, end)
		read := func() error {
			err := r.readOnce(v, request(block.Read, 0, from, buffer[:to-from]), r.visible())
			copy(data[from-offset:to-offset], buffer)
			return err
		}
		if err := read(); !errors.Is(err, block.ErrIO) {
			return err
		}
		exact, err := r.mend(v, at, buffer)
		if pieces, _ := r.index.find(v.number(), from, to, r.visible()); exact && len(pieces) == 0 {
			copy(data[from-offset:to-offset], buffer[from-at:]) // even if the disk has not taken it
			return nil
		}
		if errors.Is(err, errStopped) {
			return err
		}
		return read()
	})
}

// mend a block of the volume itself, if it is bad. exact says that the buffer has what the volume should have now.
func (r *replica) mend(v *Volume, offset int64, buffer []byte) (exact bool, err error) {
	p := blockAddress{v.number(), offset}
	sound := func() bool {
		if !r.bad[p] {
			err = r.do(v.below, request(block.Read, 0, offset, buffer))
		}
		if r.bad[p] {
			err = errLost
		}
		if err == nil {
			r.noteSound(p)
		}
		return err == nil
	}
	if sound() || !errors.Is(err, block.ErrIO) {
		return false, err
	}
	for _, l := range r.lenders() {
		x := r.borrow(l, v, offset, int64(len(buffer)))
		if x.data == nil {
			continue
		}
		if prover, ok := v.body.(Prover); ok && !r.bad[p] && v.closed == nil {
			copy(buffer, x.data)
			if r.do(prover.Offer, request(block.Read, 0, offset, buffer)) == nil && sound() {
				r.announceMended(v, offset, l)
				return false, nil
			}
		}
		if x.at == nil || memberIn(r.head.config, l.name).GetDiffers() { // its positions prove nothing
			continue
		}
		exact, err = r.writeBack(x, buffer)
		if !exact {
			exact, err = r.borrowHalted(x, buffer)
		}
		if exact {
			return true, err
		}
	}
	if r.closing() {
		return false, errStopped
	}
	if !sound() && errors.Is(err, block.ErrIO) { // a write may have replaced it meanwhile
		r.noteUnmended(v, offset)
	}
	return false, err
}

func (r *replica) announceMended(v *Volume, offset int64, l *link) {
	r.announceRarely("replica.block-mended", time.Minute, "the bad block at byte %d of volume %s was repaired from %s",
		offset, v.table.Name, l.name)
}

// lenders are the members that can be asked for a block, the Primary first.
func (r *replica) lenders() (all []*link) {
	for _, l := range r.links {
		switch {
		case !l.hello.GetMends():
		case l.hello.Role == primary:
			all = slices.Insert(all, 0, l)
		default:
			all = append(all, l)
		}
	}
	return all
}

// A loan is one block of another member.
type loan struct {
	link           *link
	volume         *Volume
	offset, length int64
	answered       bool
	// data is nil if the member has not given the block.
	data []byte
	// at is a position at which the block had exactly this data. It is nil if the member knows none.
	at *replicapb.Position
}

// borrow a block, as it was when this member's volume last got a write there, or later.
func (r *replica) borrow(l *link, v *Volume, offset, length int64) *loan {
	x := &loan{link: l, volume: v, offset: offset, length: length}
	if !l.hello.GetMends() || r.closing() {
		return x
	}
	q := &replicapb.Borrow{Chunk: &replicapb.Chunk{Volume: v.number(), Offset: offset, Length: length}}
	if r.positioned(v, offset+length) {
		q.At = r.positionAt(min(r.applied.offset, r.unchangedSince(v, offset)))
	}
	if r.loans == nil {
		r.loans = map[uint64]*loan{}
	}
	id, connection := r.random(), l.end
	r.loans[id] = x
	l.send(&replicapb.Frame{Session: id, Kind: &replicapb.Frame_Borrow{Borrow: q}}, nil)
	r.waitFor(reachPatience+l.timeout(), func() bool { return x.answered || l.end != connection })
	delete(r.loans, id)
	return x
}

func (l *link) takeLoan(id uint64, answer *replicapb.Lend, data []byte) {
	x := l.replica.loans[id]
	if x == nil || x.link != l || x.answered {
		return
	}
	x.answered = true
	if int64(len(data)) == x.length {
		x.data, x.at = slices.Clone(data), answer.GetAt()
	}
}

// positioned reports whether the log alone says what a volume is to have up to some byte, from the applied batch to the
// last.
func (r *replica) positioned(v *Volume, end int64) bool {
	uncopied := func(c *replicapb.Config) bool {
		x := volumeIn(c, v.number())
		return end > x.GetLength()-x.GetUncopied()
	}
	return r.usable() && !r.closing() && !r.table.Leaving && r.volume(v.number()) == v && r.applied.epoch() != nil &&
		!uncopied(r.applied.config) && !slices.ContainsFunc(r.configs, uncopied)
}

// unchangedSince returns an offset after which no batch of this history has changed a block.
func (r *replica) unchangedSince(v *Volume, offset int64) int64 {
	changed := r.changes.last(volumeIn(r.head.config, v.number()), offset, page)
	return max(changed, r.header.Horizon, r.head.epochs[0].GetFrom()+page)
}

// positionAt names an offset of this history, or nil if its epoch is forgotten.
func (r *replica) positionAt(offset int64) *replicapb.Position {
	for _, e := range slices.Backward(r.head.epochs) {
		if e.GetFrom() < offset {
			return &replicapb.Position{Epoch: e.GetId(), Offset: offset}
		}
	}
	return nil
}

// reached reports whether the log has a position.
func (r *replica) reached(p *replicapb.Position) bool {
	return p.GetEpoch() != 0 && p.Offset <= r.written && history{r.head.epochs, r.written}.has(p)
}

// matches reports whether the loan's position lies in this history, and no batch between there and the volumes touches
// the block.
func (r *replica) matches(x *loan) bool {
	if x.data == nil || !r.positioned(x.volume, x.offset+x.length) || !r.reached(x.at) {
		return false
	}
	if x.at.Offset < r.applied.offset {
		return r.unchangedSince(x.volume, x.offset) <= x.at.Offset
	}
	pieces, _ := r.index.find(x.volume.number(), x.offset, x.offset+x.length, x.at.Offset)
	return len(pieces) == 0
}

// writeBack a loan between two rounds, if it is exactly what the volume should have.
func (r *replica) writeBack(x *loan, buffer []byte) (exact bool, _ error) {
	r.applyPauses++
	defer func() { r.applyPauses-- }()
	if !r.wait(func() bool { return !r.applying }) || !r.matches(x) {
		return false, nil
	}
	r.applying = true
	defer func() { r.applying = false }()
	copy(buffer, x.data)
	v := x.volume
	if err := r.do(v.below, request(block.Write, block.FUA, x.offset, buffer)); err != nil {
		r.noteUnmended(v, x.offset)
		return true, fmt.Errorf("volume %s can't be written: %w", v.table.Name, err)
	}
	r.noteSound(blockAddress{v.number(), x.offset})
	r.announceMended(v, x.offset, x.link)
	return true, nil
}

// borrowHalted is for a block in a busy region. The volumes stand still during the question, and then go on exactly
// to the position of the answer.
func (r *replica) borrowHalted(earlier *loan, buffer []byte) (exact bool, _ error) {
	defer r.Lock(&r.halting)()
	r.haltAt = max(r.applied.offset, 1)
	defer func() { r.haltAt = 0 }()
	if !r.wait(func() bool { return !r.applying }) {
		return false, nil
	}
	x := r.borrow(earlier.link, earlier.volume, earlier.offset, earlier.length)
	if x.data == nil || x.at == nil {
		return false, nil
	}
	r.haltAt = max(r.haltAt, x.at.Offset)
	r.applyWaiters++
	r.waitFor(reachPatience, func() bool { return r.applied.offset >= x.at.Offset || r.matches(x) })
	r.applyWaiters--
	return r.writeBack(x, buffer)
}

// lend a block to the member. It mends nothing here, or two members could wait for each other.
func (l *link) lend(id uint64, q *replicapb.Borrow) {
	r, connection := l.replica, l.end
	answer := func(at *replicapb.Position, data []byte) {
		if l.end == connection {
			l.send(&replicapb.Frame{Session: id, Kind: &replicapb.Frame_Lend{Lend: &replicapb.Lend{At: at}}}, data)
		}
	}
	c := q.GetChunk()
	v := r.volume(c.GetVolume())
	canLend := r.open && !r.closing() && connection.lending < 4*mendsAtOnce
	isOneBlock := func() bool {
		return c.Offset >= 0 && c.Offset%page == 0 && c.Offset <= maxVolume && c.Length > 0 && c.Length <= page
	}
	if !canLend || v == nil || !isOneBlock() || !v.has(c.Offset, c.Length) {
		answer(nil, nil)
		return
	}
	connection.lending++
	r.startWorker(func() {
		buffer := r.Loop.Alloc(int(c.Length))
		defer r.Loop.Free(buffer)
		at, err := r.readFor(v, c.Offset, q.At, buffer)
		if errors.Is(err, block.ErrIO) {
			r.suspectBlock(v, c.Offset)
		}
		if err != nil {
			answer(nil, nil)
		} else {
			answer(at, buffer)
		}
		connection.lending--
	})
}

// readFor another member. It returns a position from the wanted one on at which the block was exactly so, if it can.
func (r *replica) readFor(v *Volume, offset int64, want *replicapb.Position, to []byte) (*replicapb.Position, error) {
	q := request(block.Read, 0, offset, to)
	r.waitFor(reachPatience, func() bool { return want == nil || r.reached(want) || r.session == nil || !r.usable() })
	knows := func() bool { return r.reached(want) && r.positioned(v, q.End()) }
	if !knows() {
		return nil, r.readOnce(v, q, r.visible())
	}
	r.applyPauses++
	defer func() { r.applyPauses-- }()
	// The volumes have nothing beyond this, also after a crash.
	shown := max(want.Offset, r.header.Bound, r.applied.offset)
	if r.header.Role == primary {
		shown = max(shown, r.durable)
	}
	at := r.positionAt(max(want.Offset, min(shown, r.unchangedSince(v, offset))))
	salt := r.ring().Salt
	if err := r.readOnce(v, q, shown); err != nil || !knows() || !r.reached(at) || r.ring().Salt != salt {
		return nil, err
	}
	return at, nil
}
