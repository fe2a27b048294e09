package secret

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A place is a value of the configuration that may hold a secret.
type place struct {
	// path names it within the outermost message.
	path          string
	value, hidden string
	set           func(string)
}

// walk visits the places of m and of all messages in it that hold a secret or a hidden one.
func walk(m protoreflect.Message, path []string, visit func(place)) {
	if named, ok := m.Interface().(interface{ GetName() string }); ok {
		path = append(path, named.GetName())
	}
	found := func(key, value, hidden string, set func(string)) {
		if strings.Contains(hidden, Hidden) {
			visit(place{strings.Join(append(path, key), "/"), value, hidden, set})
		}
	}
	field := func(key string, value *string, hide func(string) string) {
		found(key, *value, hide(*value), func(v string) { *value = v })
	}
	var values map[string]string
	switch x := m.Interface().(type) {
	case *v1.FenceDevice:
		values = x.GetParameters()
	case *v1.ServiceOrigin:
		values = x.GetParameters()
	case *v1.Resource:
		values = x.GetAttributes()
	case *v1.ResourceStatus:
		values = x.GetAttributes()
	case *v1.Values:
		values = x.GetValues()
	case *v1.Package:
		values = x.GetPev()
	case *v1.PackageService:
		field("cmd", &x.Cmd, InText)
	case *v1.PackageMount:
		field("mountOpt", &x.MountOpt, InText)
	case *v1.ProgramNotifier:
		field("command", &x.Command, InText)
	case *v1.WebhookNotifier:
		field("url", &x.Url, inAddress)
	case *v1.Attribute:
		if x.GetKind() <= v1.AttributeKind_ATTRIBUTE_KIND_STRING && len(x.GetWords()) == 0 {
			field("default", &x.Default, func(v string) string { return inValue(x.GetName(), v) })
		}
	case *v1.GroupInfo, *v1.NodeInfo, *v1.Event, *v1.Change:
		return // most of a large answer, and no part of the configuration
	}
	for key, value := range values {
		found(key, value, inValue(key, value), func(v string) { values[key] = v })
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil, f.IsMap() && f.MapValue().Message() == nil:
		case f.IsMap():
			v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
				walk(v.Message(), append(path, f.JSONName(), k.String()), visit)
				return true
			})
		case f.IsList():
			for i := range v.List().Len() {
				walk(v.List().Get(i).Message(), append(path, f.JSONName()), visit)
			}
		default:
			walk(v.Message(), append(path, f.JSONName()), visit)
		}
		return true
	})
}

func inValue(name, value string) string {
	if value != "" && Name(name) {
		return Hidden
	}
	return InText(value)
}

// Find returns where m has secrets in clear, sorted: "cluster/shop/notifiers/chat/webhook/url".
func Find(m proto.Message) (paths []string) {
	walk(m.ProtoReflect(), nil, func(p place) {
		if p.value != p.hidden {
			paths = append(paths, p.path)
		}
	})
	slices.Sort(paths)
	return paths
}

// Hide returns a copy of m with its secrets hidden, or m itself if it has none.
func Hide[M proto.Message](m M) M {
	if len(Find(m)) == 0 {
		return m
	}
	m = proto.CloneOf(m)
	walk(m.ProtoReflect(), nil, func(p place) { p.set(p.hidden) })
	return m
}

// Restore undoes Hide(original) in m, an edited copy of its result. It returns the hidden places that were edited or
// moved, sorted: they get no secret, which would otherwise go wherever the editor likes.
func Restore[M proto.Message](m, original M) (lost []string) {
	known := map[string]place{}
	walk(original.ProtoReflect(), nil, func(p place) { known[p.path] = p })
	walk(m.ProtoReflect(), nil, func(p place) {
		switch was := known[p.path]; {
		case was.hidden == p.value:
			p.set(was.value)
		case strings.Contains(p.value, Hidden):
			lost = append(lost, p.path)
		}
	})
	slices.Sort(lost)
	return lost
}
