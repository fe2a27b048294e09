package target

import "github.com/holdfast-ha/holdfast/internal/volume/block"

// stripe deals units of data to columns in turn.
type stripe struct {
	core    *core
	info    block.Info
	columns []block.Device
	shift   int // of the unit
}

func (s *stripe) Info() block.Info { return s.info }

// locateInStripe finds the column that holds an offset, and the place there.
func locateInStripe(offset int64, columns, shift int) (column int, at int64) {
	unit := offset >> shift
	row := unit / int64(columns)
	return int(unit - row*int64(columns)), row<<shift + offset&(1<<shift-1)
}

func (s *stripe) Submit(r *block.Request) {
	if r.Op == block.Flush {
		s.core.flush(r, s.columns)
		return
	}
	first := r.Offset >> s.shift
	last := (r.End() - 1) >> s.shift
	if first != last && r.Op == block.Status {
		s.status(r)
		return
	}
	if first == last {
		column, at := locateInStripe(r.Offset, len(s.columns), s.shift)
		r.Offset = at
		s.columns[column].Submit(r)
		return
	}
	if r.Op == block.Zero {
		s.zero(r, first, last)
		return
	}
	p := s.core.split(r, int(last-first+1))
	column, _ := locateInStripe(r.Offset, len(s.columns), s.shift)
	for i := range p.parts {
		from := max(r.Offset, (first+int64(i))<<s.shift)
		p.cut(i, from-r.Offset, min(r.End(), (first+int64(i)+1)<<s.shift)-from)
		_, p.parts[i].Offset = locateInStripe(from, len(s.columns), s.shift)
	}
	for i := range p.parts {
		s.columns[column].Submit(&p.parts[i])
		column++
		if column == len(s.columns) {
			column = 0
		}
	}
}

// zero needs no memory, so that what lies together in a column is one request.
func (s *stripe) zero(r *block.Request, first, last int64) {
	n := int64(len(s.columns))
	p := s.core.split(r, int(min(last-first+1, n)))
	for i := range p.parts {
		// Units first+i, first+i+n ... up to last are one run of this column.
		begin := max(r.Offset, (first+int64(i))<<s.shift)
		final := last - (last-first-int64(i))%n
		_, from := locateInStripe(begin, len(s.columns), s.shift)
		_, to := locateInStripe(min(r.End(), (final+1)<<s.shift)-1, len(s.columns), s.shift)
		p.parts[i].Offset, p.parts[i].Length = from, to+1-from
	}
	column, _ := locateInStripe(r.Offset, len(s.columns), s.shift)
	for i := range p.parts {
		s.columns[column].Submit(&p.parts[i])
		column++
		if column == len(s.columns) {
			column = 0
		}
	}
}
