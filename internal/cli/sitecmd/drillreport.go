package sitecmd

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"os"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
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

//go:embed drillreport.html
var pageText string

// writePage writes the newest drill first. Without a file it does nothing.
func writePage(file string, drills ...*v1.SiteDrill) error {
	if file == "" {
		return nil
	}
	page := template.Must(template.New("").Funcs(template.FuncMap{
		"moment": moment, "duration": duration, "replicaRows": replicaRows, "stepRows": stepRows,
	}).Parse(pageText))
	newestFirst := slices.Clone(drills)
	slices.Reverse(newestFirst)
	var text bytes.Buffer
	if err := page.Execute(&text, newestFirst); err != nil {
		return err
	}
	if err := os.WriteFile(file, text.Bytes(), 0o644); err != nil {
		return fmt.Errorf("the report is not written; holdfast site drills --html writes it again: %w", err)
	}
	return nil
}
