package pacemaker

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// crmStatuses are Pacemaker's exit statuses for Holdfast's errors.
var crmStatuses = map[string]int{
	errcode.Unreachable: 102, errcode.NotAllowed: 102, errcode.NotFound: crmNoSuch, errcode.NoQuorum: 106,
}

// withCrmStatuses makes a form that reads the view, and fails with the exit statuses that monitors know.
func withCrmStatuses(run func(*tool.Call, *tool.View) error) func(*tool.Call) error {
	return func(x *tool.Call) error {
		err := tool.WithView(run)(x)
		for code, status := range crmStatuses {
			if kit.HasCode(err, code) {
				x.Fail(err)
				return &kit.Exit{Status: status}
			}
		}
		return err
	}
}

// crmLocate is crm_resource --locate. It names a node only if the resource is known to run there.
func crmLocate(x *tool.Call, v *tool.View) error {
	id := x.Value("-r")
	t, err := located(v, id)
	if err != nil {
		return err
	}
	if !v.GetSource().GetQuorum() {
		return &kit.Failure{Code: errcode.NoQuorum, Next: "holdfast status says more",
			Message: fmt.Sprintf("%s has no quorum, so it does not know where %s runs", v.Self(), id)}
	}
	nowhere := true
	for _, node := range crmPlaces(t.group) {
		if !t.runsOn(node) {
			continue
		}
		nowhere = false
		promoted := promotedOn(crmPromotable(v, t.group.GetName()), node)
		switch {
		case !isUp(kit.ByName(v.GetNodes(), node)):
			fmt.Fprintf(x.Err, "resource %s was last seen on %s, which does not answer\n", id, node)
		case x.Has("-Q"):
			x.Printf("%s", node)
		default:
			x.Printf("resource %s is running on: %s %s", id, node,
				kit.Either(promoted != nil && *promoted, "Promoted", ""))
		}
	}
	if nowhere && !x.Has("-Q") {
		fmt.Fprintf(x.Err, "resource %s is NOT running\n", id)
	}
	return nil
}

// located finds what has an id in the CIB. There a resource keeps its name, and a group of that name is NAME-group.
func located(v *tool.View, id string) (crmTarget, error) {
	resource := func(name string) int {
		return slices.IndexFunc(v.Resources, func(r *v1.ResourceInfo) bool { return r.GetResource().GetName() == name })
	}
	if i := resource(id); i >= 0 && kit.ByName(v.GetGroups(), id) != nil {
		r := v.Resources[i]
		return crmTarget{group: kit.ByName(v.GetGroups(), r.GetGroup()), resources: []*v1.ResourceInfo{r}}, nil
	}
	if name, renamed := strings.CutSuffix(id, "-group"); renamed && resource(name) >= 0 && resource(id) < 0 &&
		kit.ByName(v.GetGroups(), id) == nil && kit.ByName(v.GetGroups(), name) != nil {
		id = name
	}
	all, err := targets(v, []string{id})
	if err != nil {
		return crmTarget{}, err
	}
	return all[0], nil
}

// runsOn: as in Pacemaker, a group runs where a part of it does. What is only watched, such as a NIC, is no such part.
func (t crmTarget) runsOn(node string) bool {
	online := func(r *v1.ResourceInfo) bool { return kit.IsOnline(tool.StatusOn(r, node)) }
	if t.member != nil {
		return online(t.member) && slices.Contains(t.group.GetActiveOn(), node)
	}
	started := slices.DeleteFunc(slices.Clone(t.resources), func(r *v1.ResourceInfo) bool {
		return r.GetOperations() == v1.Operations_OPERATIONS_NONE
	})
	if len(started) == 0 {
		started = t.resources
	}
	return slices.ContainsFunc(started, online)
}
