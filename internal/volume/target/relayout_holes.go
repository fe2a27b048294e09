package target

import (
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A relayout does not read holes. A job has its range for itself, asks the source whether that is all a hole, and
// then zeroes it in the other tree. What a scout has seen earlier only cuts the window into such ranges.

const (
	// mostSkipped bytes are one job if both trees have a hole there, and mostZeroed if only the source has.
	mostSkipped = 16 << 30
	mostZeroed  = 64 << 20
)

// A scout asks both trees about the window, from where the copy is.
type scout struct {
	c      *windowCopier
	legs   [2]block.Request
	left   int
	window int
	source int
	// from and to are what it knows.
	from, to int64
	// holes of the source, and common those that the other tree has, too.
	holes, common block.Spans
}

// plan the next job: its operation, and its end. There is none while the scout is out.
func (c *windowCopier) plan(from, end int64) (op block.Op, to int64, ok bool) {
	r, s := c.r, &c.scout
	source := r.treeAt(from)
	skips := r.trees[source].Info().Sparse && r.trees[1-source].Info().FastZero
	switch {
	case !skips || !block.SkipsHoles(r.info.Size, r.conf.CopyRate):
		return block.Read, min(from+copyPiece, end), true
	case s.left > 0:
		return 0, 0, false
	case s.window != c.window || from < s.from || from >= s.to:
		s.ask(c, source, from, end)
		return 0, 0, false
	}
	to, hole := s.holes.Run(from, min(end, s.to))
	if !hole {
		return block.Read, min(to, from+copyPiece), true
	}
	skipped, _ := skipHole(s.common, from, from+mostSkipped)
	return block.Status, min(to, max(skipped, from+mostZeroed)), true
}

func (s *scout) ask(c *windowCopier, source int, from, to int64) {
	*s = scout{c: c, left: len(s.legs), window: c.window, source: source, from: from, to: to}
	c.r.volume.serving++
	c.r.enter()
	for tree := range s.legs {
		s.legs[tree] = block.Request{Op: block.Status, Offset: from, Length: to - from, Owner: s}
		c.r.send(tree, &s.legs[tree])
	}
}

// Completed implements [block.Owner].
func (s *scout) Completed(*block.Request) {
	r, v := s.c.r, s.c.r.volume
	defer v.release()
	s.left--
	if s.left > 0 {
		return
	}
	var holes [2]block.Spans
	for tree := range s.legs {
		end := s.from + block.Unsure
		if l := &s.legs[tree]; l.Err == nil {
			holes[tree], end = block.Holes(s.from, l.Extents)
		}
		s.to = min(s.to, (end+page-1)&^(page-1))
	}
	s.holes = holes[s.source].Within(s.from, s.to).Whole(page).AtLeast(min(block.LeastHole, r.info.Size/64))
	s.common = s.holes.Intersect(holes[1-s.source]).Whole(page)
	s.c.kick()
	r.leave(true)
	v.serving--
	v.stopIfIdle()
}

// askSource whether the rest of the job's range is a hole.
func (j *windowJob) askSource() {
	j.Offset, j.Length, j.Extents = j.from+j.empty, j.to-j.from-j.empty, j.Extents[:0]
	j.c.r.send(j.source, &j.Request)
}

// heard what the source has to say.
func (j *windowJob) heard() {
	holes, end := block.Holes(j.from+j.empty, j.Extents)
	switch {
	case j.Err != nil:
		j.end(j.Err)
	case holes.Bytes() < end-j.from-j.empty:
		j.outdated()
	case end < j.to:
		j.empty = end - j.from
		j.resume()
	default:
		j.Op, j.Flags = block.Zero, block.Unmap
		j.resume()
	}
}

// outdated ends a job whose range was written since the scout has seen it. The copy goes back there.
func (j *windowJob) outdated() {
	if c := j.c; j.window == c.window {
		c.rewinds++
		c.next = min(c.next, j.from)
		c.scout.holes = c.scout.holes.Without(block.Spans{{From: j.from, To: j.from + copyPiece}})
		c.scout.to = min(c.scout.to, j.from+copyPiece)
	}
	j.end(nil)
}
