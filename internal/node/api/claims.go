package api

import (
	"fmt"
	"path"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// If two resources name one disk group, volume, mount or unit on a node, the stop of one takes it from the other.

// A claim is such a thing that a resource uses.
type claim struct {
	// what is "volume data/db", say.
	what                  string
	group, resource, kind string
}

func claimed(kind string, a map[string]string) (all []string) {
	switch kind {
	case "DiskGroup":
		return []string{"disk group " + a["DiskGroup"]}
	case "Volume":
		return []string{"volume " + a["DiskGroup"] + "/" + a["Volume"]}
	case "VirtualMachine":
		for _, volume := range attr.Words(a["Volumes"] + " " + a["StateVolume"]) {
			all = append(all, "volume "+volume)
		}
	case "Mount":
		all = append(all, fmt.Sprintf("the mount of %s on %s", a["BlockDevice"], path.Clean(a["MountPoint"])))
		if volume, isVolume := clusterfs.VolumeOf(a["BlockDevice"]); isVolume {
			all = append(all, "volume "+volume)
		}
	case "SystemdUnit":
		return []string{"unit " + strings.TrimSuffix(a["Unit"], ".service")}
	}
	return all
}

func (c claim) clashesWith(other claim) bool {
	switch {
	case c.resource == other.resource:
		return false
	case c.kind == "VirtualMachine", other.kind == "VirtualMachine":
		return true
	case strings.HasPrefix(c.what, "volume ") && (c.kind == "Mount" || other.kind == "Mount"):
		return false // a mount needs its volume, and takes it from nobody
	}
	return c.group != other.group
}

// eachClaim includes what a resource that runs keeps of its former attributes.
func (l *look) eachClaim(groups []*v1.Group, visit func(c claim, node string)) {
	for _, g := range groups {
		for _, r := range g.GetResources() {
			if !state.Enabled(r) || r.GetMonitorOnly() {
				continue
			}
			for _, node := range g.GetSystemList() {
				for _, what := range l.claimsOn(g.GetName(), r, node) {
					visit(claim{what, g.GetName(), r.GetName(), r.GetType()}, node)
				}
			}
		}
	}
}

func (l *look) claimsOn(group string, r *v1.Resource, node string) []string {
	attributes := r.GetAttributes()
	if r.GetNodeAttributes()[node] != nil {
		attributes = state.Attributes(r, nil, node)
	}
	all := claimed(r.GetType(), attributes)
	status := l.GetGroupStatus()[group].GetNodes()[node].GetResources()[r.GetName()]
	if status == nil || status.GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE {
		return all
	}
	if len(status.GetAttributes()) > 0 {
		return append(all, claimed(r.GetType(), status.GetAttributes())...)
	}
	if len(all) == 0 && r.GetType() != "VirtualMachine" { // most types claim nothing
		return nil
	}
	for _, old := range l.GetGroups()[group].GetResources() {
		if old.GetName() == r.GetName() && online(status) {
			all = append(all, claimed(old.GetType(), state.Attributes(old, nil, node))...)
		}
	}
	return all
}

// clashes returns a fault for each new clash, and a note for each that the cluster has already. Those must not block
// other changes.
func (l *look) clashes(cfg *v1.Configuration) (faults, notes []config.Fault) {
	old := map[claim]bool{}
	l.eachClaim(sortedValues(l.GetGroups()), func(c claim, _ string) { old[c] = true })
	// Of each kind, the first claim stands for the others.
	type place struct{ what, node, kind string }
	first, told := map[place]claim{}, map[claim]bool{}
	l.eachClaim(cfg.GetGroups(), func(c claim, node string) {
		for _, kind := range []string{c.kind, "VirtualMachine", "Volume", "Mount"} {
			other, taken := first[place{c.what, node, kind}]
			if !taken || told[c] || !c.clashesWith(other) {
				continue
			}
			told[c] = true
			if f := clash(c, other); old[c] && old[other] {
				f.Note = true
				notes = append(notes, f)
			} else {
				faults = append(faults, f)
			}
		}
		if _, taken := first[place{c.what, node, c.kind}]; !taken {
			first[place{c.what, node, c.kind}] = c
		}
	})
	return faults, notes
}

func clash(c, other claim) config.Fault {
	return config.Fault{
		Path: fmt.Sprintf("group %s, resource %s", c.group, c.resource),
		Problem: fmt.Sprintf("uses %s, as resource %s of group %s does: the stop of one would take it from the other",
			c.what, other.resource, other.group),
		Fix: "give each its own, or let one group depend on the other; a resource that runs keeps what it was " +
			"started with until it is offline",
	}
}
