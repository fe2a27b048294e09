package target

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// A discard is a long Zero that may leave holes. It passes over those that exist, which would otherwise get checksums
// and dirty regions: mkfs discards all of a new volume.
type discard struct {
	block.Request
	m    *mirror
	user *block.Request
	// at is the offset up to which the range is done.
	at int64
}

// leastDiscard is how many regions a Zero must have to be worth a survey.
const leastDiscard = 4

func (m *mirror) isDiscard(r *block.Request) bool {
	return r.Op == block.Zero && r.Flags&(block.Unmap|block.FUA) == block.Unmap && r.Length>>m.shift >= leastDiscard &&
		m.sparse() && m.fastZero()
}

func (m *mirror) discard(r *block.Request) {
	m.discards++
	(&discard{m: m, user: r, at: r.Offset}).resume()
}

// resume implements [step].
func (d *discard) resume() {
	switch m := d.m; {
	case d.at == d.user.End():
		d.end(nil)
	case m.refusal != nil:
		d.end(m.refusal)
	case m.suspended:
		m.wait(&m.deferred, d)
	case m.degraded() || !m.sparse(): // a plex that is away learns only of writes
		d.zero(d.user.End())
	default:
		m.survey(d.at, d.user.End(), false, d.surveyed)
	}
}

// abandon implements [step].
func (d *discard) abandon(err error) { d.end(err) }

func (d *discard) surveyed(holes block.Spans, end int64) {
	m, region := d.m, int64(1)<<d.m.shift
	if end == 0 || m.degraded() {
		d.resume()
		return
	}
	// Nothing would tell a plex that fails of the zeroes in an unwritten region, nor make them alike after a crash.
	end = min(end, d.user.End())
	holes = holes.Without(m.spans(m.unwritten, d.at, end))
	d.at, _ = skipHole(holes, d.at, end)
	if d.at == end {
		d.resume()
		return
	}
	to, _ := holes.AtLeast(region).Run(d.at, end)
	if m.settler.busy { // the rest may soon be known for a hole
		to = min(to, d.at+region)
	}
	d.zero(to)
}

// skipHole returns the end of the hole at an offset, and whether there is one.
func skipHole(holes block.Spans, at, limit int64) (int64, bool) {
	if end, inside := holes.Run(at, limit); inside {
		return end, true
	}
	return at, false
}

func (d *discard) zero(to int64) {
	m := d.m
	d.Request = block.Request{Op: block.Zero, Flags: d.user.Flags, Offset: d.at, Length: to - d.at, Owner: d}
	d.at = to
	m.inFlight++
	if m.leaving {
		m.core.busy++
	}
	m.write(&d.Request)
}

// Completed implements [block.Owner].
func (d *discard) Completed(*block.Request) {
	if d.Err != nil {
		d.end(d.Err)
	} else {
		d.resume()
	}
	d.m.core.release()
}

func (d *discard) end(err error) {
	d.m.discards--
	d.m.finish(d.user, err)
}
