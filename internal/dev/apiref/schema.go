// Package apiref describes the API for people and for programs, from the .proto files and the table of roles. Its
// test writes docs/reference/api.md and openapi.yaml.
package apiref

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

//go:generate go test -run ^TestCurrent$ -rewrite

// A Schema is the public API with its comments. Each list is sorted by name.
type Schema struct {
	services []protoreflect.ServiceDescriptor
	messages []protoreflect.MessageDescriptor
	enums    []protoreflect.EnumDescriptor
}

// Read the schema of the repository at root.
func Read(ctx context.Context, root string) (*Schema, error) {
	names, err := fs.Glob(os.DirFS(root), "api/holdfast/v1/*.proto")
	if err != nil {
		return nil, err
	}
	compiler := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(&protocompile.SourceResolver{ImportPaths: []string{root}}),
		SourceInfoMode: protocompile.SourceInfoStandard,
	}
	files, err := compiler.Compile(ctx, names...)
	if err != nil {
		return nil, err
	}
	s := &Schema{}
	for _, f := range files {
		s.services = append(s.services, all(f.Services())...)
		s.addTypes(f.Messages(), f.Enums())
	}
	slices.SortFunc(s.services, byName)
	slices.SortFunc(s.messages, byName)
	slices.SortFunc(s.enums, byName)
	return s, nil
}

func (s *Schema) addTypes(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	s.enums = append(s.enums, all(enums)...)
	for _, m := range all(messages) {
		if !m.IsMapEntry() {
			s.messages = append(s.messages, m)
			s.addTypes(m.Messages(), m.Enums())
		}
	}
}

type list[D any] interface {
	Len() int
	Get(int) D
}

func all[D any](l list[D]) (items []D) {
	for i := range l.Len() {
		items = append(items, l.Get(i))
	}
	return items
}

func byName[D protoreflect.Descriptor](a, b D) int { return cmp.Compare(a.FullName(), b.FullName()) }

func nameOf(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), "holdfast.v1.")
}

func commentOf(d protoreflect.Descriptor) string {
	at := d.ParentFile().SourceLocations().ByDescriptor(d)
	return strings.Join(strings.Fields(at.LeadingComments+at.TrailingComments), " ")
}

func procedureOf(m protoreflect.MethodDescriptor) string {
	return strings.Replace(nameOf(m), ".", "/", 1)
}

func roleOf(m protoreflect.MethodDescriptor) string { return api.Needs(procedureOf(m)) }

// purposeOf a procedure is its comment, or else the words of its event.
func purposeOf(m protoreflect.MethodDescriptor) string {
	action := audit.Purpose(procedureOf(m))
	return cmp.Or(commentOf(m), strings.ToUpper(action[:1])+action[1:]+".")
}

// meaningOf a field.
func meaningOf(f protoreflect.FieldDescriptor) string {
	if choice := f.ContainingOneof(); choice != nil && !choice.IsSynthetic() {
		return strings.TrimSpace(fmt.Sprintf("%s Only one field of the choice %q is set.", commentOf(f), choice.Name()))
	}
	return commentOf(f)
}
