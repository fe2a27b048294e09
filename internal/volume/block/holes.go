package block

import "sort"

// A Span is the bytes from one offset up to another.
type Span struct{ From, To int64 }

// Spans are in order, and neither overlap nor touch.
type Spans []Span

// With adds a span that does not begin before the last one.
func (s Spans) With(from, to int64) Spans {
	switch n := len(s); {
	case from >= to:
	case n > 0 && from <= s[n-1].To:
		s[n-1].To = max(s[n-1].To, to)
	default:
		s = append(s, Span{from, to})
	}
	return s
}

// Joined makes Spans of spans in any order. It sorts its argument.
func Joined(all []Span) (s Spans) {
	sort.Slice(all, func(i, j int) bool { return all[i].From < all[j].From })
	for _, x := range all {
		s = s.With(x.From, x.To)
	}
	return s
}

// Within returns what lies between two offsets.
func (s Spans) Within(from, to int64) (inside Spans) {
	for _, x := range s[s.search(from):] {
		if x.From >= to {
			break
		}
		inside = inside.With(max(x.From, from), min(x.To, to))
	}
	return inside
}

// search finds the first span that ends after an offset.
func (s Spans) search(at int64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].To > at })
}

// Gaps returns what lies between two offsets, and in no span.
func (s Spans) Gaps(from, to int64) (gaps Spans) {
	for _, x := range s.Within(from, to) {
		gaps = gaps.With(from, x.From)
		from = x.To
	}
	return gaps.With(from, to)
}

// Intersect returns what both have.
func (s Spans) Intersect(other Spans) (both Spans) {
	for _, x := range s {
		both = append(both, other.Within(x.From, x.To)...)
	}
	return both
}

// Without returns what the other spans lack.
func (s Spans) Without(other Spans) (rest Spans) {
	for _, x := range s {
		rest = append(rest, other.Gaps(x.From, x.To)...)
	}
	return rest
}

// Whole returns the whole units in the spans.
func (s Spans) Whole(unit int64) (whole Spans) {
	for _, x := range s {
		whole = whole.With((x.From+unit-1)/unit*unit, x.To/unit*unit)
	}
	return whole
}

// AtLeast returns the spans that have so many bytes or more.
func (s Spans) AtLeast(length int64) (long Spans) {
	for _, x := range s {
		if x.To-x.From >= length {
			long = append(long, x)
		}
	}
	return long
}

// Bytes in all spans.
func (s Spans) Bytes() (n int64) {
	for _, x := range s {
		n += x.To - x.From
	}
	return n
}

// Run returns whether an offset lies in a span, and up to where that stays so, a limit at most.
func (s Spans) Run(at, limit int64) (end int64, inside bool) {
	switch i := s.search(at); {
	case i == len(s):
		return limit, false
	case s[i].From <= at:
		return min(s[i].To, limit), true
	default:
		return min(s[i].From, limit), false
	}
}

// Holes returns what an answer to Status calls zeroes, and where the answer ends. from is the offset that was asked
// for: a device may have changed that of the request.
func Holes(from int64, extents []Extent) (holes Spans, end int64) {
	end = from
	for _, e := range extents {
		if e.Zero {
			holes = holes.With(end, end+e.Length)
		}
		end += e.Length
	}
	return holes, end
}

// Describe makes the answer to Status from one offset to another.
func Describe(extents []Extent, holes Spans, from, to int64) []Extent {
	for from < to {
		end, hole := holes.Run(from, to)
		extents = append(extents, Extent{Length: end - from, Hole: hole, Zero: hole})
		from = end
	}
	return extents
}

const (
	// MostExtents bounds the work of one Status.
	MostExtents = 256
	// LeastHole is the shortest hole for which a copy gives up its long requests.
	LeastHole = 32 << 10
	// Unsure is how much counts as data after a device has failed to tell. Then it is asked again.
	Unsure = 64 << 20
	// pacedWhole is the size up to which a copy with a rate goes through holes, too.
	pacedWhole = 1 << 30
)

// SkipsHoles reports whether a copy or scrub of a volume leaves its holes out. Whoever gives a small volume a rate
// wants the work to last, to watch it or to try what happens meanwhile.
func SkipsHoles(size, rate int64) bool { return rate <= 0 || size > pacedWhole }

// A mask takes the place of the owner of a Status, for a layer that has data which the device below lacks.
type mask struct {
	data  Spans
	from  int64
	owner Owner
}

// MaskHoles has some spans count as data in the answer that a request for Status will get.
func MaskHoles(r *Request, data Spans) {
	if len(data) > 0 {
		r.Owner = &mask{data: data, from: r.Offset, owner: r.Owner}
	}
}

// Completed implements [Owner].
func (m *mask) Completed(r *Request) {
	if r.Err == nil {
		holes, end := Holes(m.from, r.Extents)
		r.Extents = Describe(r.Extents[:0], holes.Without(m.data), m.from, end)
	}
	r.Owner = m.owner
	r.Owner.Completed(r)
}
