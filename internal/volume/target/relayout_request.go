package target

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// relayoutRequest is a user's request in a relayout. It goes piece by piece, each by the table that is in force then.
type relayoutRequest struct {
	r        *relayout
	user     *block.Request
	twoSided bool

	from, to int64 // the piece
	tree     int   // that the piece is read from
	stage    relayoutStage
	legs     [2]block.Request
	left     int
	page     []byte
	err      error
	next     *relayoutRequest
}

// A write to a part of a page in the window reaches the other tree as the whole page. That tree may have no valid rest
// yet from which to compute a checksum.
type relayoutStage uint8

const (
	sendsPiece relayoutStage = iota
	readsPage
	writesPage
)

func (r *relayout) submit(q *block.Request) {
	switch {
	case r.finished() && r.twoSided == 0:
		r.trees[r.treeAt(0)].Submit(q)
		return
	case q.Op == block.Status:
		if q.Offset < r.conf.Border {
			q.Length = min(q.Length, r.conf.Border-q.Offset)
		}
		r.trees[r.treeAt(q.Offset)].Submit(q)
		return
	case q.Flags&block.Fast != 0 && !r.info.FastZero:
		r.volume.Loop.Complete(q, block.ErrNotFast)
		return
	}
	o := r.spare
	if o == nil {
		o = &relayoutRequest{}
	}
	r.spare = o.next
	*o = relayoutRequest{r: r, user: q, twoSided: r.enter(), to: q.Offset}
	from := q.Offset &^ (page - 1)
	to := (q.End() + page - 1) &^ (page - 1)
	if q.Op == block.Flush { // a byte of its own behind the end, for which only the copier's flush competes
		r.flushes++
		from = r.info.Size + r.flushes
		to = r.info.Size + r.flushes + 1
	}
	if r.lock.acquire(from, to, o, q.Op == block.Read) {
		o.resume()
	}
	r.volume.release()
}

func (o *relayoutRequest) locked() { o.resume() }

// resume implements [step].
func (o *relayoutRequest) resume() {
	r := o.r
	switch {
	case !r.admits(o):
	case o.user.Op == block.Flush:
		o.send(r.treeAt(0), !r.finished(), block.Request{Op: block.Flush})
	case o.stage == readsPage:
		o.stage = writesPage
		if o.page == nil {
			o.page = r.volume.Loop.Alloc(page)
		}
		o.send(o.tree, false, block.Request{Op: block.Read, Offset: o.from &^ (page - 1), Length: page, Data: o.page})
	case o.stage == writesPage:
		o.stage = sendsPiece
		o.send(1-o.tree, false, block.Request{
			Op: block.Write, Flags: o.user.Flags & block.FUA, Offset: o.from &^ (page - 1), Length: page, Data: o.page,
		})
	default:
		o.sendPiece()
	}
}

func (o *relayoutRequest) sendPiece() {
	u := o.user
	o.from = o.to
	o.tree = o.r.treeAt(o.from)
	o.to = u.End()
	first, end := o.r.window()
	both := false
	switch {
	case o.from < first:
		o.to = min(o.to, first)
	case o.from >= end:
	case u.Op == block.Read:
		o.to = min(o.to, end)
	case o.from%page != 0 || o.to-o.from < page:
		o.to = min(o.to, o.from&^(page-1)+page)
		o.stage = readsPage
	default:
		o.to, both = min(o.to&^(page-1), end), true // L2
	}
	piece := block.Request{Op: u.Op, Flags: u.Flags, Offset: o.from, Length: o.to - o.from, Choice: u.Choice}
	if both { // both trees must do the same, so neither takes it for a hint
		piece.Flags &= block.FUA | block.Unmap | block.Fast
	}
	if u.Data != nil {
		piece.Data = u.Data[o.from-u.Offset : o.to-u.Offset : o.to-u.Offset]
	}
	o.send(o.tree, both, piece)
}

func (o *relayoutRequest) send(tree int, both bool, q block.Request) {
	q.Owner = o
	o.legs[0], o.left = q, 1
	o.r.send(tree, &o.legs[0])
	if both {
		o.legs[1], o.left = q, 2
		o.r.send(1-tree, &o.legs[1])
	}
}

// Completed implements [block.Owner].
func (o *relayoutRequest) Completed(leg *block.Request) {
	v := o.r.volume
	if leg.Err != nil && o.err == nil {
		o.err, o.user.Disk = leg.Err, leg.Disk
	}
	o.left--
	switch {
	case o.left > 0:
	case o.err == nil && o.user.Op != block.Flush && (o.stage != sendsPiece || o.to < o.user.End()):
		o.resume()
	default:
		o.end(o.err)
	}
	v.release()
}

// abandon implements [step].
func (o *relayoutRequest) abandon(err error) { o.end(err) }

func (o *relayoutRequest) end(err error) {
	r, u := o.r, o.user
	switch {
	case err == nil || u.Op == block.Read:
	case u.Op == block.Flush:
		r.copy.again(0, r.info.Size, err)
	default:
		r.copy.again(o.from&^(page-1), o.to, err) // the trees may differ there
	}
	if o.page != nil {
		r.volume.Loop.Free(o.page)
	}
	r.volume.busy++
	r.volume.Loop.Complete(u, err)
	if u.Op != block.Read {
		r.lock.release(o)
	}
	r.leave(o.twoSided)
	*o = relayoutRequest{next: r.spare}
	r.spare = o
}
