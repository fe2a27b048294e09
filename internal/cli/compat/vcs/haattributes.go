package vcs

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/base/schema"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// haName is the form of an attribute's name in VCS. The schema also has names of other products, and phrases.
var haName = regexp.MustCompile(`^[A-Z][A-Za-z]+$`)

// haFields are the fields of an object that the schema gives a name of VCS.
func haFields(m proto.Message) map[string]protoreflect.FieldDescriptor {
	all, fields := map[string]protoreflect.FieldDescriptor{}, m.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		plain := f.IsMap() || f.Message() == nil || f.Message().Name() == "Duration"
		if name := schema.Of(f).GetField(); haName.MatchString(name) && plain {
			all[name] = f
		}
	}
	// These have the name of an attribute of VCS, but other values.
	for _, name := range []string{"Frozen", "PreOnline", "SupportedOperations", "SystemRebootAction", "Statistics"} {
		delete(all, name)
	}
	if f := all["Enabled"]; f != nil && f.IsList() {
		delete(all, "Enabled")
	}
	return all
}

// haValues are the attributes of an object as VCS prints them: booleans are 0 and 1, durations count seconds, and
// tabs separate the parts of lists and associations.
func haValues(m proto.Message) map[string]string {
	values := map[string]string{}
	for name, f := range haFields(m) {
		values[name] = strings.Join(haWords(m.ProtoReflect(), f), "\t")
	}
	return values
}

func haWords(m protoreflect.Message, f protoreflect.FieldDescriptor) (words []string) {
	v := m.Get(f)
	switch {
	case f.IsMap():
		entries := protoyaml.Entries(m, f)
		for _, key := range slices.Sorted(maps.Keys(entries)) {
			words = append(words, key, entries[key].String())
		}
	case f.IsList():
		for i := range v.List().Len() {
			if words = append(words, v.List().Get(i).String()); f.Name() == "system_list" {
				words = append(words, strconv.Itoa(i))
			}
		}
	case f.Kind() == protoreflect.BoolKind:
		return []string{haBool(v.Bool())}
	case f.Kind() == protoreflect.EnumKind && v.Enum() != 0:
		return []string{haEnum(f.Enum().Values().ByNumber(v.Enum()))}
	case f.Kind() == protoreflect.MessageKind:
		d := v.Message().Interface().(*durationpb.Duration).AsDuration()
		return []string{strconv.FormatFloat(d.Seconds(), 'f', -1, 64)}
	case f.Kind() != protoreflect.EnumKind:
		return []string{v.String()}
	}
	return words
}

func haBool(b bool) string { return kit.Either(b, "1", "0") }

func haEnum(v protoreflect.EnumValueDescriptor) string {
	word := protoyaml.EnumWord(v)
	if v.Parent().Name() == "ManageFaults" {
		return strings.ToUpper(word)
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// given are the values of a -modify line. VCS marks a value that begins with a dash with %.
func given(x *tool.Call, from int) (values []string) {
	for _, v := range x.Operands[from:] {
		if strings.HasPrefix(v, "%-") || strings.HasPrefix(v, "%%") {
			v = v[1:]
		}
		values = append(values, v)
	}
	return values
}

const haModify = " ATTRIBUTE [-add] [-update] [-delete] [-keys] [VALUE...]"

// haCollection changes the words of a list, or of an association with two words for each entry.
func haCollection(x *tool.Call, words, values []string, width int) ([]string, error) {
	entries := slices.Collect(slices.Chunk(slices.Clone(words), width))
	find := func(key string) int { return slices.IndexFunc(entries, func(e []string) bool { return e[0] == key }) }
	switch how := len(x.Flags("-add", "", "-update", "", "-delete", "")); {
	case how > 1, x.Has("-keys") && (!x.Has("-delete") || len(values) > 0):
		return nil, kit.Usage("give one of -add, -update, -delete and -delete -keys")
	case x.Has("-keys"):
		return nil, nil
	case len(values) == 0:
		return nil, kit.Usage("a value is missing; -delete -keys removes all")
	case x.Has("-delete"):
		for _, key := range values {
			i := find(key)
			if i < 0 {
				return nil, kit.Usage("the attribute has no %q", key)
			}
			entries = slices.Delete(entries, i, i+1)
		}
		return slices.Concat(entries...), nil
	case len(values)%width != 0:
		return nil, kit.Usage("the attribute takes pairs of a key and a value")
	case how == 0:
		return values, nil
	}
	for entry := range slices.Chunk(values, width) {
		switch i := find(entry[0]); {
		case i < 0 && x.Has("-add"):
			entries = append(entries, entry)
		case i >= 0 && x.Has("-update"):
			entries[i] = entry
		default:
			return nil, kit.Usage("the attribute has %s", kit.Either(i < 0, "no ", "already ")+strconv.Quote(entry[0]))
		}
	}
	return slices.Concat(entries...), nil
}

func haScalar(x *tool.Call, values []string) (string, error) {
	if len(values) != 1 || len(x.Flags("-add", "", "-update", "", "-delete", "", "-keys", "")) > 0 {
		return "", kit.Usage("the attribute takes one value")
	}
	return values[0], nil
}

// haSet changes a field. The cluster checks the result as it checks any configuration.
func haSet(x *tool.Call, object proto.Message, f protoreflect.FieldDescriptor, values []string) error {
	m := object.ProtoReflect()
	if !f.IsList() && !f.IsMap() {
		text, err := haScalar(x, values)
		if err != nil {
			return err
		}
		v, err := haParse(f, text)
		if err == nil {
			m.Set(f, v)
		}
		if err == nil && f.FullName() == "holdfast.v1.Group.priority" {
			fmt.Fprintln(x.Err, "warning: Priority is a weight here, and the greater one wins; for the ranks 1 to 4 "+
				"of VCS write 625, 125, 25 and 5")
		}
		return err
	}
	width := 1
	if f.IsMap() || f.Name() == "system_list" {
		width = 2
	}
	words, err := haCollection(x, haWords(m, f), values, width)
	if err == nil && f.Name() == "system_list" {
		words, err = byPriority(words)
	}
	if err != nil {
		return err
	}
	m.Clear(f)
	if f.IsList() {
		for _, w := range words {
			if f.Name() == "triggers_enabled" { // VCS writes them in capitals
				w = strings.ToLower(w)
			}
			m.Mutable(f).List().Append(protoreflect.ValueOfString(w))
		}
		return nil
	}
	if rest := protoyaml.Thousandths(f); rest != nil {
		m.Clear(rest)
	}
	for entry := range slices.Chunk(words, 2) {
		v, err := haParse(f.MapValue(), entry[1])
		if err != nil {
			return err
		}
		m.Mutable(f).Map().Set(protoreflect.ValueOfString(entry[0]).MapKey(), v)
	}
	return nil
}

// byPriority turns the pairs of a SystemList into an order.
func byPriority(words []string) (nodes []string, _ error) {
	priority := map[string]uint64{}
	for pair := range slices.Chunk(words, 2) {
		n, err := strconv.ParseUint(pair[1], 10, 32)
		if err != nil {
			return nil, kit.Usage("%q is not a priority; write SystemList n1 0 n2 1", pair[1])
		}
		nodes, priority[pair[0]] = append(nodes, pair[0]), n
	}
	slices.SortStableFunc(nodes, func(a, b string) int { return cmp.Compare(priority[a], priority[b]) })
	return nodes, nil
}

func haParse(f protoreflect.FieldDescriptor, text string) (none protoreflect.Value, _ error) {
	want := "a whole number"
	switch f.Kind() {
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(text), nil
	case protoreflect.BoolKind:
		if want = "0 or 1"; text == "0" || text == "1" {
			return protoreflect.ValueOfBool(text == "1"), nil
		}
	case protoreflect.EnumKind:
		var known []string
		for i := 1; i < f.Enum().Values().Len(); i++ {
			v := f.Enum().Values().Get(i)
			if known = append(known, haEnum(v)); strings.EqualFold(haEnum(v), text) {
				return protoreflect.ValueOfEnum(v.Number()), nil
			}
		}
		want = "one of " + strings.Join(known, ", ")
	case protoreflect.MessageKind:
		want = "a number of seconds"
		if s, err := strconv.ParseFloat(text, 64); err == nil && s >= 0 && s <= math.MaxInt32 {
			d := time.Duration(math.Round(s*1000)) * time.Millisecond
			return protoreflect.ValueOfMessage(durationpb.New(d).ProtoReflect()), nil
		}
	case protoreflect.Uint32Kind:
		if n, err := strconv.ParseUint(text, 10, 32); err == nil {
			return protoreflect.ValueOfUint32(uint32(n)), nil
		}
	case protoreflect.Int32Kind:
		if n, err := strconv.ParseInt(text, 10, 32); err == nil {
			return protoreflect.ValueOfInt32(int32(n)), nil
		}
	case protoreflect.Int64Kind:
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return protoreflect.ValueOfInt64(n), nil
		}
	}
	return none, kit.Usage("%q is not %s", text, want)
}

// haSetNamed changes the attribute of that name in the first object that has one.
func haSetNamed(x *tool.Call, name string, values []string, more []string, objects ...proto.Message) error {
	for _, o := range objects {
		fields := haFields(o)
		if f := fields[name]; f != nil {
			return haSet(x, o, f, values)
		}
		more = append(more, slices.Collect(maps.Keys(fields))...)
	}
	slices.Sort(more)
	return kit.Usage("%s is not an attribute that can be changed here", name).Then(
		protoyaml.DidYouMean(name, more, "attributes"))
}
