package tool

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// A View is the cluster as the commands of other products look at it.
type View struct {
	*v1.StatusResponse
	// Cfg has its defaults filled in.
	Cfg       *v1.Configuration
	Resources []*v1.ResourceInfo
}

func (x *Call) Status() (*View, error) {
	m, err := kit.Call(x.Ctx, x.Client, x.Client.Cluster.Status, &v1.StatusRequest{})
	return &View{StatusResponse: m}, err
}

// View is status with the configuration and the resources.
func (x *Call) View() (*View, error) {
	v, err := x.Status()
	if err != nil {
		return nil, err
	}
	exported, err := kit.Call(x.Ctx, x.Client, x.Client.Config.Export, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return nil, err
	}
	all, err := kit.Call(x.Ctx, x.Client, x.Client.Resources.List, &v1.ListResourcesRequest{})
	v.Cfg, v.Resources = config.WithDefaults(exported.GetConfiguration(), nil), all.GetResources()
	return v, err
}

// Shows makes a form that prints the view. These formats have no place for "this may be out of date", so a node
// without quorum says that with its exit status.
func Shows(show func(*Call, *View) error) func(*Call) error {
	return func(x *Call) error {
		v, err := x.View()
		if err == nil {
			err = show(x, v)
		}
		if err == nil && !v.GetSource().GetQuorum() {
			return &kit.Failure{Code: errcode.NoQuorum, Message: v.GetSource().GetNote(),
				Next: "holdfast status says more"}
		}
		return err
	}
}

// AllThere fails for the first of the wanted names that is not in the list.
func AllThere[T interface{ GetName() string }](what string, list []T, wanted ...string) error {
	names := kit.NamesOf(list)
	for _, name := range wanted {
		if !slices.Contains(names, name) {
			return kit.NotThere(what, name, names)
		}
	}
	return nil
}

// Chosen: no names stand for all.
func Chosen(names []string, name string) bool { return len(names) == 0 || slices.Contains(names, name) }

// Hold is the first of a kind that applies on a node, or nil. For an empty node it must apply everywhere.
func Hold(holds []*v1.Hold, kind v1.HoldKind, node string) *v1.Hold {
	for _, h := range holds {
		if h.GetKind() == kind && (h.GetNode() == "" || h.GetNode() == node) {
			return h
		}
	}
	return nil
}

func (v *View) Self() string { return v.GetSource().GetNode() }

// NodeID is a node's place in the order of names. Holdfast's own numbers change with each join.
func (v *View) NodeID(name string) int { return slices.Index(kit.NamesOf(v.GetNodes()), name) }

func (v *View) ResourcesOf(group string) (list []*v1.ResourceInfo) {
	for _, r := range v.Resources {
		if r.GetGroup() == group {
			list = append(list, r)
		}
	}
	return list
}

func StatusOn(r *v1.ResourceInfo, node string) *v1.ResourceStatus {
	for _, on := range r.GetNodes() {
		if on.GetNode() == node {
			return on.GetStatus()
		}
	}
	return nil
}

func Exists(what, name string) error {
	return &kit.Failure{Code: errcode.Conflict, Message: "the " + what + " " + name + " exists already"}
}

func NotListed(what, name, lister string) error {
	return &kit.Failure{Code: errcode.NotFound, Message: fmt.Sprintf("there is no %s %q", what, name),
		Next: lister + " lists them"}
}
