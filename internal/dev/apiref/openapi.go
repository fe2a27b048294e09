package apiref

import (
	"errors"
	"maps"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
)

type object = map[string]any

// frame is what the .proto files do not say.
const frame = `
openapi: 3.1.0
info:
  title: Holdfast
  version: v1
  description: The API in the JSON form of the Connect protocol. make generate writes this file.
servers:
- url: https://{node}:7946
  variables: {node: {default: n1}}
security: [{certificate: []}]
components:
  securitySchemes:
    certificate: {type: mutualTLS, description: holdfast user cert issues one.}
  responses:
    Error:
      description: The call was refused, or has failed.
      content:
        application/json:
          schema:
            type: object
            properties:
              code: {type: string, description: Connect's code.}
              message: {type: string}
              details:
                type: array
                items:
                  type: object
                  properties:
                    type: {type: string}
                    value: {type: string, description: The message of that type in base64.}
                    debug: {$ref: "#/components/schemas/ErrorDetail"}
`

// wellKnown are the types of protobuf that have a JSON form of their own.
var wellKnown = map[protoreflect.FullName]object{
	"google.protobuf.Duration":  {"type": "string", "pattern": `^-?\d+(\.\d+)?s$`},
	"google.protobuf.Timestamp": {"type": "string", "format": "date-time"},
	"google.protobuf.Any": {
		"type": "object", "properties": object{"@type": object{"type": "string"}}, "additionalProperties": true,
	},
}

// OpenAPI is the description in YAML.
func (s *Schema) OpenAPI() (string, error) {
	var document object
	if err := yaml.Unmarshal([]byte(frame), &document); err != nil {
		return "", err
	}
	var tags []object
	paths := object{}
	for _, service := range s.services {
		tags = append(tags, described(object{"name": nameOf(service)}, commentOf(service)))
		for _, m := range all(service.Methods()) {
			paths["/holdfast.v1."+procedureOf(m)] = object{"post": operationOf(m)}
		}
	}
	document["tags"], document["paths"] = tags, paths
	document["components"].(object)["schemas"] = s.schemas()

	var text strings.Builder
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(document), encoder.Close())
	return text.String(), err
}

func operationOf(m protoreflect.MethodDescriptor) object {
	media, answer := "application/json", "The answer."
	if m.IsStreamingServer() {
		media, answer = "application/connect+json", "A stream. Each message, and the request, is in a frame of Connect."
	}
	content := func(d protoreflect.Descriptor) object { return object{media: object{"schema": reference(d)}} }
	return object{
		"operationId": strings.Replace(nameOf(m), ".", "_", 1),
		"tags":        []string{nameOf(m.Parent())},
		"description": purposeOf(m) + " Role: " + roleOf(m) + ".",
		"requestBody": object{"required": true, "content": content(m.Input())},
		"responses": object{
			"200":     object{"description": answer, "content": content(m.Output())},
			"default": object{"$ref": "#/components/responses/Error"},
		},
	}
}

func (s *Schema) schemas() object {
	schemas := object{}
	for _, m := range s.messages {
		properties := object{}
		for _, f := range all(m.Fields()) {
			properties[f.JSONName()] = described(schemaOf(f), meaningOf(f))
		}
		schemas[nameOf(m)] = described(object{"type": "object", "properties": properties}, commentOf(m))
	}
	for _, e := range s.enums {
		var names []protoreflect.Name
		for _, v := range all(e.Values()) {
			names = append(names, v.Name())
		}
		schemas[nameOf(e)] = described(object{"type": "string", "enum": names}, commentOf(e))
	}
	return schemas
}

func described(o object, text string) object {
	if text != "" {
		o["description"] = text
	}
	return o
}

func reference(d protoreflect.Descriptor) object {
	if known := wellKnown[d.FullName()]; known != nil {
		return maps.Clone(known)
	}
	return object{"$ref": "#/components/schemas/" + nameOf(d)}
}

func schemaOf(f protoreflect.FieldDescriptor) object {
	switch {
	case f.IsMap():
		return object{"type": "object", "additionalProperties": valueOf(f.MapValue())}
	case f.IsList():
		return object{"type": "array", "items": valueOf(f)}
	}
	return valueOf(f)
}

func valueOf(f protoreflect.FieldDescriptor) object {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return reference(f.Message())
	case protoreflect.EnumKind:
		return reference(f.Enum())
	case protoreflect.BoolKind:
		return object{"type": "boolean"}
	case protoreflect.StringKind:
		return object{"type": "string"}
	case protoreflect.BytesKind:
		return object{"type": "string", "contentEncoding": "base64"}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return object{"type": "number"}
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return object{"type": "string", "format": "int64"}
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return object{"type": "string", "format": "uint64"}
	}
	return object{"type": "integer"}
}
