package config

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

const (
	// maxResources is the highest resourceLimit.
	maxResources = 100_000
	// maxEntries of any other list or map in a document. Checks compare the entries of such lists with each other.
	maxEntries = 2000
	// maxDocuments of the largest configuration.
	maxDocuments = 1 + MaxNodes + MaxTypes + MaxGroups
)

// TooLarge returns a fault if documents hold more than any configuration may. It only counts, so it runs before
// anything is copied or compared.
func TooLarge(cfg *v1.Configuration) []Fault {
	what, n, most := "groups", len(cfg.GetGroups()), MaxGroups
	if n <= most {
		what, n, most = "resources", 0, maxResources
		for _, g := range cfg.GetGroups() {
			n += len(g.GetResources())
		}
	}
	if n <= most {
		what, n = longestList(cfg.ProtoReflect())
		what, most = "entries in one list of "+what, maxEntries
	}
	if n <= most {
		return nil
	}
	return []Fault{{Problem: fmt.Sprintf("the configuration has %d %s", n, what),
		Fix: fmt.Sprint("write at most ", most)}}
}

// longestList in m and below it, groups and resources aside.
func longestList(m protoreflect.Message) (name string, length int) {
	keep := func(field string, n int) {
		if n > length {
			name, length = field, n
		}
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.IsMap():
			keep(f.JSONName(), v.Map().Len())
		case f.IsList():
			if f.Message() == nil || f.Name() != "groups" && f.Name() != "resources" {
				keep(f.JSONName(), v.List().Len())
			}
			for i := 0; f.Message() != nil && i < v.List().Len() && length <= maxEntries; i++ {
				keep(longestList(v.List().Get(i).Message()))
			}
		case f.Message() != nil:
			keep(longestList(v.Message()))
		}
		return true
	})
	return name, length
}
