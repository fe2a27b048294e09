package api

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// This file finds groups whose state is online, while they run or lead on too many nodes, or run on none.

// judgeCopies of an instance, which may run on one node only. Two copies can destroy their data.
func (l *look) judgeCopies(g *v1.GroupInfo, i *v1.InstanceInfo) finding {
	var nodes []string
	for _, on := range g.GetNodes() {
		if active(on.GetState()) && on.GetOnline() > 0 && slices.Contains(i.GetNodes(), on.GetNode()) {
			nodes = append(nodes, on.GetNode())
		}
	}
	if len(nodes) < 2 || l.movesLive(g.GetName()) || l.migrating(g.GetName()) {
		return finding{}
	}
	return finding{failed: true, text: fmt.Sprintf("%s runs on %s at once", label(g, i), strings.Join(nodes, " and "))}
}

// judgePromoted finds resources with several promoted copies. Each takes writes that the others never get.
func (l *look) judgePromoted() (found []finding) {
	for _, name := range state.SortedKeys(l.GetClones()) {
		clone := l.GetClones()[name]
		var nodes []string
		for _, node := range state.SortedKeys(clone.GetCopies()) {
			if c := clone.GetCopies()[node]; c.GetRole() == statepb.Copy_ROLE_LEADER && !c.GetAway() {
				nodes = append(nodes, node)
			}
		}
		if len(nodes) > 1 && l.hasOneLeader(clone.GetGroup(), name) {
			text := fmt.Sprintf("resource %s is promoted on %s at once", name, strings.Join(nodes, " and "))
			found = append(found, finding{failed: true, text: text})
		}
	}
	return found
}

// hasOneLeader is false for a resource whose copies are all promoted, as those of Galera.
func (l *look) hasOneLeader(group, resource string) bool {
	return slices.ContainsFunc(l.GetGroups()[group].GetResources(), func(r *v1.Resource) bool {
		return r.GetName() == resource && l.GetTypes()[r.GetType()].GetPromotable()
	})
}

// migrating: a node still has a part in a live migration of the group.
func (l *look) migrating(group string) bool {
	for _, on := range l.GetGroupStatus()[group].GetNodes() {
		for _, st := range on.GetResources() {
			if st.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING {
				return true
			}
		}
	}
	return false
}

// judgeDisabled finds a group that is meant to run, and of which the cluster starts and watches nothing.
func (l *look) judgeDisabled(g *v1.GroupInfo) finding {
	resources := l.GetGroups()[g.GetName()].GetResources()
	if len(g.GetActiveOn()) == 0 || len(resources) == 0 || slices.ContainsFunc(resources, state.Enabled) {
		return finding{}
	}
	return finding{text: "group " + g.GetName() + " counts as online, but all its resources are disabled"}
}
