package api

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// This file finds groups whose state is online, while they run on too many nodes or on none.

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
