package foreign

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// SetAttributes gives a resource the values that it has on each of nodes. What all share is written once.
func SetAttributes(r *v1.Resource, nodes []string, values map[string]map[string]string) {
	for _, node := range nodes {
		for name, value := range values[node] {
			if value == "" {
				continue
			}
			if !slices.ContainsFunc(nodes, func(other string) bool { return values[other][name] != value }) {
				if r.Attributes == nil {
					r.Attributes = map[string]string{}
				}
				r.Attributes[name] = value
				continue
			}
			if r.NodeAttributes == nil {
				r.NodeAttributes = map[string]*v1.Values{}
			}
			if r.NodeAttributes[node] == nil {
				r.NodeAttributes[node] = &v1.Values{Values: map[string]string{}}
			}
			r.NodeAttributes[node].Values[name] = value
		}
	}
}

// TrimLimits removes the limits of a resource that its type has anyway.
func TrimLimits(r *v1.Resource, t *v1.ResourceType) {
	if r.Limits == nil {
		return
	}
	usual, own := config.EffectiveLimits(t, nil).ProtoReflect(), r.Limits.ProtoReflect()
	left := false
	own.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if usual.Get(f).Equal(v) {
			own.Clear(f)
		} else {
			left = true
		}
		return true
	})
	if !left {
		r.Limits = nil
	}
}

// Remove takes a resource out of its group. What required it requires what it required, so the order stays.
func Remove(g *v1.Group, name string) {
	gone := find(g.Resources, name)
	g.Resources = slices.DeleteFunc(g.Resources, func(r *v1.Resource) bool { return r == gone })
	is := func(s string) bool { return s == name }
	for _, r := range g.Resources {
		for _, some := range r.RequiresAtLeast {
			some.Of = slices.DeleteFunc(some.Of, is)
			some.Count = min(some.Count, uint32(len(some.Of)))
		}
		r.RequiresAtLeast = slices.DeleteFunc(r.RequiresAtLeast, func(l *v1.AtLeast) bool { return len(l.Of) == 0 })
		if slices.Contains(r.Requires, name) {
			r.Requires = slices.DeleteFunc(r.Requires, is)
			Require(r, gone.GetRequires()...)
		}
	}
}

// Require adds resources to those that r requires.
func Require(r *v1.Resource, names ...string) {
	for _, name := range names {
		if name != r.Name && !slices.Contains(r.Requires, name) {
			r.Requires = append(r.Requires, name)
		}
	}
}
