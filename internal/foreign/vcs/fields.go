package vcs

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/schema"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// units is the dimension of a capacity or load that is one number.
const units = "Units"

// fieldOf finds the field that the schema also knows by an attribute's name; nil if there is none.
func fieldOf(m proto.Message, attribute string) protoreflect.FieldDescriptor {
	fields := m.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); attributeOf(f) == attribute {
			return f
		}
	}
	return nil
}

// attributeOf is the name of a field in main.cf. The schema also has Serviceguard's names, and remarks.
func attributeOf(f protoreflect.FieldDescriptor) string {
	name := schema.Of(f).GetField()
	if name == "" || name[0] < 'A' || name[0] > 'Z' || strings.ContainsAny(name, "=@") || f.Message() != nil &&
		!f.IsMap() && f.Message().Name() != "Duration" {
		return ""
	}
	return name
}

func attributesOf(m proto.Message) (names []string) {
	fields := m.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if name := attributeOf(fields.Get(i)); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// set gives a message an attribute that it has under another name. It says whether there is such a field.
func (im *importer) set(m proto.Message, object string, a cf.Attr) bool {
	f := fieldOf(m, a.Name)
	switch {
	case f == nil:
		return false
	case f.IsMap():
		for _, item := range a.Items {
			if !a.Braces {
				item = cf.Item{Word: units, To: item.Word}
			}
			if v, ok := im.scalar(f, object, a, item.To); ok {
				m.ProtoReflect().Mutable(f).Map().Set(protoreflect.ValueOfString(item.Word).MapKey(), v)
			}
		}
	case f.IsList():
		for _, word := range a.Words() {
			if v, ok := im.scalar(f, object, a, word); ok {
				m.ProtoReflect().Mutable(f).List().Append(v)
			}
		}
	case a.Braces && len(a.Items) > 1:
		im.Errors.Add(a.At, a.Name+" takes one value, not a list", "remove the braces and the other values")
	case a.Word() != "":
		if v, ok := im.scalar(f, object, a, a.Word()); ok {
			m.ProtoReflect().Set(f, v)
		}
	}
	return true
}

// scalar converts one value. What is right for the old product and out of range here is a finding.
func (im *importer) scalar(f protoreflect.FieldDescriptor, object string, a cf.Attr,
	word string) (v protoreflect.Value, ok bool) {
	kind := f
	if f.IsMap() {
		kind = f.MapValue()
	}
	switch kind.Kind() {
	case protoreflect.StringKind:
		if v = protoreflect.ValueOfString(word); len(schema.Of(f).GetWords()) > 0 {
			v = protoreflect.ValueOfString(strings.ToLower(word))
		}
	case protoreflect.BoolKind:
		b, ok := im.boolean(a, word)
		return protoreflect.ValueOfBool(b), ok
	case protoreflect.EnumKind:
		var words []string
		for i := 1; i < kind.Enum().Values().Len(); i++ {
			e := kind.Enum().Values().Get(i)
			if words = append(words, enumWord(e)); strings.EqualFold(enumWord(e), word) {
				return protoreflect.ValueOfEnum(e.Number()), true
			}
		}
		im.Errors.Add(a.At, fmt.Sprintf("%q is no value of %s", word, a.Name),
			protoyaml.DidYouMean(word, words, "values"))
		return v, false
	default:
		n, ok := im.number(a, word)
		if !ok {
			return v, false
		}
		switch kind.Kind() {
		case protoreflect.MessageKind:
			v = protoreflect.ValueOfMessage(durationpb.New(time.Duration(n) * time.Second).ProtoReflect())
		case protoreflect.Uint32Kind:
			v = protoreflect.ValueOfUint32(uint32(n))
		default:
			v = protoreflect.ValueOfInt64(n)
		}
	}
	if problem, fix := schema.Problem(f, v); problem != "" {
		im.Report.Add(a.At, object, shown(a), outOfRange.With(a.Name, word, f.JSONName(), fix))
		return v, false
	}
	return v, true
}

func (im *importer) number(a cf.Attr, word string) (int64, bool) {
	n, err := strconv.ParseInt(word, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt32 {
		im.Errors.Add(a.At, fmt.Sprintf("%s needs a whole number, not %q", a.Name, word),
			"write digits only, without a unit")
		return 0, false
	}
	return n, true
}

func (im *importer) boolean(a cf.Attr, word string) (value, ok bool) {
	value, err := strconv.ParseBool(word)
	if err != nil {
		im.Errors.Add(a.At, fmt.Sprintf("%s is 0 or 1, not %q", a.Name, word), "")
	}
	return value, err == nil
}

// enumWord is a value as main.cf spells it.
func enumWord(e protoreflect.EnumValueDescriptor) string {
	word := protoyaml.EnumWord(e)
	if spelled, ok := map[string]string{"nodeWeight": "System", "groupPriority": "Group", "all": "ALL"}[word]; ok {
		return spelled
	}
	if word == "none" && e.Parent().Name() == "PreferredFencing" {
		return "Disabled"
	}
	if word == "none" {
		return "NONE"
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// attrOf writes a field as an attribute: the way back of set.
func attrOf(f protoreflect.FieldDescriptor, v protoreflect.Value) cf.Attr {
	a := cf.Attr{Name: attributeOf(f), Value: cf.Value{Braces: f.IsList() || f.IsMap()}}
	switch {
	case f.IsMap():
		entries := map[string]string{}
		v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
			entries[k.String()] = wordOf(f.MapValue(), v)
			return true
		})
		for _, k := range foreign.Keys(entries) {
			a.Items = append(a.Items, cf.Item{Word: k, To: entries[k], Pair: true})
		}
	case f.IsList():
		for i := range v.List().Len() {
			word := wordOf(f, v.List().Get(i))
			if a.Name == "TriggersEnabled" {
				word = strings.ToUpper(word)
			}
			a.Items = append(a.Items, cf.Item{Word: word})
		}
	default:
		a.Value = cf.Scalar(wordOf(f, v))
	}
	return a
}

func wordOf(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.BoolKind:
		return bit(v.Bool())
	case protoreflect.EnumKind:
		if e := f.Enum().Values().ByNumber(v.Enum()); e != nil {
			return enumWord(e)
		}
	case protoreflect.MessageKind:
		return seconds(v.Message().Interface().(*durationpb.Duration).AsDuration())
	}
	return v.String()
}

func bit(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// seconds rounds up: main.cf has nothing shorter.
func seconds(d time.Duration) string {
	return strconv.FormatInt(int64((d+time.Second-1)/time.Second), 10)
}

// isOff says that an attribute asks for nothing. FaultPropagation is on by default, so there 0 asks for something.
func isOff(a cf.Attr) bool {
	if a.Name == "FaultPropagation" {
		return a.Word() != "0"
	}
	return slices.Contains([]string{"", "0", "none", "disabled"}, strings.ToLower(a.Word()))
}

// unknown handles an attribute of a cluster, system or group that has no field.
func (im *importer) unknown(m proto.Message, object string, a cf.Attr, topics map[string]foreign.Topic) {
	if t, known := topics[a.Name]; known {
		if !isOff(a) {
			im.Report.Add(a.At, object, shown(a), t)
		}
		return
	}
	// Versions differ in what they have, so only a near miss is taken for a typing error.
	s := protoyaml.Suggest(a.Name, append(attributesOf(m), foreign.Keys(topics)...))
	if s != "" && max(len(s), len(a.Name))-min(len(s), len(a.Name)) < 3 {
		im.Errors.Add(a.At, fmt.Sprintf("%s has no attribute %s", object, a.Name), "did you mean "+s+"?")
		return
	}
	im.Report.Add(a.At, object, shown(a), unknownAttribute)
}
