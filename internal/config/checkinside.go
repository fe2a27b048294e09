package config

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// inside checks that a resource of a bundled type starts after the container that it runs in, and stops before it.
func (c *checker) inside(p protoyaml.Path, g *v1.Group, r *v1.Resource) {
	check := func(at protoyaml.Path, name string) {
		switch {
		case name == "":
		case byName(g.GetResources())[name].GetType() != "Container":
			c.fault(at.Field("Inside"), fmt.Sprintf("group %s has no container %q", g.GetName(), name),
				"name a resource of type Container in the same group")
		case !slices.Contains(r.GetRequires(), name):
			c.fault(at.Field("Inside"), "it could start before its container", "add "+name+" to requires")
		}
	}
	check(p.Field("attributes"), r.GetAttributes()["Inside"])
	for _, node := range sortedKeys(r.GetNodeAttributes()) {
		check(p.Field("nodeAttributes").Field(node), r.GetNodeAttributes()[node].GetValues()["Inside"])
	}
}
