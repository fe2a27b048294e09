package recipe

import (
	"regexp"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

var placeholder = regexp.MustCompile(`\$\{(\w+)\}`)

// Values by their names.
type Values map[string]string

// Expand puts values in the place of ${NAME}. What a value says is not looked at again.
func (v Values) Expand(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(p string) string { return v[p[2:len(p)-1]] })
}

// Lacks says whether a text names a value that is empty.
func (v Values) Lacks(text string) bool {
	return slices.ContainsFunc(named(text), func(name string) bool { return v[name] == "" })
}

// ExpandAll expands texts, and leaves out those that lack a value.
func (v Values) ExpandAll(texts []string) (all []string) {
	for _, text := range texts {
		if !v.Lacks(text) {
			all = append(all, v.Expand(text))
		}
	}
	return all
}

// named are the values that a text names.
func named(text string) (names []string) {
	for _, m := range placeholder.FindAllStringSubmatch(text, -1) {
		names = append(names, m[1])
	}
	return names
}

// Uses says whether a script reads a variable.
func Uses(script, name string) bool {
	return regexp.MustCompile(`\$\{?` + regexp.QuoteMeta(name) + `\b`).MatchString(script)
}

// eachText replaces the texts of a message, and of those in it. The keys of maps stay.
func eachText(m protoreflect.Message, replace func(string) string) {
	visit := func(v protoreflect.Value) protoreflect.Value {
		switch x := v.Interface().(type) {
		case string:
			return protoreflect.ValueOfString(replace(x))
		case protoreflect.Message:
			eachText(x, replace)
		}
		return v
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.IsList():
			for i := range v.List().Len() {
				v.List().Set(i, visit(v.List().Get(i)))
			}
		case f.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, entry protoreflect.Value) bool {
				v.Map().Set(key, visit(entry))
				return true
			})
		default:
			m.Set(f, visit(v))
		}
		return true
	})
}
