package pacemaker

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/source"
)

// An element is one of a CIB. The texts of pcs and crmsh are read into the same elements, so one translation serves.
type element struct {
	at       source.Pos
	name     string
	attrs    map[string]string
	children []*element
}

// newElement takes attributes as names and values in turn. Empty ones are left out.
func newElement(at source.Pos, name string, attrs ...string) *element {
	e := &element{at: at, name: name, attrs: map[string]string{}}
	for pair := range slices.Chunk(attrs, 2) {
		if pair[1] != "" {
			e.attrs[pair[0]] = pair[1]
		}
	}
	return e
}

// add appends a new child and returns it.
func (e *element) add(at source.Pos, name string, attrs ...string) *element {
	child := newElement(at, name, attrs...)
	e.children = append(e.children, child)
	return child
}

func (e *element) pair(at source.Pos, name, value string) {
	e.add(at, "nvpair", "name", name, "value", value)
}

// all returns the children with one of the names. e may be nil.
func (e *element) all(names ...string) (found []*element) {
	if e == nil {
		return nil
	}
	for _, c := range e.children {
		if slices.Contains(names, c.name) {
			found = append(found, c)
		}
	}
	return found
}

// section returns the first child of that name, and adds it if there is none.
func (e *element) section(name string) *element {
	for _, c := range e.children {
		if c.name == name {
			return c
		}
	}
	return e.add(e.at, name)
}

func (e *element) id() string { return e.attrs["id"] }

func (e *element) walk(visit func(*element)) {
	visit(e)
	for _, c := range e.children {
		c.walk(visit)
	}
}

// maxDepth of elements, rules and indentation. A CIB has about ten levels.
const maxDepth = 50

// readXML returns an element without a name that holds the document. After an error of XML nothing more can be read.
func readXML(file, text string, errs *source.Errors) *element {
	d := xml.NewDecoder(strings.NewReader(text))
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil } // it has been decoded
	top := newElement(source.Pos{File: file}, "")
	open := []*element{top}
	for {
		line, column := d.InputPos()
		at := source.Pos{File: file, Line: line, Column: column}
		token, err := d.RawToken()
		inner := open[len(open)-1]
		switch t := token.(type) {
		case xml.StartElement:
			if len(open) > maxDepth {
				errs.Add(at, "elements are nested too deeply for a CIB", "")
				return nil
			}
			e := inner.add(at, t.Name.Local)
			for _, a := range t.Attr {
				e.attrs[a.Name.Local] = a.Value
			}
			open = append(open, e)
		case xml.CharData:
			if len(bytes.TrimSpace(t)) > 0 {
				inner.add(at, "text")
			}
		case xml.EndElement:
			if t.Name.Local != inner.name {
				errs.Add(at, "</"+t.Name.Local+"> does not close "+opened(inner), "")
				return nil
			}
			open = open[:len(open)-1]
		}
		var syntax *xml.SyntaxError
		switch {
		case errors.As(err, &syntax):
			at.Line, at.Column = d.InputPos()
			errs.Add(at, "this is not XML: "+syntax.Msg, source.Typeset(lineOf(text, at.Line)))
			return nil
		case err != nil && !errors.Is(err, io.EOF):
			errs.Add(at, "this is not XML: "+err.Error(), "")
			return nil
		case err != nil && inner != top:
			errs.Add(at, "the file ends before it closes "+opened(inner), "copy the whole file")
			return nil
		case err != nil:
			return top
		}
	}
}

func lineOf(text string, number int) string {
	for line := range strings.Lines(text) {
		if number--; number == 0 {
			return line
		}
	}
	return ""
}

func opened(e *element) string {
	if e.name == "" {
		return "anything"
	}
	return "<" + e.name + "> of " + e.at.String()
}

func configuration(top *element, errs *source.Errors) *element {
	for _, cib := range append(top.all("cib"), top) {
		if found := cib.all("configuration"); len(found) > 0 {
			if obsolete(cib, errs) {
				return nil
			}
			return found[0]
		}
	}
	errs.Add(top.at, "this XML has no <configuration>", "name what cibadmin --query prints")
	return nil
}

// obsolete reports all that only Heartbeat 2 and Pacemaker 0.6 wrote. Later schemas differ in names alone.
func obsolete(cib *element, errs *source.Errors) (found bool) {
	const fix = "convert the CIB with cibadmin --upgrade --force of Pacemaker 1.1, or write it anew"
	cib.walk(func(e *element) {
		schema, problem := e.attrs["validate-with"], ""
		switch {
		case strings.HasSuffix(schema, "-0.6"):
			problem = "the schema " + schema + " is older than Pacemaker 1.0"
		case e.name == "master_slave", e.name == "attributes" && len(e.all("nvpair")) > 0:
			problem = "<" + e.name + "> is from before Pacemaker 1.0"
		case strings.HasPrefix(e.name, "rsc_") && e.attrs["from"] != "":
			problem = "from and to of <" + e.name + "> are from before Pacemaker 1.0"
		default:
			return
		}
		found = true
		errs.Add(e.at, problem, fix)
	})
	return found
}
