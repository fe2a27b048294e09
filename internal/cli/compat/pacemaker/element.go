package pacemaker

import (
	"encoding/xml"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
)

// An element of XML. Values become XML only in [printXML], which escapes them.
type element struct {
	XMLName    xml.Name
	Attributes []xml.Attr `xml:",any,attr"`
	Children   []*element `xml:",any"`
}

// newElement takes the attributes as pairs of a name and a value.
func newElement(name string, pairs ...string) *element {
	e := &element{XMLName: xml.Name{Local: name}}
	e.set(pairs...)
	return e
}

func (e *element) set(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		e.Attributes = append(e.Attributes, xml.Attr{Name: xml.Name{Local: pair[0]}, Value: pair[1]})
	}
}

func (e *element) get(attribute string) string {
	for _, a := range e.Attributes {
		if a.Name.Local == attribute {
			return a.Value
		}
	}
	return ""
}

// add appends a child and returns it.
func (e *element) add(name string, pairs ...string) *element {
	child := newElement(name, pairs...)
	e.Children = append(e.Children, child)
	return child
}

// find returns the first element that fits, this one or one below it, or nil.
func (e *element) find(fits func(*element) bool) *element {
	if fits(e) {
		return e
	}
	for _, child := range e.Children {
		if found := child.find(fits); found != nil {
			return found
		}
	}
	return nil
}

func (e *element) named(name string) *element {
	return e.find(func(other *element) bool { return other.XMLName.Local == name })
}

func printXML(x *tool.Call, document any) error {
	text, err := xml.MarshalIndent(document, "", "  ")
	if err == nil {
		x.Printf("%s", text)
	}
	return err
}
