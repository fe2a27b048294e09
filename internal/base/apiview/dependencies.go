package apiview

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/named"
)

// ChildrenFirst orders groups so that each follows those of them that it depends on.
func ChildrenFirst(config *v1.Configuration, groups []string) (ordered []string) {
	seen := map[string]bool{}
	var visit func(string)
	visit = func(name string) {
		if seen[name] {
			return
		}
		seen[name] = true
		for _, d := range named.Find(config.GetGroups(), name).GetDependsOn() {
			if d.GetCategory() != v1.GroupDependency_OFFLINE {
				visit(d.GetGroup())
			}
		}
		if slices.Contains(groups, name) {
			ordered = append(ordered, name)
		}
	}
	for _, name := range groups {
		visit(name)
	}
	return ordered
}
