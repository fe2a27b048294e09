package external

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/source"
)

// maxTypesFile is how long a file of type definitions may be.
const maxTypesFile = 1 << 20

// fieldType is a type as VCS's files of type definitions describe it.
type fieldType struct {
	name       string
	attributes []fieldAttribute
}

// fieldAttribute is one line of a type: "static int MonitorInterval = 30".
type fieldAttribute struct {
	static, temp bool
	kind         string // str, int, boolean, keylist
	name         string
	dimension    byte // 0, '[' or '{'
	values       []string
	keys         []string // of an association, one per value
}

// scalar is the value of an attribute that has one.
func (a fieldAttribute) scalar() string {
	if len(a.values) == 0 {
		return ""
	}
	return a.values[0]
}

// parseTypes reads a file of type definitions. Everything in it that is not a type is left out.
func parseTypes(text string) ([]fieldType, error) {
	if len(text) > maxTypesFile {
		return nil, fmt.Errorf("it is longer than %d KiB", maxTypesFile>>10)
	}
	c, errs := cf.Parse([]source.File{{Bytes: []byte(text)}}, nil)
	broken := slices.ContainsFunc(c.Types, func(t *cf.Type) bool { return t.Broken })
	if len(errs) > 0 && (broken || len(c.Types) == 0) {
		return nil, fmt.Errorf("line %d: %s", errs[0].Line, errs[0].Problem)
	}
	var out []fieldType
	for _, t := range c.Types {
		ft, err := fieldTypeOf(t)
		if err != nil {
			return nil, err
		}
		out = append(out, ft)
	}
	return out, nil
}

func fieldTypeOf(t *cf.Type) (fieldType, error) {
	out := fieldType{name: t.Name}
	for _, d := range t.Decls {
		a := fieldAttribute{static: d.Static, temp: d.Temp, kind: d.Kind, name: d.Name, dimension: d.Dimension}
		for _, item := range d.Items {
			switch {
			case d.Dimension != '{':
				a.values = append(a.values, item.Word)
			case item.Pair:
				a.keys, a.values = append(a.keys, item.Word), append(a.values, item.To)
			default:
				return out, fmt.Errorf("line %d: %q ends where = should be", d.At.Line, item.Word)
			}
		}
		out.attributes = append(out.attributes, a)
	}
	return out, nil
}

// ScriptType makes a type of a definition whose scripts are in dir. It does not look at the directory.
func ScriptType(def *cf.Type, dir string) (t *v1.ResourceType, notes []string, err error) {
	t = scriptType(dir, false)
	ft, err := fieldTypeOf(def)
	if err != nil {
		return nil, nil, err
	}
	err = ft.into(t, func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) })
	return t, notes, err
}

var errNoType = errors.New("it defines no type")

// oneType chooses a type of a file: the one of that name, or the only one.
func oneType(types []fieldType, name string) (fieldType, error) {
	var names []string
	for _, t := range types {
		if t.name == name {
			return t, nil
		}
		names = append(names, t.name)
	}
	switch len(types) {
	case 0:
		return fieldType{}, errNoType
	case 1:
		return types[0], nil
	}
	return fieldType{}, fmt.Errorf("it defines %d types, none of which is named like the directory, %s: %s", len(types),
		name, strings.Join(names, ", "))
}
