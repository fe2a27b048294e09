package sitecmd

import (
	"bytes"
	_ "embed"
	"fmt"
	"html"
	"io"
	"os"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// The reports of drills, for a terminal and as a page. Both have the same rows.

func seconds(ms int64) string { return fmt.Sprintf("%.1f s", float64(ms)/1000) }

func duration(d *v1.SiteDrill) string {
	if d.GetEndedMs() == 0 {
		return ""
	}
	return seconds(d.GetEndedMs() - d.GetStartedMs())
}

// moment names its zone, since a report is read elsewhere.
func moment(ms int64) string {
	if ms == 0 {
		return "none"
	}
	return time.UnixMilli(ms).Format("2006-01-02 15:04:05 -07:00")
}

func replicaRows(d *v1.SiteDrill) [][]string {
	rows := [][]string{{"REPLICA", "LINK", "NEWEST WRITE", "AGE", "POSITION"}}
	for _, r := range d.GetReplicas() {
		age := kit.Either(r.GetLastWriteMs() == 0, "", seconds(max(0, d.GetStartedMs()-r.GetLastWriteMs())))
		rows = append(rows, []string{r.GetName(), r.GetLink(), moment(r.GetLastWriteMs()), age,
			fmt.Sprint(r.GetPosition())})
	}
	return rows
}

func stepRows(d *v1.SiteDrill) [][]string {
	rows := [][]string{{"STEP", "TYPE", "RESULT", "TOOK", "CHECKS", "NOTE"}}
	for _, s := range d.GetSteps() {
		checks := kit.Either(s.GetChecks() == 0, "", fmt.Sprint(s.GetChecks(), " passed"))
		rows = append(rows, []string{s.GetName(), s.GetType(), s.GetResult(), seconds(s.GetTookMs()), checks,
			s.GetMessage()})
	}
	return rows
}

func writeDrill(w io.Writer, d *v1.SiteDrill) {
	for _, rows := range [][][]string{replicaRows(d), stepRows(d)} {
		if len(rows) > 1 {
			kit.Table(w, rows...)
			fmt.Fprintln(w)
		}
	}
	fmt.Fprintf(w, "%s after %s: %s\n", d.GetState(), duration(d), d.GetMessage())
}

func writeDrills(w io.Writer, drills []*v1.SiteDrill) {
	if len(drills) == 0 {
		fmt.Fprintln(w, "There has been no drill. holdfast site drill GROUP makes one.")
		return
	}
	rows := [][]string{{"STARTED", "GROUP", "SITE", "NUMBER", "RESULT", "TOOK", "NOTE"}}
	for _, d := range drills {
		rows = append(rows, []string{kit.Clock(d.GetStartedMs()), d.GetGroup(), d.GetSite(), fmt.Sprint(d.GetNumber()),
			d.GetState(), duration(d), d.GetMessage()})
	}
	kit.Table(w, rows...)
}

// pageHead is all above the drills. The rest is no template, which would add megabytes to the program.
//
//go:embed drillreport.html
var pageHead string

// writePage writes the newest drill first, below the warnings. Without a file it does nothing.
func writePage(file string, warnings []string, drills ...*v1.SiteDrill) error {
	if file == "" {
		return nil
	}
	page := bytes.NewBufferString(pageHead)
	for _, warning := range warnings {
		fmt.Fprintln(page, `<section class="failed">`)
		writeElement(page, "h2", "This report is incomplete")
		writeElement(page, "p", warning)
		fmt.Fprintln(page, "</section>")
	}
	for _, d := range slices.Backward(drills) {
		writeSection(page, d)
	}
	if len(drills)+len(warnings) == 0 {
		writeElement(page, "p", "There has been no drill.")
	}
	fmt.Fprintln(page, "</html>")
	if err := os.WriteFile(file, page.Bytes(), 0o644); err != nil {
		return fmt.Errorf("the report is not written; holdfast site drills --html writes it again: %w", err)
	}
	return nil
}

func writeSection(w io.Writer, d *v1.SiteDrill) {
	fmt.Fprintf(w, "<section class=\"%s\">\n", html.EscapeString(d.GetState()))
	writeElement(w, "h2", fmt.Sprintf("%s at %s: %s", d.GetGroup(), d.GetSite(), d.GetState()))
	writeElement(w, "p", d.GetMessage())
	course := fmt.Sprintf("Drill %d began on %s at %s, by %s.", d.GetNumber(), d.GetNode(), moment(d.GetStartedMs()),
		kit.Either(d.GetScheduled(), "its schedule", "a command"))
	if took := duration(d); took != "" {
		course += " It took " + took + "."
	}
	writeElement(w, "p", course)
	writeTable(w, replicaRows(d))
	writeTable(w, stepRows(d))
	fmt.Fprintln(w, "</section>")
}

// writeTable leaves out one that has only its heading.
func writeTable(w io.Writer, rows [][]string) {
	if len(rows) < 2 {
		return
	}
	fmt.Fprintln(w, "<table>")
	for i, row := range rows {
		fmt.Fprintln(w, "<tr>")
		for _, cell := range row {
			writeElement(w, kit.Either(i == 0, "th", "td"), cell)
		}
		fmt.Fprintln(w, "</tr>")
	}
	fmt.Fprintln(w, "</table>")
}

// writeElement escapes its text.
func writeElement(w io.Writer, tag, text string) {
	fmt.Fprintf(w, "<%s>%s</%[1]s>\n", tag, html.EscapeString(text))
}
