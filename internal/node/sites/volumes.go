package sites

import (
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// Which volumes a global group uses, and whether it would have them at another site. Each is DISKGROUP/VOLUME.

// unreplicated finds why some writes of the group may not reach another site; nil: all do.
func unreplicated(t *statepb.Ticket, g *v1.Group) *v1.SiteFinding {
	if replica := unknownReplica(t, g); replica != "" {
		return health.ReplicaSilent.With(health.Args{"replica": replica})
	}
	for _, r := range g.GetResources() {
		if r.GetType() == "ReplicaPrimary" && !startsWithGroup(r) {
			return health.RoleDisabled.With(health.Args{"resource": r.GetName()})
		}
	}
	var replicated []string
	for _, replica := range state.ReplicasOf(g) {
		replicated = append(replicated, t.GetReplicas()[replica].GetVolumes()...)
	}
	for _, volume := range volumesOf(g) {
		if !slices.Contains(replicated, volume) {
			return health.Unreplicated.With(health.Args{"volume": volume})
		}
	}
	return nil
}

func startsWithGroup(r *v1.Resource) bool {
	return state.Enabled(r) && !r.GetMonitorOnly() && (r.AutoStart == nil || r.GetAutoStart())
}

func unknownReplica(t *statepb.Ticket, g *v1.Group) string {
	for _, replica := range state.ReplicasOf(g) {
		if t.GetReplicas()[replica].GetIdentity() == "" {
			return replica
		}
	}
	return ""
}

// Unattached are the volumes of a group's replicas for which a start at this site would find no block device.
func Unattached(s *statepb.State, group string) (volumes []string) {
	g := s.GetGroups()[group]
	attached := volumesIn(g, bringsDevices)
	for _, d := range g.GetDependsOn() {
		if d.GetCategory() != v1.GroupDependency_OFFLINE {
			attached = append(attached, volumesIn(s.GetGroups()[d.GetGroup()], bringsDevices)...)
		}
	}
	for _, replica := range state.ReplicasOf(g) {
		volumes = append(volumes, s.GetSites().GetTickets()[group].GetReplicas()[replica].GetUnattached()...)
	}
	return slices.DeleteFunc(volumes, func(volume string) bool { return slices.Contains(attached, volume) })
}

// attachingTypes attach the volumes that they name.
var attachingTypes = []string{"CFSMount", "CVMVolDg", "GFS2Mount", "VirtualMachine", "Volume"}

func bringsDevices(r *v1.Resource) bool {
	return startsWithGroup(r) && slices.Contains(attachingTypes, r.GetType())
}

func needsDevices(r *v1.Resource) bool { return startsWithGroup(r) && !bringsDevices(r) }

// volumesOf a group are those that its resources name on any node, sorted.
func volumesOf(g *v1.Group) []string { return volumesIn(g, func(*v1.Resource) bool { return true }) }

// asInUse is a group that also has the attributes with which it runs. A change is not in force before a restart.
func asInUse(s *statepb.State, group string) *v1.Group {
	g := s.GetGroups()[group]
	statuses := s.GetGroupStatus()[group].GetNodes()[state.OrderedOn(s, group)].GetResources()
	for _, st := range statuses {
		if len(st.GetAttributes()) > 0 {
			return state.WithStarted(g, statuses)
		}
	}
	return g
}

func volumesIn(g *v1.Group, counts func(*v1.Resource) bool) (volumes []string) {
	for _, r := range g.GetResources() {
		if !counts(r) {
			continue
		}
		for _, node := range g.GetSystemList() {
			volumes = append(volumes, namedBy(r.GetType(), state.Attributes(r, nil, node))...)
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}

var volumeDevice = regexp.MustCompile(`/dev/holdfast/([\w.-]+/[\w.-]+)`)

func namedBy(resourceType string, attributes map[string]string) (volumes []string) {
	switch resourceType {
	case "Volume":
		volumes = append(volumes, attributes["DiskGroup"]+"/"+attributes["Volume"])
	case "CVMVolDg":
		for _, name := range strings.Fields(attributes["CVMVolume"]) {
			volumes = append(volumes, attributes["CVMDiskGroup"]+"/"+name)
		}
	case "VirtualMachine":
		volumes = strings.Fields(attributes["Volumes"])
		if name := attributes["StateVolume"]; name != "" && name[0] != '/' {
			volumes = append(volumes, name)
		}
	}
	for _, value := range attributes {
		for _, match := range volumeDevice.FindAllStringSubmatch(value, -1) {
			volumes = append(volumes, match[1])
		}
	}
	return volumes
}

// otherSources are what a group mounts without naming a volume: a disk, a label or a share.
func otherSources(g *v1.Group) (sources []string) {
	for _, r := range g.GetResources() {
		source, kind := r.GetAttributes()["BlockDevice"], r.GetAttributes()["FSType"]
		if source != "" && kind != "bind" && kind != "tmpfs" && !volumeDevice.MatchString(source) {
			sources = append(sources, source)
		}
	}
	return sources
}
