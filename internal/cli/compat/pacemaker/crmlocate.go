package pacemaker

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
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
	for _, on := range t.group.GetNodes() {
		node := on.GetNode()
		if !t.runsOn(v, node) {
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

// located finds what has an id in the CIB, or else that name. In the CIB, a group that shares its name with a resource
// is NAME-group.
func located(v *tool.View, id string) (crmTarget, error) {
	ids := newCIBWriter(v, nil)
	for _, r := range v.Resources {
		if ids.resources[r.GetResource().GetName()] == id {
			return crmTarget{group: kit.ByName(v.GetGroups(), r.GetGroup()), member: r}, nil
		}
	}
	for _, g := range v.GetGroups() {
		if ids.groups[g.GetName()] == id {
			return crmTarget{group: g, resources: v.ResourcesOf(g.GetName())}, nil
		}
	}
	all, err := targets(v, []string{id})
	if err != nil {
		return crmTarget{}, err
	}
	return all[0], nil
}

// runsOn: as in Pacemaker, a group runs where a part of it does. What is only watched, such as a NIC, is no such part.
func (t crmTarget) runsOn(v *tool.View, node string) bool {
	online := func(r *v1.ResourceInfo) bool {
		return v.See(r, node).Online && tool.Has(t.group, node) && listedOn(t.group, r, node)
	}
	if t.member != nil {
		return online(t.member)
	}
	started := slices.DeleteFunc(slices.Clone(t.resources), func(r *v1.ResourceInfo) bool {
		return r.GetOperations() == v1.Operations_OPERATIONS_NONE
	})
	if len(started) == 0 {
		started = t.resources
	}
	return slices.ContainsFunc(started, online)
}
