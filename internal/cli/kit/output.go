package kit

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// WithOutput gives a command the flag -o.
func (a *App) WithOutput(c *cobra.Command) *cobra.Command {
	c.Flags().StringVarP(&a.Output, "output", "o", "table", "output format: table, json or yaml")
	Must(c.RegisterFlagCompletionFunc("output",
		cobra.FixedCompletions([]string{"table", "json", "yaml"}, cobra.ShellCompDirectiveNoFileComp)))
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		switch a.Output {
		case "table", "json", "yaml":
			return nil
		}
		given := a.Output
		a.Output = "table" // for the error
		return Usage("-o %s: use table, json or yaml", given).Hint(c)
	}
	return c
}

func Must(err error) {
	if err != nil {
		panic(fmt.Sprintf("cli: %v", err)) // a flag that was not defined
	}
}

// Show prints a result in the form that was asked for (C1, C2).
func (a *App) Show(schema string, m proto.Message, table func(w io.Writer)) error {
	opts := protoyaml.Options{First: []protoyaml.Pair{{Key: "schema", Value: schema}}, Full: true}
	var text []byte
	switch a.Output {
	case "json":
		text = opts.JSON(m)
	case "yaml":
		text = opts.YAML(m)
	default:
		var b strings.Builder
		table(&b)
		text = []byte(b.String())
	}
	_, err := a.Out.Write(text)
	return err
}

// Did prints that something was done to an object.
func (a *App) Did(object, message string) error {
	if a.Output == "json" || a.Output == "yaml" {
		opts := protoyaml.Options{First: []protoyaml.Pair{{Key: "schema", Value: "done/1"},
			{Key: "object", Value: object}, {Key: "message", Value: message}}}
		text := opts.JSON(&v1.FlushGroupResponse{}) // has no fields of its own
		if a.Output == "yaml" {
			text = opts.YAML(&v1.FlushGroupResponse{})
		}
		_, err := a.Out.Write(text)
		return err
	}
	_, err := fmt.Fprintln(a.Out, message)
	return err
}

// failMachine prints an error for programs.
func (a *App) failMachine(f *Failure) {
	d := &v1.ErrorDetail{Code: f.Code, NextStep: f.Next}
	opts := protoyaml.Options{First: []protoyaml.Pair{{Key: "schema", Value: "error/1"},
		{Key: "message", Value: f.Message}}}
	for _, text := range f.Faults {
		d.Faults = append(d.Faults, &v1.Fault{Problem: text})
	}
	if a.Output == "yaml" {
		_, _ = a.Err.Write(opts.YAML(d))
		return
	}
	_, _ = a.Err.Write(opts.JSON(d))
}

// Table prints rows in columns; the first one is the heading.
func Table(w io.Writer, rows ...[]string) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, r := range rows {
		for i := range r {
			if r[i] == "" {
				r[i] = "-"
			}
		}
		// Without a trailing cell no trailing blanks are written.
		fmt.Fprintln(t, strings.TrimRight(strings.Join(r, "\t"), "\t"))
	}
	t.Flush()
}

// Fit cuts the last column of rows so that they fit into a terminal; 0: it has any width.
func Fit(rows [][]string, width int) {
	if width <= 0 {
		return
	}
	for i := range rows[0][:len(rows[0])-1] {
		column := 1
		for _, r := range rows {
			column = max(column, utf8.RuneCountInString(r[i]))
		}
		width -= column + 2
	}
	width = max(width, 20) // a narrower one shows nothing that helps
	for _, r := range rows {
		if last := []rune(r[len(r)-1]); len(last) > width {
			r[len(r)-1] = string(last[:width-1]) + "…"
		}
	}
}

// Wrap text at its blanks; lines after the first are indented.
func Wrap(text string, width int) string {
	if width <= 0 {
		return text
	}
	var b strings.Builder
	at := 0
	for i, word := range strings.Fields(text) {
		n := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case at+1+n > width:
			b.WriteString("\n    ")
			at = 4
		default:
			b.WriteByte(' ')
			at++
		}
		b.WriteString(word)
		at += n
	}
	return b.String()
}

// Pairs prints "Name: value" lines in two columns; empty values are left out.
func Pairs(w io.Writer, list ...[2]string) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, p := range list {
		if p[1] != "" {
			fmt.Fprintf(t, "%s:\t%s\n", p[0], p[1])
		}
	}
	t.Flush()
}

// Section prints a heading and rows, if there are any beside the first.
func Section(w io.Writer, heading string, rows ...[]string) {
	if len(rows) < 2 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", heading)
	Table(w, rows...)
}

// Word is an enum value as people read it: "waiting online".
func Word(e protoreflect.Enum) string {
	var b strings.Builder
	for _, r := range protoyaml.EnumName(e) {
		if 'A' <= r && r <= 'Z' {
			b.WriteByte(' ')
		}
		b.WriteString(strings.ToLower(string(r)))
	}
	if b.String() == "unspecified" {
		return ""
	}
	return b.String()
}

func Yes(b bool) string {
	if b {
		return "yes"
	}
	return ""
}

// Span rounds a duration to what people read; unset is "".
func Span(d *durationpb.Duration) string {
	if d == nil {
		return ""
	}
	return SpanOf(d.AsDuration())
}

func SpanOf(v time.Duration) string {
	switch {
	case v >= time.Second:
		v = v.Round(10 * time.Millisecond)
	case v >= time.Millisecond:
		v = v.Round(10 * time.Microsecond)
	default:
		v = v.Round(time.Microsecond)
	}
	return protoyaml.Duration(v)
}

// Clock writes Unix milliseconds as local time.
func Clock(ms int64) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).Format("2006-01-02 15:04:05.000")
}

// Heading says who answered, when that matters.
func Heading(w io.Writer, s *v1.Source) {
	if s.GetNote() != "" {
		fmt.Fprintf(w, "%s\n\n", s.GetNote())
	}
}

// WriteNotes prints sentences of the volume manager.
func (a *App) WriteNotes(w io.Writer, notes ...string) {
	for _, note := range notes {
		fmt.Fprintln(w, Wrap(note, a.Width))
	}
}
