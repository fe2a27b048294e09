package state

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Attributes of a resource on a node: the defaults of its type, its own, and those of that node.
func Attributes(r *v1.Resource, t *v1.ResourceType, node string) map[string]string {
	out := make(map[string]string, len(r.GetAttributes()))
	for _, a := range t.GetAttributes() {
		if a.GetDefault() != "" {
			out[a.GetName()] = a.GetDefault()
		}
	}
	maps.Copy(out, r.GetAttributes())
	maps.Copy(out, r.GetNodeAttributes()[node].GetValues())
	return out
}

// InForce returns the attributes that count for a resource that was started with some and has others in the configuration by now:
// those that it was started with, or nobody would find and take down what is there; but a registered attribute changes at once, and
// its agent is told, and a default that its type did not have then counts, too. So does a change of nothing but how the
// resource is looked at: a monitor that was wrong could never see it gone. Nil: the configured ones.
func InForce(started, configured map[string]string, t *v1.ResourceType) map[string]string {
	if !slices.ContainsFunc(Differ(started, configured), func(name string) bool { return !looks(t, name) }) {
		return nil
	}
	return asStarted(started, configured, t)
}

// asStarted is InForce without the exception for how a resource is looked at.
func asStarted(started, configured map[string]string, t *v1.ResourceType) map[string]string {
	out := maps.Clone(started)
	for _, a := range t.GetAttributes() {
		v, set := configured[a.GetName()]
		switch _, known := started[a.GetName()]; {
		case a.GetRegistered() && !set:
			delete(out, a.GetName())
		case a.GetRegistered() && set, !known && set && v == a.GetDefault():
			out[a.GetName()] = v
		}
	}
	if maps.Equal(out, configured) {
		return nil
	}
	return out
}

// Corrected: a resource that had such attributes and such a type is not the same with the new ones, so that its fault
// is none of these.
func Corrected(before, now map[string]string, typeBefore, typeNow *v1.ResourceType) bool {
	return !maps.Equal(before, now) || !proto.Equal(typeBefore.GetScript(), typeNow.GetScript()) ||
		!proto.Equal(typeBefore.GetOcf(), typeNow.GetOcf())
}

// looks: the attribute only says how a resource is looked at.
func looks(t *v1.ResourceType, name string) bool {
	return slices.ContainsFunc(t.GetAttributes(), func(a *v1.Attribute) bool {
		return a.GetName() == name && a.GetLooks()
	})
}

// Started is a resource that runs, or may run, with other attributes than a configuration has.
type Started struct {
	Group, Resource, Node string
	// InForce are nil if there is no difference; Changed are names of attributes, sorted.
	InForce map[string]string
	Changed []string
}

// StartedOtherwise returns those of which that would be so, or would be so no more, if types and groups were configured, in order.
func StartedOtherwise(s *pb.State, types map[string]*v1.ResourceType, groups map[string]*v1.Group) (out []Started) {
	mixed, inForce := Mixed(s), InForce
	if mixed {
		inForce = asStarted
	}
	for _, name := range SortedKeys(groups) {
		resources := map[string]*v1.Resource{}
		for _, r := range groups[name].GetResources() {
			resources[r.GetName()] = r
		}
		for _, node := range SortedKeys(s.GetGroupStatus()[name].GetNodes()) {
			for _, old := range s.GetGroups()[name].GetResources() {
				r, st := resources[old.GetName()], s.GroupStatus[name].Nodes[node].GetResources()[old.GetName()]
				if r.GetType() != old.GetType() || !stoppable(r, types[r.GetType()]) || st == nil ||
					st.GetUntouched() && !mixed || quiet(st) && !st.GetUnableToOffline() &&
					(st.GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE || st.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED) {
					continue
				}
				started, configured := st.GetAttributes(), Attributes(r, types[r.GetType()], node)
				if len(started) == 0 {
					started = Attributes(old, s.GetTypes()[old.GetType()], node)
				}
				kept := inForce(started, configured, types[r.GetType()])
				if maps.Equal(kept, st.GetAttributes()) {
					continue
				}
				out = append(out, Started{Group: name, Resource: old.GetName(), Node: node, InForce: kept, Changed: Differ(kept, configured)})
			}
		}
	}
	return out
}

// stoppable: it is taken offline, at some time. What never is has the attributes that it is configured with.
func stoppable(r *v1.Resource, t *v1.ResourceType) bool {
	return !r.GetMonitorOnly() && t.GetOperations() != v1.Operations_OPERATIONS_NONE && t.GetOperations() != v1.Operations_OPERATIONS_ON_ONLY
}

// Differ names the attributes that differ, sorted. No attributes at all: nothing does.
func Differ(inForce, configured map[string]string) (names []string) {
	if len(inForce) == 0 {
		return nil
	}
	all := maps.Clone(inForce)
	maps.Copy(all, configured)
	for _, name := range SortedKeys(all) {
		if inForce[name] != configured[name] {
			names = append(names, name)
		}
	}
	return names
}

// keepAttributes of what runs, or may run, before its group and type are replaced. Agents say the same in their reports; but
// one that is started anew at this moment knows what runs only from here.
func (a *applier) keepAttributes(types map[string]*v1.ResourceType, groups map[string]*v1.Group) {
	for _, k := range StartedOtherwise(a.s, types, groups) {
		on := a.s.GroupStatus[k.Group].Nodes[k.Node]
		st := proto.CloneOf(on.Resources[k.Resource])
		st.Attributes = k.InForce
		on.Resources[k.Resource] = st
	}
}

// corrected names faulted resources that will not be the ones that have faulted: they are tried anew.
func (a *applier) corrected(types map[string]*v1.ResourceType, groups map[string]*v1.Group) (out []*pb.Clear) {
	if Mixed(a.s) {
		return nil
	}
	for _, name := range SortedKeys(groups) {
		for _, old := range a.s.Groups[name].GetResources() {
			for _, node := range SortedKeys(a.s.GroupStatus[name].GetNodes()) {
				st := a.s.GroupStatus[name].Nodes[node].GetResources()[old.GetName()]
				i := slices.IndexFunc(groups[name].GetResources(), func(r *v1.Resource) bool {
					return r.GetName() == old.GetName()
				})
				if st.GetState() != v1.ResourceState_RESOURCE_STATE_FAULTED || !quiet(st) || st.GetUnableToOffline() ||
					i < 0 {
					continue
				}
				r, was := groups[name].Resources[i], a.s.Types[old.GetType()]
				if now := types[r.GetType()]; Corrected(Attributes(old, was, node), Attributes(r, now, node), was,
					now) {
					out = append(out, &pb.Clear{Group: name, Resource: old.GetName(), Node: node})
				}
			}
		}
	}
	return out
}

// WithStarted returns a copy of a group in which a resource that runs on the node with other attributes than it is configured with
// stands twice, the second time with those.
func WithStarted(g *v1.Group, status map[string]*v1.ResourceStatus) *v1.Group {
	g = proto.CloneOf(g)
	for _, r := range g.GetResources() {
		if a := status[r.GetName()].GetAttributes(); len(a) > 0 {
			r = proto.CloneOf(r)
			r.Attributes, r.NodeAttributes = maps.Clone(a), nil
			g.Resources = append(g.Resources, r)
		}
	}
	return g
}
