package foreign

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/source"
)

// Severity is how much a finding matters.
type Severity int

const (
	// Note: the effect is the same, or nothing depends on it.
	Note Severity = iota + 1
	// Warning: the cluster behaves differently, or needs a step by hand.
	Warning
	// Severe: a service would lack something that it needs.
	Severe
)

func (s Severity) String() string { return [...]string{"none", "note", "warning", "severe"}[s] }

// A Topic is one kind of difference. Its texts are sentences without their last full stop.
type Topic struct {
	Severity Severity
	// Effect is what became of it.
	Effect string
	// Meant is what it did in the old product.
	Meant string
	// Nearest is what comes nearest, or what to do.
	Nearest string
}

// Topic makes a topic of this severity.
func (s Severity) Topic(effect, meant, nearest string) Topic { return Topic{s, effect, meant, nearest} }

// With fills in the verbs of the three texts, which share their arguments: %[1]s.
func (t Topic) With(args ...any) Topic {
	for _, text := range []*string{&t.Effect, &t.Meant, &t.Nearest} {
		if strings.Contains(*text, "%[") {
			*text = printable.Line(fmt.Sprintf(*text, args...))
		}
	}
	return t
}

// ByName makes a table of topics whose keys are lists of names.
func ByName(rows map[string]Topic) map[string]Topic {
	table := map[string]Topic{}
	for names, t := range rows {
		for name := range strings.FieldsSeq(names) {
			table[name] = t
		}
	}
	return table
}

// A Finding is one thing without an equal.
type Finding struct {
	At source.Pos
	// Object is in the old product's words: "group db".
	Object string
	// What it says there: "ProPCV = 1". May be empty.
	What string
	Topic
}

// A Report has the findings of one translation.
type Report struct {
	Findings []Finding
	seen     map[Finding]bool
}

// Add notes a finding, once.
func (r *Report) Add(at source.Pos, object, what string, t Topic) {
	f := Finding{At: at, Object: printable.Line(object), What: printable.Line(source.Clip(what)), Topic: t}
	if r.seen == nil {
		r.seen = map[Finding]bool{}
	}
	if !r.seen[f] {
		r.seen[f] = true
		r.Findings = append(r.Findings, f)
	}
}

// Sort puts the most severe findings first, and else keeps to the order of the text.
func (r *Report) Sort() {
	slices.SortStableFunc(r.Findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), a.At.Compare(b.At))
	})
}

// Worst is the highest severity, 0 without findings.
func (r *Report) Worst() (worst Severity) {
	for _, f := range r.Findings {
		worst = max(worst, f.Severity)
	}
	return worst
}

// Count says how many findings have a severity.
func (r *Report) Count(s Severity) (n int) {
	for _, f := range r.Findings {
		if f.Severity == s {
			n++
		}
	}
	return n
}

// Write prints findings of one topic together. Without explain it leaves out all but the first few places, and
// does not explain notes.
func (r *Report) Write(w io.Writer, explain bool) {
	const few = 3
	var topics []Topic
	places := map[Topic][]Finding{}
	for _, f := range r.Findings {
		if places[f.Topic] == nil {
			topics = append(topics, f.Topic)
		}
		places[f.Topic] = append(places[f.Topic], f)
	}
	for _, t := range topics {
		paragraph(w, t.Severity.String()+": ", t.Effect)
		for i, f := range places[t] {
			if !explain && i == few && len(places[t]) > few+1 {
				fmt.Fprintf(w, "    and %d more\n", len(places[t])-few)
				break
			}
			parts := []string{f.At.String(), f.Object, f.What}
			parts = slices.DeleteFunc(parts, func(s string) bool { return s == "" })
			fmt.Fprintf(w, "    %s\n", strings.Join(parts, ": "))
		}
		if explain || t.Severity > Note {
			paragraph(w, "  It meant: ", t.Meant)
			paragraph(w, "  Nearest:  ", t.Nearest)
		}
		fmt.Fprintln(w)
	}
}

// paragraph prints a sentence after a label, in lines that a terminal shows whole.
func paragraph(w io.Writer, label, text string) {
	const width = 100
	if text == "" {
		return
	}
	line := label
	for i, word := range strings.Fields(text + ".") {
		switch {
		case i > 0 && len(line)+1+len(word) > width:
			fmt.Fprintln(w, line)
			line = strings.Repeat(" ", len(label))
		case i > 0:
			line += " "
		}
		line += word
	}
	fmt.Fprintln(w, line)
}

// Plural counts things: "1 group", "2 groups".
func Plural(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}
