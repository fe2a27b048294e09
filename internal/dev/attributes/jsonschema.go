package main

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/schema"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

const schemaFile = "api/holdfast.schema.json"

// durationPattern is what time.ParseDuration takes, without negative values.
const durationPattern = `^(0|([0-9]*\.?[0-9]+(ns|us|µs|ms|s|m|h))+)$`

// plainValue is the type of a map's text values: YAML's numbers and truth values count as their text there.
var plainValue = []string{"string", "number", "boolean"}

// An object of JSON.
type object = map[string]any

type schemaWriter struct {
	*generator
	definitions object
}

// Schema returns the JSON Schema of one document, for the .proto files below root. It is draft 7, which most editors
// know. It refuses only what is wrong in any cluster; holdfast apply checks more.
func Schema(ctx context.Context, root string) ([]byte, error) {
	g, err := newGenerator(ctx, root)
	if err != nil {
		return nil, err
	}
	w := schemaWriter{generator: g, definitions: object{}}
	recipe := (&v1.Recipe{}).ProtoReflect().Descriptor()
	g.names(recipe)
	var kinds []string
	var choices []object
	for _, m := range append(slices.Clone(g.roots), recipe) {
		kind := string(m.Name())
		kinds = append(kinds, kind)
		choices = append(choices, when("kind", kind, w.message(m)))
		w.keysOf(kind)["kind"] = object{"const": kind}
		w.definitions[kind].(object)["required"] = []string{"name"}
	}
	delete(w.definitions["Cluster"].(object), "required") // a running cluster has its name
	delete(w.keysOf("Group"), "package")                  // it is written as a document of its own
	w.bundledTypes()

	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", " ")
	err = enc.Encode(object{
		"$schema":     "http://json-schema.org/draft-07/schema#",
		"title":       "Holdfast configuration",
		"type":        "object",
		"required":    []string{"kind"},
		"properties":  object{"kind": object{"description": "What the document describes.", "enum": kinds}},
		"allOf":       choices,
		"definitions": w.definitions,
	})
	return b.Bytes(), err
}

// when a key has a value, then applies.
func when(key, value string, then object) object {
	return object{"if": object{"required": []string{key}, "properties": object{key: object{"const": value}}},
		"then": then}
}

func reference(name string) object { return object{"$ref": "#/definitions/" + name} }

func (w schemaWriter) keysOf(name string) object {
	return w.definitions[name].(object)["properties"].(object)
}

// message defines a block of keys, and refers to it.
func (w schemaWriter) message(m protoreflect.MessageDescriptor) object {
	name := strings.TrimPrefix(string(m.FullName()), "holdfast.v1.")
	if w.definitions[name] != nil {
		return reference(name)
	}
	keys := object{}
	w.definitions[name] = object{"type": "object", "description": w.words(w.comments[m.FullName()]),
		"properties": keys, "additionalProperties": false}
	for i := range m.Fields().Len() {
		if f := m.Fields().Get(i); protoyaml.IsKey(f) {
			keys[f.JSONName()] = w.field(f)
		}
	}
	return reference(name)
}

func (w schemaWriter) field(f protoreflect.FieldDescriptor) object {
	rule := schema.Of(f)
	var o object
	switch {
	case f.IsMap():
		o = w.mapping(f)
	case f.IsList():
		o = object{"type": "array", "items": w.value(f, rule)}
		if rule.GetMost() > 0 {
			o["maxItems"] = rule.GetMost()
		}
	case protoyaml.Auto(f) != nil:
		o = object{"anyOf": []object{w.value(f, rule), {"const": "auto"}}}
	default:
		o = w.value(f, rule)
	}
	if o["$ref"] != nil { // draft 7 ignores what stands beside a reference
		o = object{"allOf": []object{o}}
	}
	if about := w.words(w.comments[f.FullName()]); about != "" {
		o["description"] = about
	}
	var unset any
	if yaml.Unmarshal([]byte(rule.GetDefault()), &unset) == nil && unset != nil {
		o["default"] = unset
	}
	return o
}

func (w schemaWriter) mapping(f protoreflect.FieldDescriptor) object {
	values := w.value(f.MapValue(), schema.Of(f))
	switch {
	case f.MapValue().Kind() == protoreflect.StringKind:
		values["type"] = plainValue
	case protoyaml.Thousandths(f) != nil:
		values["type"] = "number"
	}
	return object{"type": "object", "additionalProperties": values}
}

// value is one value of a field.
func (w schemaWriter) value(f protoreflect.FieldDescriptor, rule *v1.Rule) object {
	switch m := f.Message(); {
	case m != nil && m.FullName() == "google.protobuf.Duration":
		return object{"type": []string{"string", "integer"}, "pattern": durationPattern, "minimum": 0, "maximum": 0}
	case m != nil && protoyaml.BareMap(m) != nil:
		return w.mapping(protoyaml.BareMap(m))
	case m != nil:
		return w.message(m)
	case f.Kind() == protoreflect.EnumKind:
		var words []string
		for i := 1; i < f.Enum().Values().Len(); i++ { // the first is said by leaving the key out
			words = append(words, protoyaml.EnumWord(f.Enum().Values().Get(i)))
		}
		return object{"enum": words}
	case f.Kind() == protoreflect.BoolKind:
		return object{"type": "boolean"}
	case len(rule.GetWords()) > 0:
		return object{"enum": rule.GetWords()}
	case f.Kind() == protoreflect.StringKind:
		return object{"type": "string"}
	case rule.GetMin() == 0 && rule.GetMax() == 0:
		return object{"type": "integer"}
	case rule.GetZero():
		return object{"type": "integer", "minimum": 0, "maximum": rule.GetMax()}
	}
	return object{"type": "integer", "minimum": rule.GetMin(), "maximum": rule.GetMax()}
}

// bundledTypes gives a resource the attributes of its type. None is required: it may be set for each node.
func (w schemaWriter) bundledTypes() {
	var names []string
	var choices []object
	for _, t := range catalog.Types() {
		keys := object{}
		for _, a := range t.GetAttributes() {
			keys[a.GetName()] = attribute(a)
		}
		name := "attributes." + t.GetName()
		w.definitions[name] = object{"type": "object", "description": t.GetDescription(), "properties": keys,
			"additionalProperties": false}
		names = append(names, t.GetName())
		choices = append(choices, when("type", t.GetName(), object{"properties": object{
			"attributes": reference(name), "nodeAttributes": object{"additionalProperties": reference(name)},
		}}))
	}
	w.keysOf("Resource")["type"].(object)["examples"] = names
	resource := w.definitions["Resource"].(object)
	resource["allOf"], resource["required"] = choices, []string{"name", "type"}
}

func attribute(a *v1.Attribute) object {
	o := object{"type": plainValue, "description": a.GetDescription()}
	if a.GetRequired() {
		o["description"] = "Required. " + a.GetDescription()
	}
	if a.GetDefault() != "" {
		o["default"] = a.GetDefault()
	}
	if len(a.GetWords()) > 0 {
		o["enum"] = a.GetWords()
	}
	if a.GetKind() == v1.AttributeKind_ATTRIBUTE_KIND_BOOLEAN {
		o["examples"] = []bool{true, false}
	}
	return o
}
