package sites

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Whether all volumes of a global group go with it to another site.

// whyUnreplicated says why some writes of the group may not reach another site; empty: all do.
func whyUnreplicated(t *statepb.Ticket, g *v1.Group) string {
	if replica := unknownReplica(t, g); replica != "" {
		return fmt.Sprintf("replica %s has yet to answer", replica)
	}
	for _, r := range g.GetResources() {
		starts := state.Enabled(r) && !r.GetMonitorOnly() && (r.AutoStart == nil || r.GetAutoStart())
		if r.GetType() == "ReplicaPrimary" && !starts {
			return fmt.Sprintf("its ReplicaPrimary %s does not start with the group: enable it", r.GetName())
		}
	}
	var replicated []string
	for _, replica := range state.ReplicasOf(g) {
		replicated = append(replicated, t.GetReplicas()[replica].GetVolumes()...)
	}
	for _, volume := range volumesOf(g) {
		if !slices.Contains(replicated, volume) {
			return fmt.Sprintf("volume %s is in no replica of the group: add it with holdfast replica add", volume)
		}
	}
	return ""
}

// WhyOldData says why the group would not find all its data here after a move or takeover; empty: nothing is known. If
// it has a replica at neither site, something else copies its data.
func WhyOldData(s *statepb.State, group string) string {
	t, g := s.GetSites().GetTickets()[group], s.GetGroups()[group]
	holder, own := state.HolderOf(state.ValueOf(t)), replicaIdentities(t, g)
	for _, identity := range s.GetSites().GetPeers()[holder].GetNews().GetGroups()[group].GetReplicas() {
		if identity != "" && unknownReplica(t, g) == "" && !slices.Contains(own, identity) {
			return fmt.Sprintf("%s lacks a ReplicaPrimary for a replica that it has at site %s: add one", group, holder)
		}
	}
	if len(state.ReplicasOf(g)) == 0 || unknownReplica(t, g) != "" {
		return ""
	}
	return whyUnreplicated(t, g)
}

func unknownReplica(t *statepb.Ticket, g *v1.Group) string {
	for _, replica := range state.ReplicasOf(g) {
		if t.GetReplicas()[replica].GetIdentity() == "" {
			return replica
		}
	}
	return ""
}

var volumeDevice = regexp.MustCompile(`/dev/holdfast/([\w.-]+/[\w.-]+)`)

// volumesOf a group are those that its resources name on any node, sorted. Each is DISKGROUP/VOLUME.
func volumesOf(g *v1.Group) (volumes []string) {
	for _, r := range g.GetResources() {
		for _, node := range g.GetSystemList() {
			attributes := state.Attributes(r, nil, node)
			if r.GetType() == "Volume" {
				volumes = append(volumes, attributes["DiskGroup"]+"/"+attributes["Volume"])
			}
			if r.GetType() == "VirtualMachine" {
				volumes = append(volumes, strings.Fields(attributes["Volumes"])...)
				if name := attributes["StateVolume"]; name != "" && name[0] != '/' {
					volumes = append(volumes, name)
				}
			}
			for _, value := range attributes {
				for _, match := range volumeDevice.FindAllStringSubmatch(value, -1) {
					volumes = append(volumes, match[1])
				}
			}
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}
