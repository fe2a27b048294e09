package config

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// maxOrderDepth is how many groups may start one after another. The planner looks no deeper.
const maxOrderDepth = 8

// hints checks startsAfter and prefersNodeOf.
func (w *web) hints() {
	lengths := map[string]int{}
	for _, g := range w.c.cfg.GetGroups() {
		w.c.poll()
		at := w.paths[g.GetName()]
		if name := g.GetPrefersNodeOf(); name != "" && name == g.GetName() {
			w.c.fault(at.Field("prefersNodeOf"), "names the group itself", "name another group, or remove the line")
		}
		for i, earlier := range g.GetStartsAfter() {
			if w.awaits(earlier, g.GetName(), map[string]bool{}) {
				w.c.fault(at.Field("startsAfter").Index(i),
					fmt.Sprintf("forms a cycle: %s itself comes after %s", earlier, g.GetName()), "remove it")
			} else if w.chain(earlier, lengths) >= maxOrderDepth {
				w.c.fault(at.Field("startsAfter").Index(i),
					fmt.Sprintf("makes a chain of more than %d groups that start one after another", maxOrderDepth),
					"remove it")
			}
		}
	}
}

// before are the groups that come before one, by a dependency or by startsAfter.
func before(g *v1.Group) []string {
	names := slices.Clone(g.GetStartsAfter())
	for _, d := range g.GetDependsOn() {
		names = append(names, d.GetGroup())
	}
	return names
}

// awaits says whether a group is another one, or comes after it.
func (w *web) awaits(name, other string, seen map[string]bool) bool {
	if name == other || seen[name] {
		return name == other
	}
	seen[name] = true
	return slices.ContainsFunc(before(w.groups[name]), func(next string) bool { return w.awaits(next, other, seen) })
}

// chain is the length of the longest row of groups that ends with this one.
func (w *web) chain(name string, lengths map[string]int) int {
	if lengths[name] == 0 {
		lengths[name] = 1 // a cycle ends here
		for _, next := range before(w.groups[name]) {
			lengths[name] = max(lengths[name], w.chain(next, lengths)+1)
		}
	}
	return lengths[name]
}
