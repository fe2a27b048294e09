package cli

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// A compatView is the cluster as the commands of other products look at it.
type compatView struct {
	*v1.StatusResponse
	// cfg has its defaults filled in.
	cfg       *v1.Configuration
	resources []*v1.ResourceInfo
}

func (x *compatCall) status() (*compatView, error) {
	m, err := call(x.ctx, x.c, x.c.cluster.Status, &v1.StatusRequest{})
	return &compatView{StatusResponse: m}, err
}

// view is status with the configuration and the resources.
func (x *compatCall) view() (*compatView, error) {
	v, err := x.status()
	if err != nil {
		return nil, err
	}
	exported, err := call(x.ctx, x.c, x.c.config.Export, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return nil, err
	}
	all, err := call(x.ctx, x.c, x.c.resources.List, &v1.ListResourcesRequest{})
	v.cfg, v.resources = config.WithDefaults(exported.GetConfiguration(), nil), all.GetResources()
	return v, err
}

// shows makes a form that prints the view. These formats have no place for "this may be out of date", so a node
// without quorum says that with its exit status.
func shows(show func(*compatCall, *compatView) error) func(*compatCall) error {
	return func(x *compatCall) error {
		v, err := x.view()
		if err == nil {
			err = show(x, v)
		}
		if err == nil && !v.GetSource().GetQuorum() {
			return &failure{code: errcode.NoQuorum, message: v.GetSource().GetNote(), next: "holdfast status says more"}
		}
		return err
	}
}

// byName is the object of a list with that name, or nil.
func byName[T interface{ GetName() string }](list []T, name string) (none T) {
	if i := slices.IndexFunc(list, func(o T) bool { return o.GetName() == name }); i >= 0 {
		return list[i]
	}
	return none
}

// allThere fails for the first of the wanted names that is not in the list.
func allThere[T interface{ GetName() string }](what string, list []T, wanted ...string) error {
	names := namesOf(list)
	for _, name := range wanted {
		if !slices.Contains(names, name) {
			return notThere(what, name, names)
		}
	}
	return nil
}

// chosen: no names stand for all.
func chosen(names []string, name string) bool { return len(names) == 0 || slices.Contains(names, name) }

// hold is the first of a kind that applies on a node, or nil. For an empty node it must apply everywhere.
func hold(holds []*v1.Hold, kind v1.HoldKind, node string) *v1.Hold {
	for _, h := range holds {
		if h.GetKind() == kind && (h.GetNode() == "" || h.GetNode() == node) {
			return h
		}
	}
	return nil
}

func (v *compatView) self() string { return v.GetSource().GetNode() }

// nodeID is a node's place in the order of names. Holdfast's own numbers change with each join.
func (v *compatView) nodeID(name string) int { return slices.Index(namesOf(v.GetNodes()), name) }

func (v *compatView) resourcesOf(group string) (list []*v1.ResourceInfo) {
	for _, r := range v.resources {
		if r.GetGroup() == group {
			list = append(list, r)
		}
	}
	return list
}

func isMember(n *v1.NodeInfo) bool {
	return n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING || n.GetPhase() == v1.NodePhase_NODE_PHASE_LEAVING
}

func isOnline(s *v1.ResourceStatus) bool {
	return s.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}

func isFaulted(s *v1.ResourceStatus) bool {
	return s.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
}

func statusOn(r *v1.ResourceInfo, node string) *v1.ResourceStatus {
	for _, on := range r.GetNodes() {
		if on.GetNode() == node {
			return on.GetStatus()
		}
	}
	return nil
}

// childrenFirst orders groups so that each follows those of them that it depends on.
func (v *compatView) childrenFirst(groups []string) (ordered []string) {
	seen := map[string]bool{}
	var visit func(string)
	visit = func(name string) {
		if seen[name] {
			return
		}
		seen[name] = true
		for _, d := range byName(v.cfg.GetGroups(), name).GetDependsOn() {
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
