// Package audit puts requests into words for the events that record who has changed what.
package audit

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/base/secret"
)

// maxLine is the length of what one event says about a request.
const maxLine = 600

// Line makes unchecked text fit for an event: one line, bounded, without secrets.
func Line(text string) string { return bounded(text, maxLine) }

func bounded(text string, most int) string {
	line := []rune(secret.InText(text[:min(len(text), 8*maxLine)]))
	for i, r := range line {
		if !unicode.IsPrint(r) {
			line[i] = '?'
		}
	}
	if len(line) > most {
		return string(line[:most]) + "…"
	}
	return string(line)
}

// fields lists what a request sets, such as "force" and "size 10", without the named fields, keys and tokens.
func fields(request proto.Message, except []string) (parts []string) {
	m := request.ProtoReflect()
	all := m.Descriptor().Fields()
	for i := range all.Len() {
		f := all.Get(i)
		name := string(f.Name())
		if !m.Has(f) || isWithheld(f) || slices.Contains(except, name) {
			continue
		}
		if slices.Contains(except, name+".name") { // the message is the object
			parts = append(parts, fields(m.Get(f).Message().Interface(), []string{"name"})...)
			continue
		}
		part := strings.ReplaceAll(name, "_", " ") + " " + values(f, m.Get(f))
		parts = append(parts, Line(strings.TrimSpace(part)))
	}
	return parts
}

// isWithheld: the field may be secret, or is too long.
func isWithheld(f protoreflect.FieldDescriptor) bool {
	withheld := []protoreflect.Name{"Configuration", "Resource", "Any"}
	if f.Message() != nil && slices.Contains(withheld, f.Message().Name()) {
		return true
	}
	options, _ := f.Options().(*descriptorpb.FieldOptions)
	return f.Kind() == protoreflect.BytesKind || secret.Name(f.JSONName()) || options.GetDebugRedact()
}

func values(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	var words []string
	switch {
	case f.IsMap():
		v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
			words = append(words, k.String()+"="+value(f.MapValue(), v))
			return len(words) < maxLine
		})
		slices.Sort(words)
	case f.IsList():
		for j := range min(v.List().Len(), maxLine) {
			words = append(words, value(f, v.List().Get(j)))
		}
	case f.Kind() != protoreflect.BoolKind || !v.Bool():
		words = append(words, value(f, v))
	}
	return strings.Join(words, " ")
}

func value(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch {
	case f.Enum() != nil && f.Enum().Values().ByNumber(v.Enum()) != nil:
		values := f.Enum().Values()
		prefix := strings.TrimSuffix(string(values.Get(0).Name()), "UNSPECIFIED")
		return strings.ToLower(strings.TrimPrefix(string(values.ByNumber(v.Enum()).Name()), prefix))
	case f.Message() != nil:
		if d, ok := v.Message().Interface().(*durationpb.Duration); ok {
			return d.AsDuration().String()
		}
		return "(" + strings.Join(fields(v.Message().Interface(), nil), ", ") + ")"
	}
	return fmt.Sprint(v.Interface())
}

// Changes reports whether a request asks for a change.
func Changes(r connect.AnyRequest) bool {
	trial, ok := r.Any().(interface{ GetDryRun() bool })
	return r.Spec().IdempotencyLevel != connect.IdempotencyNoSideEffects && !(ok && trial.GetDryRun())
}

// AgentHeader marks the requests of agents, whose resources have events of their own.
const AgentHeader = "Holdfast-Agent"

// AsAgent makes a client set AgentHeader.
var AsAgent = connect.WithInterceptors(connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		r.Header().Set(AgentHeader, "1")
		return next(ctx, r)
	}
}))
