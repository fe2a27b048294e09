package health

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// This file ties the conditions of each node's storage to their causes and effects in the cluster.

// An importedGroup is a disk group on its node. Private ones of two nodes may have the same name.
type importedGroup struct{ node, name string }

func (c *condition) importedGroup() importedGroup {
	return importedGroup{c.arg("node"), c.arg("diskGroup")}
}

// storage takes in what the members have found of their disk groups.
func (j *judge) storage() {
	first := len(j.found)
	for _, node := range state.SortedKeys(j.Local.Storage) {
		if node == j.Local.Node || j.isMember(node) && j.hears(node) {
			j.received(node, j.Local.Storage[node])
		}
	}
	missing := map[importedGroup]*condition{}
	for _, c := range j.found[first:] {
		if c.kind == disksMissing {
			owners, _ := c.args["owners"].([]string)
			c.cause = j.allAbsent(owners)
			if len(owners) == 1 && j.hasMirror(c.arg("name")) {
				c.args["service"] = c.arg("name")
			}
			missing[c.importedGroup()] = c
		}
	}
	j.ofDiskGroup = map[importedGroup][]*condition{}
	for _, c := range j.found[first:] {
		if c.kind == volumeDegraded && c.arg("missing") != "" {
			c.cause = missing[c.importedGroup()]
		}
		if c.kind.topic == TopicStorage && c.kind != snapshotFailed {
			j.ofDiskGroup[c.importedGroup()] = append(j.ofDiskGroup[c.importedGroup()], c)
		}
	}
}

func (j *judge) received(node string, all []*v1.RawCondition) {
	for _, raw := range all {
		k := kinds[raw.GetCode()]
		if k == nil { // of a later release
			k = &kind{code: raw.GetCode(), level: degrades, text: "{node} reports trouble{ with name}",
				advice: "see holdfast status on {node}"}
		}
		a := untyped(raw.GetArguments())
		a["node"] = node
		j.add(k, a)
	}
}

// storageTroubles returns the conditions of the disk groups that impair an instance; none if it has another
// problem too.
func (j *judge) storageTroubles(g *v1.GroupInfo, i *v1.InstanceInfo) (all []*condition) {
	if !slices.Equal(troubledNodes(g, i), []string{i.GetNode()}) {
		return nil
	}
	statuses := j.on(g.GetName(), i.GetNode()).GetResources()
	for _, resource := range state.SortedKeys(statuses) {
		st, before := statuses[resource], len(all)
		if ProblemOf(st) == "" {
			continue
		}
		for _, name := range st.GetCopies().GetDiskGroups() {
			all = append(all, j.ofDiskGroup[importedGroup{i.GetNode(), name}]...)
		}
		if len(all) == before || st.GetMonitorTimedOut() || st.GetMonitorUnsure() {
			return nil
		}
	}
	return all
}

// effectOf says what the worst trouble of its storage means for a group.
func effectOf(cause *condition) *kind {
	switch cause.kind {
	case disksMissing, volumeDegraded:
		return copyAway
	case volumeSyncing:
		return copyFilling
	}
	return groupImpaired
}

// foldReplicas puts a replica's lost link below the loss of that site.
func (j *judge) foldReplicas() {
	silent := map[string]*condition{}
	for _, c := range j.found {
		if c.kind == siteSilent {
			silent[c.arg("name")] = c
		}
	}
	for _, c := range j.found {
		if c.kind == replicaCut {
			c.cause = silent[c.arg("part")]
		}
	}
}
