package api

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// This file adds cluster file systems to the explanations of groups, resources, nodes and events.

// whoServes a file system to whom; empty: nobody mounts it.
func whoServes(fs *v1.ClusterFS) string {
	nodes := mountingNodes(fs, func(*v1.ClusterFSMount) bool { return true })
	switch {
	case fs.GetTrouble() != "":
		return fmt.Sprintf("programs wait for file system %s: %s", fs.GetVolume(), fs.GetTrouble())
	case len(nodes) == 0:
		return ""
	case fs.GetServer() == "":
		return fmt.Sprintf("file system %s is mounted on %s", fs.GetVolume(), human.List(nodes))
	}
	return fmt.Sprintf("%s serves file system %s to %s", fs.GetServer(), fs.GetVolume(), human.List(nodes))
}

// explainFSOfGroup adds the file systems that a group mounts or depends on.
func (l *look) explainFSOfGroup(resp *v1.ExplainGroupResponse) {
	for _, fs := range l.clusterFileSystems() {
		concerned := slices.Concat(mountingGroups(fs), l.usersOf(fs))
		if whoServes(fs) == "" || !slices.Contains(concerned, resp.GetGroup()) {
			continue
		}
		resp.Reasons = append(resp.Reasons, whoServes(fs))
		if l.facts().SpareVotes() == 0 {
			continue // any failure stops all groups
		}
		for _, member := range l.GetView().GetMembers() {
			node := member.GetNode()
			elsewhere := func(m *v1.ClusterFSMount) bool { return m.GetNode() != node }
			if effect := effectOn(fs, elsewhere, l.soleCopiesOn(node)); effect != fsGoesOn {
				resp.WhatIf = append(resp.WhatIf,
					fmt.Sprintf("if %s fails: %s", node, effect.words([]string{fs.GetVolume()})))
			}
		}
	}
}

// explainFSOfResource adds the server to each node that has a session, and returns the resource's file systems.
func (l *look) explainFSOfResource(resp *v1.ExplainResourceResponse) (volumes []string) {
	for _, fs := range l.clusterFileSystems() {
		for _, on := range resp.GetNodes() {
			i := slices.IndexFunc(fs.GetMounts(), func(m *v1.ClusterFSMount) bool {
				return m.GetResource() == resp.GetResource() && m.GetNode() == on.GetNode()
			})
			if i < 0 {
				continue
			}
			volumes = append(volumes, fs.GetVolume())
			switch session := state.SessionOf(l.GetMounted()[fs.GetVolume()], on.GetNode()); {
			case session.GetEnding() != "":
				on.Reasons = append(on.Reasons, fmt.Sprintf("%s loses its mount: %s", on.Node, session.Ending))
			case session != nil:
				on.Reasons = append(on.Reasons, whoServes(fs))
			}
		}
	}
	return volumes
}

// servedBy says which file systems a node serves.
func (l *look) servedBy(node string) (reasons []string) {
	for _, fs := range l.clusterFileSystems() {
		if fs.GetServer() == node {
			reasons = append(reasons, whoServes(fs))
		}
	}
	return reasons
}

// changesServer says whether an earlier event may be why a node has begun to serve a file system.
func changesServer(earlier, later *v1.Event) bool {
	if later.GetCode() != "fs.served" || earlier.GetNumber() > later.GetNumber() {
		return false
	}
	return slices.Contains([]string{"node.evicted", "node.left"}, earlier.GetCode()) ||
		state.FileSystemOf(earlier) == state.FileSystemOf(later)
}
