package servicemap

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

type colour struct{ fill, ink string }

var (
	grey    = colour{"#f1f3f5", "#5c6670"}
	colours = map[v1.MapPart_State]colour{
		healthy: {"#ebf7ee", "#1e7a3c"}, degraded: {"#fff4d9", "#9a6200"}, failed: {"#fde8e8", "#c02525"},
	}
)

const legend = "Solid line: needs it. Dashed: can do without it. Dotted: runs or could run there."

// SVG draws a map. A box shows its full text as a tooltip.
func SVG(m *v1.ShowMapResponse) []byte {
	l, b := arrange(m), &bytes.Buffer{}
	notes := append([]string{legend}, m.Gaps...)
	if note := m.GetSource().GetNote(); note != "" {
		notes = append(notes, note)
	}
	width, bottom := max(l.width, 540), (&slot{row: len(l.rows)}).top()
	fmt.Fprintf(b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" `+
		`font-family="sans-serif" font-size="11" fill="#212529">`+"\n", width, bottom+18*len(notes))
	b.WriteString(`<rect width="100%" height="100%" fill="white"/>` + "\n")
	for _, x := range l.lines {
		drawLine(b, x)
	}
	for _, s := range slices.Concat(l.rows...) {
		if s.part != nil {
			drawBox(b, s, slices.Contains(m.Targets, s.part.Id))
		}
	}
	for i, note := range notes {
		drawText(b, margin, bottom+18*i, "", shorten(note, (width-2*margin)/6))
	}
	b.WriteString("</svg>\n")
	return b.Bytes()
}

func drawLine(b *bytes.Buffer, l line) {
	fmt.Fprintf(b, `<path d="M%d %d`, l.via[0].x, l.via[0].top())
	for i, to := range l.via[1:] {
		middle := to.top() - gapY/2
		fmt.Fprintf(b, " v%d C%d %d %d %d %d %d", boxHeight, l.via[i].x, middle, to.x, middle, to.x, to.top())
	}
	ink, dashes := grey.ink, "none"
	if l.to.State == failed {
		ink = colours[failed].ink
	}
	if l.need.Placement {
		dashes = "1 4"
	} else if l.spare() {
		dashes = "6 3"
	}
	fmt.Fprintf(b, `" fill="none" stroke="%s" stroke-width="1.3" stroke-dasharray="%s"/>`+"\n", ink, dashes)
}

func drawBox(b *bytes.Buffer, s *slot, target bool) {
	p, c, border := s.part, cmp.Or(colours[s.part.State], grey), 1
	if target {
		border = 3
	}
	loss := lossOf(p)
	if len(loss) > 0 {
		loss[0] = "loss " + loss[0]
	}
	tip := slices.DeleteFunc(append([]string{p.Id, p.Detail, p.Condition}, loss...), func(s string) bool {
		return s == ""
	})
	fmt.Fprintf(b, `<g transform="translate(%d %d)"><title>%s</title>`+"\n", s.x-boxWidth/2, s.top(),
		html.EscapeString(plain(strings.Join(tip, "; "))))
	fmt.Fprintf(b, `<rect width="%d" height="%d" rx="6" fill="%s" stroke="%s" stroke-width="%d"/>`+"\n",
		boxWidth, boxHeight, c.fill, c.ink, border)
	drawText(b, 10, 19, ` font-weight="bold" font-size="12"`, shorten(p.Name, 22))
	drawText(b, boxWidth-10, 19, ` text-anchor="end" fill="`+c.ink+`"`, stateOf(p))
	drawText(b, 10, 36, "", shorten(strings.TrimSuffix(p.Kind+": "+p.Detail, ": "), 38))
	if len(loss) > 0 {
		drawText(b, 10, 52, ` fill="`+grey.ink+`"`, shorten(loss[0], 38))
	} else {
		drawText(b, 10, 52, ` fill="`+c.ink+`"`, shorten(p.Condition, 38))
	}
	b.WriteString("</g>\n")
}

func drawText(b *bytes.Buffer, x, y int, style, text string) {
	fmt.Fprintf(b, `<text x="%d" y="%d"%s>%s</text>`+"\n", x, y, style, html.EscapeString(plain(text)))
}

// shorten in the middle: paths differ at their ends.
func shorten(text string, most int) string {
	r := []rune(text)
	if len(r) <= most {
		return text
	}
	return string(r[:most/2]) + "…" + string(r[len(r)-(most-1)/2:])
}
