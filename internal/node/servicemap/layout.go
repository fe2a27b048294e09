package servicemap

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Measures of the picture, in pixels.
const (
	boxWidth, boxHeight = 250, 62
	gapX, gapY, margin  = 22, 34, 24
)

// A slot in a row holds a box, or lets a line pass between boxes.
type slot struct {
	part     *v1.MapPart // nil: a line
	row, x   int         // x is its middle
	up, down []*slot
}

func (s *slot) width() int {
	if s.part == nil {
		return 0
	}
	return boxWidth
}

func (s *slot) top() int { return margin + s.row*(boxHeight+gapY) }

// A line has a slot in each row from its start to its end.
type line struct {
	edge
	via []*slot
}

type layout struct {
	rows  [][]*slot
	lines []line
	width int
}

// arrange a map in rows, each part above what it needs, after Sugiyama.
func arrange(m *v1.ShowMapResponse) *layout {
	edges, parts := edgesOf(m)
	l, slots := &layout{}, map[*v1.MapPart]*slot{}
	for p, row := range rowsOf(edges, parts) {
		slots[p] = &slot{part: p, row: row}
		l.rows = append(l.rows, make([][]*slot, max(0, row+1-len(l.rows)))...)
	}
	for _, p := range parts {
		from := slots[p]
		l.rows[from.row] = append(l.rows[from.row], from)
		for _, e := range edges[p] {
			via := []*slot{from}
			for row := from.row + 1; row <= slots[e.to].row; row++ {
				last, next := via[len(via)-1], slots[e.to]
				if row < next.row {
					next = &slot{row: row}
					l.rows[row] = append(l.rows[row], next)
				}
				last.down, next.up, via = append(last.down, next), append(next.up, last), append(via, next)
			}
			l.lines = append(l.lines, line{e, via})
		}
	}
	for range 8 {
		for _, row := range slices.Backward(l.rows) {
			settle(row, func(s *slot) []*slot { return s.down })
		}
		for _, row := range l.rows {
			settle(row, func(s *slot) []*slot { return s.up })
		}
	}
	all, left := slices.Concat(l.rows...), 1<<30
	for _, s := range all {
		left = min(left, s.x-s.width()/2)
	}
	for _, s := range all {
		s.x += margin - left
		l.width = max(l.width, s.x+s.width()/2+margin)
	}
	return l
}

// rowsOf puts each part right below its lowest user. Parts of the storage, and nodes, share a row with their kind.
func rowsOf(edges map[*v1.MapPart][]edge, parts []*v1.MapPart) map[*v1.MapPart]int {
	rows, open := map[*v1.MapPart]int{}, map[*v1.MapPart]bool{}
	var push func(*v1.MapPart, int)
	push = func(p *v1.MapPart, row int) {
		if have, known := rows[p]; open[p] || known && have >= row {
			return
		}
		rows[p], open[p] = row, true
		for _, e := range edges[p] {
			push(e.to, row+1)
		}
		open[p] = false
	}
	for _, p := range parts {
		push(p, 0)
	}
	for _, kind := range []string{"copy", "disk", "path", "node"} {
		alike, lowest := slices.DeleteFunc(slices.Clone(parts), func(p *v1.MapPart) bool { return p.Kind != kind }), 0
		for _, p := range alike {
			lowest = max(lowest, rows[p])
		}
		for _, p := range alike {
			push(p, lowest)
		}
	}
	return rows
}

// settle moves the slots of a row towards the middle of their neighbours, as far as they have room.
func settle(row []*slot, neighbours func(*slot) []*slot) {
	for _, s := range row {
		if all := neighbours(s); len(all) > 0 {
			s.x = 0
			for _, n := range all {
				s.x += n.x
			}
			s.x /= len(all)
		}
	}
	slices.SortStableFunc(row, func(a, b *slot) int { return a.x - b.x })
	// Crowded slots can yield to the right or to the left. The mean of both keeps their distance, too.
	apart := func(i int) int { return (row[i].width()+row[i+1].width())/2 + gapX }
	right, left := make([]int, len(row)), make([]int, len(row))
	for i, s := range row {
		if right[i] = s.x; i > 0 {
			right[i] = max(s.x, right[i-1]+apart(i-1))
		}
	}
	for i, s := range slices.Backward(row) {
		if left[i] = s.x; i+1 < len(row) {
			left[i] = min(s.x, left[i+1]-apart(i))
		}
		s.x = (left[i] + right[i]) / 2
	}
}
