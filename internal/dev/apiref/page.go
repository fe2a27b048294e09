package apiref

import (
	"fmt"
	"io"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

const heading = "# The API\n\n`make generate` writes this page and [openapi.yaml](openapi.yaml) from " +
	"`api/holdfast/v1`.\n[Use the API](../tasks/api.md) shows how to call it. A role in the cluster includes " +
	"that role of each group.\n\n"

// Page is the reference in Markdown.
func (s *Schema) Page() string {
	w := &strings.Builder{}
	w.WriteString(heading)
	for _, service := range s.services {
		fmt.Fprintf(w, "- %s\n", linkTo(service))
	}
	w.WriteString("\n## Services\n")
	for _, service := range s.services {
		var rows [][]string
		for _, m := range all(service.Methods()) {
			answer := linkTo(m.Output())
			if m.IsStreamingServer() {
				answer = "stream of " + answer
			}
			rows = append(rows, []string{string(m.Name()), roleOf(m), linkTo(m.Input()), answer, purposeOf(m)})
		}
		writeSection(w, service, rows, "procedure", "role", "request", "answer", "purpose")
	}
	w.WriteString("\n## Messages\n")
	for _, m := range s.messages {
		var rows [][]string
		for _, f := range all(m.Fields()) {
			rows = append(rows, []string{"`" + f.JSONName() + "`", typeOf(f), meaningOf(f)})
		}
		writeSection(w, m, rows, "field", "type", "meaning")
	}
	w.WriteString("\n## Enumerations\n")
	for _, e := range s.enums {
		var rows [][]string
		for _, v := range all(e.Values()) {
			rows = append(rows, []string{"`" + string(v.Name()) + "`", commentOf(v)})
		}
		writeSection(w, e, rows, "value", "meaning")
	}
	return w.String()
}

var escaper = strings.NewReplacer("|", `\|`, "<", "&lt;", "*", `\*`)

func writeSection(w io.Writer, d protoreflect.Descriptor, rows [][]string, columns ...string) {
	fmt.Fprintf(w, "\n### %s\n\n", titleOf(d))
	if comment := commentOf(d); comment != "" {
		fmt.Fprintf(w, "%s\n\n", escaper.Replace(comment))
	}
	if len(rows) == 0 {
		fmt.Fprintln(w, "No fields.")
		return
	}
	fmt.Fprintf(w, "| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
	for _, row := range rows {
		for _, cell := range row {
			fmt.Fprintf(w, "| %s ", escaper.Replace(cell))
		}
		fmt.Fprintln(w, "|")
	}
}

// titleOf has no dots: anchors drop them, and Run.State would become RunState.
func titleOf(d protoreflect.Descriptor) string { return strings.ReplaceAll(nameOf(d), ".", "-") }

func linkTo(d protoreflect.Descriptor) string {
	if wellKnown[d.FullName()] != nil {
		return string(d.Name())
	}
	return fmt.Sprintf("[%s](#%s)", nameOf(d), strings.ToLower(titleOf(d)))
}

func typeOf(f protoreflect.FieldDescriptor) string {
	name := f.Kind().String()
	switch {
	case f.IsMap():
		return "map from " + typeOf(f.MapKey()) + " to " + typeOf(f.MapValue())
	case f.Message() != nil:
		name = linkTo(f.Message())
	case f.Enum() != nil:
		name = linkTo(f.Enum())
	}
	if f.IsList() {
		return "list of " + name
	}
	return name
}
