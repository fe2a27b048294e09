package advisor

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
	"time"
)

// A Curve is segments in the order of time. Nothing is known between them.
type Curve []Segment

// A Segment is a straight line.
type Segment struct {
	Start, End time.Time
	From, To   float64
}

// A Plot is a curve, and perhaps a line to compare it with.
type Plot struct {
	Title string
	Curve Curve
	Line  float64
	// Legend names the line.
	Legend string
	// Format writes a value.
	Format func(float64) string
}

const axisTime = "2006-01-02 15:04:05"

// columns returns the highest value in each of n equal parts of the time, so that no burst is lost. -1: unknown.
func (c Curve) columns(n int) []float64 {
	highest := slices.Repeat([]float64{-1}, n)
	start := c[0].Start
	width := c[len(c)-1].End.Sub(start).Seconds() / float64(n)
	for _, s := range c {
		from, to := s.Start.Sub(start).Seconds()/width, s.End.Sub(start).Seconds()/width
		for i := min(int(from), n-1); i < n && float64(i) < to; i++ {
			for _, x := range []float64{max(from, float64(i)), min(to, float64(i+1))} {
				highest[i] = max(highest[i], s.From+(s.To-s.From)*(x-from)/(to-from))
			}
		}
	}
	return highest
}

func (p Plot) top(columns []float64) float64 { return max(slices.Max(columns), p.Line, 1) }

func (p Plot) ends() (from, to string) {
	return p.Curve[0].Start.Format(axisTime), p.Curve[len(p.Curve)-1].End.Format(axisTime)
}

// Text draws the plot for a terminal.
func (p Plot) Text() string {
	const width, height, margin = 60, 6, 12
	bars, columns := []rune(" ▁▂▃▄▅▆▇█"), p.Curve.columns(width)
	top := p.top(columns)
	var b strings.Builder
	b.WriteString(p.Title + "\n")
	for row := height - 1; row >= 0; row-- {
		label, ground := "", ' '
		if row == height-1 {
			label = p.Format(top)
		}
		if p.Line > 0 && row == min(int(p.Line/top*height), height-1) {
			ground = '┄'
		}
		line := make([]rune, width)
		for i, v := range columns {
			line[i] = ground
			if eighths := int(math.Ceil(v/top*height*8)) - row*8; eighths > 0 {
				line[i] = bars[min(eighths, 8)]
			}
		}
		b.WriteString(strings.TrimRight(fmt.Sprintf("%*s │%s", margin, label, string(line)), " ") + "\n")
	}
	fmt.Fprintf(&b, "%*s └", margin, "0")
	for _, v := range columns {
		b.WriteString(map[bool]string{true: "─", false: "?"}[v >= 0])
	}
	from, to := p.ends()
	fmt.Fprintf(&b, "\n%*s  %s%*s\n", margin, "", from, width-len(from), to)
	if p.Line > 0 {
		fmt.Fprintf(&b, "%*s  ┄ %s: %s\n", margin, "", p.Legend, p.Format(p.Line))
	}
	return b.String()
}

// SVG draws a report that can be printed: a title, lines of text, and the plots.
func SVG(title string, lines []string, plots ...Plot) []byte {
	const left, width, height, leading, between = 110, 800, 180, 18, 70
	var b strings.Builder
	text := func(x, y float64, attributes, s string) {
		fmt.Fprintf(&b, `<text x="%.0f" y="%.0f" %s>%s</text>`+"\n", x, y, attributes, html.EscapeString(s))
	}
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" `+
		`font-size="13">`+"\n"+`<rect width="100%%" height="100%%" fill="white"/>`+"\n",
		left+width+20, 50+leading*len(lines)+(height+between)*len(plots))
	text(10, 24, `font-size="17" font-weight="bold"`, title)
	y := 30.0
	for _, line := range lines {
		y += leading
		text(10, y, `font-family="monospace" xml:space="preserve"`, line)
	}
	for _, p := range plots {
		columns := p.Curve.columns(width)
		top, ground := p.top(columns), y+between-20+height
		text(left, ground-height-10, `font-weight="bold"`, p.Title)
		fmt.Fprintf(&b, `<rect x="%d" y="%.0f" width="%d" height="%d" fill="#f4f4f4"/>`+"\n",
			left, ground-height, width, height)
		fmt.Fprintf(&b, `<path fill="#77AADD" d="M%d %.0f`, left, ground)
		for _, v := range columns {
			fmt.Fprintf(&b, "V%.1fh1", ground-max(v, 0)/top*height)
		}
		fmt.Fprintf(&b, `V%.0fz"/>`+"\n", ground)
		if at := ground - p.Line/top*height; p.Line > 0 {
			fmt.Fprintf(&b, `<path d="M%d %.1fh%d" stroke="#CC3311" stroke-dasharray="6 3"/>`+"\n", left, at, width)
			text(left+width, at-4, `text-anchor="end" fill="#CC3311"`, p.Legend+": "+p.Format(p.Line))
		}
		from, to := p.ends()
		text(left-6, ground-height+10, `text-anchor="end"`, p.Format(top))
		text(left-6, ground, `text-anchor="end"`, "0")
		text(left, ground+16, `fill="#666"`, from)
		text(left+width, ground+16, `text-anchor="end" fill="#666"`, to)
		y = ground + 20
	}
	return []byte(b.String() + "</svg>\n")
}
