package target

import (
	"bytes"
	"errors"
	"math/bits"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Where a mirror has no checksums that it can trust, the layer above chooses among the copies: M10.

// comparison is the state of a read that compares all plexes with what its user has.
type comparison struct {
	buffer []byte
	// Plexes that were read, and those of them that have the user's content.
	asked, matching uint32
}

// cannotVerify reports whether the mirror's checksums can't tell which plex is right.
func (m *mirror) cannotVerify(from, to int64) bool { return m.sums == nil || m.inRecovery(from, to) }

// sources are the plexes that a range can be read from.
func (m *mirror) sources(from, to int64) (all uint32) {
	for _, p := range m.plexes {
		if p.active() && !m.lacking(p, from, to) {
			all |= 1 << p.number
		}
	}
	return all
}

// noteChoice tells the user what there is to choose from.
func (r *read) noteChoice() {
	m, u := r.m, r.user
	r.choice = nil
	if u.Choice != nil && m.cannotVerify(u.Offset, u.End()) {
		r.choice = u.Choice
		r.choice.Copies = max(r.choice.Copies, bits.OnesCount32(m.sources(u.Offset, u.End())))
	}
}

// compares reports whether the user's data is not read into, but compared with all plexes.
func (r *read) compares() bool {
	return r.choice != nil && (r.choice.Mode == block.Compare || r.choice.Mode == block.Spread)
}

// raw reads return what one plex has, and write nothing back.
func (r *read) raw() bool {
	if r.choice == nil || r.stage != plain {
		return false
	}
	if r.m.inRecovery(r.user.Offset, r.user.End()) {
		r.choice.Doubtful = true
		return true
	}
	return r.choice.Mode == block.ReadOne
}

// excluded are the plexes that the read must not go to next.
func (r *read) excluded() uint32 {
	if r.choice == nil || r.choice.Mode != block.ReadOne {
		return r.tried | r.asked
	}
	sources := r.m.sources(r.user.Offset, r.user.End())
	for range r.choice.Copy % max(bits.OnesCount32(sources), 1) {
		sources &= sources - 1
	}
	return r.tried | ^(uint32(1) << bits.TrailingZeros32(sources))
}

// destination of the next plex's data.
func (r *read) destination() []byte {
	if !r.compares() {
		return r.user.Data
	}
	if r.buffer == nil {
		r.buffer = r.m.core.Loop.Alloc(len(r.user.Data))
	}
	return r.buffer
}

// compare what one plex has answered, and go on with the next.
func (r *read) compare(err error) {
	bit := uint32(1) << r.plex.number
	r.asked |= bit
	if err == nil && bytes.Equal(r.buffer, r.user.Data) {
		r.matching |= bit
	} else {
		r.noteDiffering(err != nil)
		r.m.failIfGone(r.plex, err)
	}
	r.resume()
}

func (r *read) noteDiffering(all bool) {
	c, u := r.choice, r.user
	for from := int64(0); c.Mode == block.Compare && from < u.Length; from += page {
		to := min(from+page, u.Length)
		if all || !bytes.Equal(r.buffer[from:to], u.Data[from:to]) {
			at, _ := outerOffset(r.m.core.table.GetRoot(), r.m.id, u.Offset+from)
			c.Differing = append(c.Differing, at)
		}
	}
	slices.Sort(c.Differing)
	c.Differing = slices.Compact(c.Differing)
}

// compared with all plexes.
func (r *read) compared() {
	if r.choice.Mode == block.Compare || r.matching == 0 {
		r.done(nil)
		return
	}
	if !r.m.inRecovery(r.user.Offset, r.user.End()) { // else no disk is to blame, and all get it anyway
		r.tried = r.asked &^ r.matching
	}
	r.mixed = true
	r.writeBack()
}

func (r *read) endComparison() {
	if r.buffer != nil {
		r.m.core.Loop.Free(r.buffer)
	}
	r.comparison = comparison{}
}

// reviewable reports whether a layer has checksums for the volume's content.
func (c *core) reviewable() bool { return c.Review != nil && c.table.GetChecked() }

// review pages of a mirror by the layer above. done gets those of which any copy will do now.
func (m *mirror) review(pages []int64, done func(settled []int64, err error)) {
	outer := make([]int64, len(pages))
	for i, at := range pages {
		var found bool
		outer[i], found = outerOffset(m.core.table.GetRoot(), m.id, at)
		if !found {
			done(nil, errors.New("the table has no such mirror"))
			return
		}
	}
	m.core.Review(outer, func(lost []int64, err error) {
		var settled []int64
		for i, at := range pages {
			if err == nil && !slices.Contains(lost, outer[i]) {
				settled = append(settled, at)
			}
		}
		done(settled, err)
	})
}

// outerOffset is where a byte of a mirror lies in a target that contains it.
func outerOffset(t *tablepb.Target, mirror ID, at int64) (offset int64, found bool) {
	var alike []*tablepb.Target // parts that cover the target's own range
	switch kind := t.GetKind().(type) {
	case *tablepb.Target_Concat:
		start := int64(0)
		for _, part := range kind.Concat.Parts {
			if inner, found := outerOffset(part, mirror, at); found {
				return start + inner, true
			}
			start += part.Length
		}
	case *tablepb.Target_Stripe:
		unit := int64(kind.Stripe.Unit)
		columns := int64(len(kind.Stripe.Columns))
		for i, column := range kind.Stripe.Columns {
			if inner, found := outerOffset(column, mirror, at); found {
				return (inner/unit*columns+int64(i))*unit + inner%unit, true
			}
		}
	case *tablepb.Target_Relayout:
		alike = []*tablepb.Target{kind.Relayout.From, kind.Relayout.To}
	case *tablepb.Target_Mirror:
		if bytes.Equal(kind.Mirror.Id, mirror[:]) {
			return at, true
		}
		for _, p := range kind.Mirror.Plexes {
			alike = append(alike, p.Data)
		}
	}
	for _, part := range alike {
		if offset, found := outerOffset(part, mirror, at); found {
			return offset, true
		}
	}
	return 0, false
}

// disputes are the pieces whose sources a copier has found to differ. It copies them after the layer's review.
type disputes struct {
	reviewed map[int64]bool // by offset
	open     int
	// unanswered is true if the layer can't tell. Redundancy must not wait for it.
	unanswered bool
}

// needsComparison reports whether the sources of a piece must be compared before it is copied.
func (d *disputes) needsComparison(c *core, piece int64) bool {
	return c.reviewable() && !d.unanswered && !d.reviewed[piece]
}

func (d *disputes) close(piece int64, err error) {
	if d.reviewed == nil {
		d.reviewed = map[int64]bool{}
	}
	d.reviewed[piece] = true
	d.unanswered = d.unanswered || err != nil
	d.open--
}

// forget what was reviewed: the next copy is another matter.
func (d *disputes) forget() { d.reviewed, d.unanswered = nil, false }

// crosscheck compares what a copy job has read with the other sources.
type crosscheck struct {
	block.Request
	choice block.Choice
	j      *copyJob
}

// crosscheck begins to compare the piece with the other sources, if that is due. If it returns false, the piece may be
// sent.
func (j *copyJob) crosscheck() bool {
	m := j.c.m
	if !j.c.disputes.needsComparison(m.core, j.from) || !m.cannotVerify(j.from, j.to) ||
		bits.OnesCount32(m.sources(j.from, j.to)) < 2 {
		return false
	}
	x := &crosscheck{j: j, choice: block.Choice{Mode: block.Compare}}
	x.Choice = &x.choice
	x.Op = block.Read
	x.Owner = x
	x.Offset = j.from
	x.Length = j.to - j.from
	x.Data = j.source.Data
	m.readHeld(&x.Request)
	return true
}

// Completed implements [block.Owner].
func (x *crosscheck) Completed(*block.Request) {
	m := x.j.c.m
	c := x.j.c
	j := x.j
	defer m.core.release()
	switch {
	case x.Err != nil || m.suspended || j.round != c.round:
		j.end(false)
	case x.choice.Differing == nil:
		j.send()
	default:
		from := j.from
		c.disputes.open++
		j.end(false) // the layer needs the range
		m.core.Review(x.choice.Differing, func(_ []int64, err error) {
			c.disputes.close(from, err)
			c.retryFailed()
			c.kick()
		})
	}
}

// disputed has the layer review a piece of a relayout whose copies differ, and copies it again.
func (j *windowJob) disputed() {
	v := j.c.r.volume
	c := j.c
	from := j.from
	pages := j.choice.Differing
	c.disputes.open++
	c.rewinds++
	c.next = min(c.next, from)
	j.end(nil)
	v.Review(pages, func(_ []int64, err error) {
		c.disputes.close(from, err)
		c.kick()
	})
}

// fill makes r a write of data. Zeroes take no space on a device that can give it back.
func fill(r *block.Request, flags block.Flags, data []byte, to block.Device) {
	r.Op = block.Write
	r.Flags = flags
	r.Data = data
	if to.Info().FastZero && data[0] == 0 && bytes.Equal(data[1:], data[:len(data)-1]) {
		r.Op = block.Zero
		r.Flags = flags | block.Unmap
		r.Data = nil
	}
}
