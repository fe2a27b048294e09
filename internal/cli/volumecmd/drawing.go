package volumecmd

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// drawWidth is how many characters a whole disk is wide.
const drawWidth = 64

// drawText draws each disk of a group as a bar, as long as the disk is large.
//
//	data01  10 GiB  |web.0###########|db.0######|··········|
func drawText(w io.Writer, m *v1.ShowDiskGroupResponse) {
	sizes, largest := diskSizes(m)
	names := 0
	for _, d := range m.GetMaps() {
		names = max(names, utf8.RuneCountInString(d.GetDisk()))
	}
	for _, d := range m.GetMaps() {
		var bar strings.Builder
		bar.WriteByte('|')
		for _, u := range merged(d.GetUses()) {
			n := max(int(u.GetLength()*drawWidth/largest), 1)
			fill, label := "#", useName(u)
			if u.GetVolume() == "" {
				fill, label = "·", ""
			}
			if label = kit.Clipped(label, n); n < 3 {
				label = ""
			}
			bar.WriteString(label + strings.Repeat(fill, n-utf8.RuneCountInString(label)) + "|")
		}
		fmt.Fprintf(w, "%-*s  %8s  %s\n", names, d.GetDisk(), kit.Size(sizes[d.GetDisk()]), bar.String())
	}
	fmt.Fprintf(w,
		"\nVOLUME.PLEX; · is free. Checksums and maps, a thousandth of the data, are drawn with their plex.\n")
}

func diskSizes(m *v1.ShowDiskGroupResponse) (sizes map[string]int64, largest int64) {
	sizes, largest = map[string]int64{}, 1
	for _, d := range m.GetMaps() {
		for _, u := range d.GetUses() {
			sizes[d.GetDisk()] += u.GetLength()
		}
		largest = max(largest, sizes[d.GetDisk()])
	}
	return sizes, largest
}

// merged has neighbours of one plex as one use: its checksums and maps are too thin to see.
func merged(uses []*v1.DiskUse) []*v1.DiskUse {
	var out []*v1.DiskUse
	for _, u := range uses {
		if n := len(out); n > 0 && out[n-1].GetVolume() == u.GetVolume() && out[n-1].GetPlex() == u.GetPlex() {
			out[n-1].Length += u.GetLength()
			continue
		}
		out = append(out, &v1.DiskUse{Offset: u.GetOffset(), Length: u.GetLength(), Volume: u.GetVolume(),
			Plex: u.GetPlex()})
	}
	return out
}

func useName(u *v1.DiskUse) string { return fmt.Sprintf("%s.%d", u.GetVolume(), u.GetPlex()) }

// Colours of volumes, in turn; readable with black text, also for the colour-blind (P. Tol's light scheme).
var colours = []string{"#77AADD", "#EE8866", "#EEDD88", "#FFAABB", "#99DDFF", "#44BB99", "#BBCC33", "#AAAA00"}

// DrawSVG is the same as a picture. Hovering over a part tells its exact place.
func DrawSVG(m *v1.ShowDiskGroupResponse) []byte {
	const width, row, left = 900, 44, 150
	sizes, largest := diskSizes(m)
	colour := map[string]string{}
	for i, v := range m.GetVolumes() {
		colour[v.GetName()] = colours[i%len(colours)]
	}
	text := func(s string) string {
		var b bytes.Buffer
		_ = xml.EscapeText(&b, []byte(s)) // never fails on a buffer
		return b.String()
	}
	var b bytes.Buffer
	height := 50 + row*len(m.GetMaps())
	fmt.Fprintf(&b,
		`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="13">`+"\n",
		left+width+20, height)
	fmt.Fprintf(&b,
		`<rect width="100%%" height="100%%" fill="white"/><text x="10" y="24" font-size="17" font-weight="bold">%s</text>`+"\n", text(m.GetGroup().GetName()))
	for i, d := range m.GetMaps() {
		y := 40 + i*row
		fmt.Fprintf(&b, `<text x="10" y="%d">%s</text><text x="10" y="%d" fill="#666" font-size="11">%s</text>`+"\n",
			y+14, text(d.GetDisk()), y+28, kit.Size(sizes[d.GetDisk()]))
		x := 0.0
		for _, u := range d.GetUses() {
			w := float64(u.GetLength()) * width / float64(largest)
			fill, label, title := "#f4f4f4", "", "free, "+kit.Size(u.GetLength())
			if u.GetVolume() != "" {
				label = useName(u)
				title = fmt.Sprintf("%s %s, %s from byte %d on", label, u.GetKind(), kit.Size(u.GetLength()),
					u.GetOffset())
				part, _, _ := strings.Cut(u.GetVolume(), "-")
				if fill = colour[u.GetVolume()]; fill == "" { // a part of a layered volume
					fill = colour[part]
				}
				if fill == "" {
					fill = "#cccccc"
				}
			}
			fmt.Fprintf(&b,
				`<g><title>%s</title><rect x="%.1f" y="%d" width="%.1f" height="32" fill="%s" stroke="white"/>`,
				text(title), left+x, y, w, fill)
			if u.GetKind() == "data" && w > float64(8*len(label)) {
				fmt.Fprintf(&b, `<text x="%.1f" y="%d">%s</text>`, left+x+5, y+20, text(label))
			}
			b.WriteString("</g>\n")
			x += w
		}
	}
	b.WriteString("</svg>\n")
	return b.Bytes()
}
