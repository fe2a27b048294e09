package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/rivo/uniseg"
)

// A Line of the screen.
type Line struct {
	Text  string
	Level Level
	// Heading and Chosen lines stand out.
	Heading, Chosen bool
}

// Above the tables stand title, verdict and tabs; below them status and keys.
const above, below = 3, 2

func (m *Model) room() int { return max(m.height-above-below, 1) }

// A section is the part of a pane that a tab has.
type section struct {
	pane int
	rows []Row
}

// sections of the tab. The overview deals its lines out in turn, first to the rows that are in trouble.
func (m *Model) sections() (all []section) {
	panes := m.picture.Panes
	if m.tab > 0 && m.tab <= len(panes) {
		return []section{{m.tab - 1, panes[m.tab-1].Rows}}
	}
	sorted := make([][]Row, len(panes))
	for i, p := range panes {
		if sorted[i] = slices.Clone(p.Rows); !p.Ordered {
			slices.SortStableFunc(sorted[i], func(a, b Row) int { return cmp.Compare(b.Level, a.Level) })
		}
		sorted[i] = slices.DeleteFunc(sorted[i], func(r Row) bool { return p.Quiet && r.Level == Well })
	}
	shares, room := make([]int, len(panes)), m.room()
	for _, least := range []Level{Warning, Well} {
		for dealt := true; dealt; {
			dealt = false
			for i, rows := range sorted {
				if shares[i] == len(rows) {
					continue
				}
				cost, due := 1, least == Well || rows[shares[i]].Level >= least && !panes[i].Ordered
				if shares[i] == 0 { // each pane gets its heading and one row
					cost, due = 2, true
				}
				if due && cost <= room {
					shares[i], room, dealt = shares[i]+1, room-cost, true
				}
			}
		}
	}
	for i, rows := range sorted {
		if shares[i] > 0 {
			all = append(all, section{i, rows[:shares[i]]})
		}
	}
	return all
}

// Lines are the screen, from the top (T1).
func (m *Model) Lines() []Line {
	verdict := Line{Text: m.picture.Verdict, Level: m.picture.Level}
	if m.stale != "" {
		verdict = Line{Text: m.stale, Level: Failed, Chosen: true}
	}
	var body []Line
	var keys string
	switch {
	case m.question != nil:
		body, keys = m.questionLines()
	case m.page != nil:
		body, keys = m.pageLines(), "Up Down PgUp PgDn scroll  Esc back"
	default:
		body, keys = m.tableLines()
	}
	body = append(body, make([]Line, m.room())...)[:m.room()]
	status := Line{Text: m.status}
	if m.failed {
		status.Level = Failed
	}
	all := slices.Concat([]Line{{Text: m.picture.Title, Heading: true}, verdict, {Text: m.tabs()}}, body,
		[]Line{status, {Text: keys, Heading: true}})
	for i := range all {
		all[i].Text = cut(all[i].Text, m.width)
	}
	return all[:min(len(all), m.height)]
}

func (m *Model) tabs() (text string) {
	for i, p := range slices.Concat([]Pane{{Name: "All", Ordered: true}}, m.picture.Panes) {
		name := fmt.Sprintf("%d %s", i+1, p.Name)
		if !p.Ordered && len(p.Rows) > 0 {
			worst := slices.MaxFunc(p.Rows, func(a, b Row) int { return cmp.Compare(a.Level, b.Level) })
			name += strings.TrimSpace(marks[worst.Level])
		}
		if i == m.tab {
			name = "[" + name + "]"
		}
		text += name + " "
	}
	return text
}

// marks say the level without colours.
var marks = map[Level]string{Well: " ", Warning: "?", Failed: "!"}

func (m *Model) tableLines() (lines []Line, keys string) {
	_, chosen := m.follow()
	for _, s := range m.sections() {
		p := m.picture.Panes[s.pane]
		rows, from := s.rows, 0
		if m.tab > 0 {
			fit := max(m.room()-1, 1)
			m.scroll = max(min(m.scroll, m.index, len(rows)-fit), m.index-fit+1, 0)
			from, rows = m.scroll, rows[min(m.scroll, len(rows)):min(m.scroll+fit, len(rows))]
		}
		format := columns(p.Head, rows, m.width-2)
		head := "  " + format(p.Head)
		if len(rows) < len(p.Rows) {
			note := fmt.Sprintf(" %d-%d of %d", from+1, from+len(rows), len(p.Rows))
			head = pad(head, m.width-len(note)) + note
		}
		lines = append(lines, Line{Text: head, Heading: true})
		for _, r := range rows {
			line := Line{Text: " " + marks[r.Level] + format(r.Cells), Level: r.Level}
			if line.Chosen = m.cursor == (place{s.pane, r.ID}); line.Chosen {
				line.Text = ">" + line.Text[1:]
			}
			lines = append(lines, line)
		}
		if len(rows) == 0 {
			lines = append(lines, m.wrapped("  "+p.Empty, Well)...)
		}
	}
	for _, a := range chosen.Actions {
		keys += a.Key + " " + a.Label + "  "
	}
	if all := keys + "Enter explain  ? help  q quit"; chosen.Explain != nil && len(all) <= m.width {
		return lines, all
	}
	return lines, keys + "? help  q quit"
}

// columns returns what formats a row. The widest columns shrink until the last one has room to say something.
func columns(head []string, rows []Row, width int) func([]string) string {
	widths := make([]int, len(head))
	for _, r := range append([]Row{{Cells: head}}, rows...) {
		for i, cell := range r.Cells {
			widths[i] = max(widths[i], uniseg.StringWidth(cell))
		}
	}
	last := len(widths) - 1
	over := min(widths[last], 16) - width
	for _, w := range widths[:last] {
		over += w + 2
	}
	for ; over > 0 && slices.Max(widths[:last]) > 6; over-- {
		widths[slices.Index(widths, slices.Max(widths[:last]))]--
	}
	return func(cells []string) (text string) {
		for i, cell := range cells[:last] {
			text += pad(cmp.Or(cell, "-"), widths[i]) + "  "
		}
		return text + cells[last]
	}
}

func (m *Model) questionLines() (lines []Line, keys string) {
	q := m.question
	lines = m.wrapped("\n"+Command{Words: q.Command}.String()+"\n", Well)
	if len(q.Choices) > 0 {
		from := max(q.choice-max(m.room()-len(lines), 1)+1, 0)
		for i, c := range q.Choices[from:] {
			line := Line{Text: "  " + c.Label}
			if line.Chosen = from+i == q.choice; line.Chosen {
				line.Text = "> " + c.Label
			}
			lines = append(lines, line)
		}
		return lines, "Up Down choose  Enter continue  Esc cancel"
	}
	if q.Word == "" {
		return append(lines, Line{Text: "Run this command?"}), "y run  any other key cancels"
	}
	return slices.Concat(lines, m.wrapped(q.Warning+"\n", Failed),
		m.wrapped("To run it, type "+q.Word+": "+q.typed+"_", Well)), "Enter run  Esc cancel"
}

func (m *Model) pageLines() []Line {
	lines, fit := m.wrapped(m.page.text, Well), m.room()-1
	m.page.scroll = max(min(m.page.scroll, len(lines)-fit), 0)
	title := m.page.title
	if len(lines) > fit {
		title += fmt.Sprintf("  (%d-%d of %d lines)", m.page.scroll+1, m.page.scroll+fit, len(lines))
	}
	return append([]Line{{Text: title, Heading: true}}, lines[m.page.scroll:]...)
}

// wrapped breaks long lines, at a blank if there is one.
func (m *Model) wrapped(text string, level Level) (lines []Line) {
	for _, line := range strings.Split(text, "\n") {
		for line = plain(line); uniseg.StringWidth(line) > max(m.width, 2); {
			first := head(line, max(m.width, 2))
			if blank := strings.LastIndexByte(first, ' '); blank > 0 {
				first = first[:blank]
			}
			if first == "" { // a character that is wider than the screen
				break
			}
			lines, line = append(lines, Line{Text: first, Level: level}), strings.TrimLeft(line[len(first):], " ")
		}
		lines = append(lines, Line{Text: line, Level: level})
	}
	return lines
}

// plain has blanks for control characters: agents' output is part of many messages.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}

// head is as much of a text as fits.
func head(text string, width int) string {
	for g := uniseg.NewGraphemes(text); g.Next(); {
		if width -= g.Width(); width < 0 {
			from, _ := g.Positions()
			return text[:from]
		}
	}
	return text
}

func cut(text string, width int) string {
	if text = strings.TrimRight(plain(text), " "); uniseg.StringWidth(text) <= width {
		return text
	}
	return head(head(text, width-1)+"…", width)
}

func pad(text string, width int) string {
	text = cut(text, width)
	return text + strings.Repeat(" ", max(width-uniseg.StringWidth(text), 0))
}
