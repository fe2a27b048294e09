package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agents/clusterstate"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
	"github.com/holdfast-ha/holdfast/internal/group/agents/guest"
	"github.com/holdfast-ha/holdfast/internal/group/agents/network"
	"github.com/holdfast-ha/holdfast/internal/group/agents/postgres"
	"github.com/holdfast-ha/holdfast/internal/group/agents/process"
	"github.com/holdfast-ha/holdfast/internal/group/agents/server"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
	"github.com/holdfast-ha/holdfast/internal/group/agents/systemd"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Families are all bundled agents. A new agent is listed in the Family of its package.
var Families = []host.Family{
	process.Family, systemd.Family, network.Family, storage.Family, guest.Family, server.Family, postgres.Family,
	clusterstate.Family, external.Family,
}

// Types returns the resource types of the bundled agents, sorted by name. The caller may change what it gets.
func Types() []*v1.ResourceType {
	var out []*v1.ResourceType
	for _, f := range Families {
		for _, k := range f.Kinds {
			out = append(out, k.Describe())
		}
	}
	slices.SortFunc(out, func(a, b *v1.ResourceType) int { return strings.Compare(a.GetName(), b.GetName()) })
	return out
}

// Check returns what is wrong with the attributes of a resource of a bundled type, before anything of it is run. The
// resource may leave out attributes that have a default.
func Check(r *v1.Resource) []error {
	k := host.FindKind(Families, r.GetType())
	if k == nil {
		return []error{fmt.Errorf("there is no agent for type %q", r.GetType())}
	}
	attributes := map[string]string{}
	for _, a := range k.Type.GetAttributes() {
		attributes[a.GetName()] = a.GetDefault()
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(r.GetAttributes())) {
		if _, known := attributes[name]; !known {
			errs = append(errs, fmt.Errorf("%s is not an attribute of type %s", name, r.GetType()))
			continue
		}
		attributes[name] = r.GetAttributes()[name]
	}
	return append(errs, k.Faults(attributes)...)
}
