package servicemap

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func (g *graph) addNodes() {
	for _, n := range g.Nodes {
		switch p := g.part("node", n.Name); {
		case n.Phase == v1.NodePhase_NODE_PHASE_FAULTED:
			p.State = failed
		case n.Phase == v1.NodePhase_NODE_PHASE_DOWN:
			p.State = offline
		case n.Suspected:
			p.Condition = "it does not answer"
		default:
			p.State = healthy
		}
	}
}

var groupStates = map[v1.GroupState]v1.MapPart_State{
	v1.GroupState_GROUP_STATE_ONLINE: healthy, v1.GroupState_GROUP_STATE_PARTIAL: degraded,
	v1.GroupState_GROUP_STATE_STARTING: degraded, v1.GroupState_GROUP_STATE_STOPPING: degraded,
	v1.GroupState_GROUP_STATE_OFFLINE: offline, v1.GroupState_GROUP_STATE_FAULTED: failed,
}

func (g *graph) addGroups() {
	for _, x := range g.Groups {
		p := g.part("group", x.Config.Name)
		p.State, p.active = cmp.Or(groupStates[x.Info.State], unknown), x.Info.ActiveOn
		p.immobile = x.Immobile
		if len(p.active) > 0 {
			p.Detail = "on " + strings.Join(p.active, ", ")
		}
		if p.State != healthy {
			p.Condition = x.Info.Message
		}
		g.addResources(p, x)
		for _, d := range x.Config.DependsOn {
			if d.Category != v1.GroupDependency_OFFLINE && d.Rigidity != v1.GroupDependency_SOFT {
				p.needs(1, g.part("group", d.Group))
			}
		}
		var places []*part
		for _, on := range x.Info.Nodes {
			barred := on.Faulted || slices.Contains(x.Config.DisabledNodes, on.Node)
			if !barred || slices.Contains(p.active, on.Node) {
				places = append(places, g.part("node", on.Node))
			}
		}
		p.needs(1, places...).Placement = true
	}
	g.addUnclaimedVolumes()
}

var resourceKinds = map[string]string{
	"Container": "guest", "VirtualMachine": "guest", "Libvirt": "guest", "Mount": "filesystem",
	"ocf-Filesystem": "filesystem", "DiskGroup": "diskgroup", "CVMVolDg": "diskgroup",
}

func (g *graph) kindOf(r *v1.Resource) string {
	if slices.ContainsFunc(g.clusterMounts, func(p *part) bool { return p.Name == r.Name }) {
		return "filesystem"
	}
	return cmp.Or(resourceKinds[r.Type], "resource")
}

func (g *graph) addResources(group *part, x Group) {
	byName, attributes := map[string]*part{}, map[*part]map[string]string{}
	var own []*part
	for _, info := range x.Resources {
		r, on := info.Resource, tellingNode(info, group.active)
		p, a := g.part(g.kindOf(r), r.Name), map[string]string{}
		maps.Copy(a, r.Attributes)
		maps.Copy(a, r.NodeAttributes[on.GetNode()].GetValues())
		maps.Copy(a, on.GetStatus().GetAttributes()) // those with which it was started
		byName[r.Name], attributes[p], own = p, a, append(own, p)
		p.group = group
		if p.State = resourceState(on.GetStatus()); p.State != healthy && p.State != offline {
			p.Condition = on.GetStatus().GetMessage()
		}
		what := cmp.Or(a["PathName"], a["Address"], a["Unit"], a["Image"], a["Domain"], a["DiskGroup"],
			a["CVMDiskGroup"])
		if p.Detail = strings.TrimSpace(r.Type + " " + what); p.Kind == "filesystem" {
			p.mountPoint = cmp.Or(a["MountPoint"], a["directory"])
			p.Detail = cmp.Or(a["FSType"], a["fstype"]) + " at " + p.mountPoint
		}
		if p.clusterFS != nil {
			g.describeClusterFS(p)
		}
	}
	// A critical resource speaks for those that it requires.
	critical := map[*part]bool{}
	for i, info := range x.Resources {
		r, p := info.Resource, own[i]
		critical[p] = r.Critical == nil || *r.Critical
		for _, name := range r.Requires {
			p.needs(1, byName[name])
		}
		for _, some := range r.RequiresAtLeast {
			var of []*part
			for _, name := range some.Of {
				of = append(of, byName[name])
			}
			p.needs(int(some.Count), of...)
		}
		g.linkStorage(p, attributes[p], own)
	}
	for _, p := range own {
		spokenFor := slices.ContainsFunc(p.users, func(user *part) bool { return critical[user] })
		if critical[p] && !spokenFor {
			group.needs(1, p)
		} else if len(p.users) == 0 {
			group.needs(0, p)
		}
	}
}

// tellingNode is where a resource is worst off among the nodes that run its group. If none does, it is where the
// resource has failed, or at least is known.
func tellingNode(info *v1.ResourceInfo, active []string) *v1.ResourceOnNode {
	for _, state := range []v1.MapPart_State{failed, degraded, healthy, offline, unknown} {
		for _, on := range info.Nodes {
			if resourceState(on.Status) == state && (len(active) == 0 || slices.Contains(active, on.Node)) {
				return on
			}
		}
	}
	return nil
}

func resourceState(s *v1.ResourceStatus) v1.MapPart_State {
	switch s.GetState() {
	case v1.ResourceState_RESOURCE_STATE_ONLINE:
		if s.Confidence > 0 && s.Confidence < 100 {
			return degraded
		}
		return healthy
	case v1.ResourceState_RESOURCE_STATE_OFFLINE:
		return offline
	case v1.ResourceState_RESOURCE_STATE_FAULTED:
		return failed
	}
	return unknown
}

var (
	volumeDevice = regexp.MustCompile(`/dev/holdfast/([\w.-]+/[\w.-]+)`)
	// A guest's disk is a word of a list, with quotes and options.
	quotedWord = regexp.MustCompile(`('[^']*'|"[^"]*"|\S)+`)
	diskSyntax = regexp.MustCompile(`['"]|,(readonly|format=\w+)\b`)
)

// linkStorage finds what a resource stores its data on. siblings are the resources of its group.
func (g *graph) linkStorage(p *part, a map[string]string, siblings []*part) {
	var volumes, files []string
	for _, name := range slices.Sorted(maps.Keys(a)) {
		for _, m := range volumeDevice.FindAllStringSubmatch(a[name], -1) {
			volumes = append(volumes, m[1])
		}
	}
	if group := cmp.Or(a["DiskGroup"], a["CVMDiskGroup"]); group != "" {
		for name := range strings.FieldsSeq(cmp.Or(a["Volume"], a["CVMVolume"])) {
			volumes = append(volumes, group+"/"+name)
		}
	}
	switch p.Kind {
	case "guest":
		volumes = append(volumes, strings.Fields(a["Volumes"])...)
		if name := a["StateVolume"]; strings.HasPrefix(name, "/") {
			files = append(files, name)
		} else if name != "" {
			volumes = append(volumes, name)
		}
		for text := range strings.FieldsSeq(a["RootFS"] + " " + a["Mounts"]) {
			files = append(files, strings.Split(text, ":")[0])
		}
		for _, text := range quotedWord.FindAllString(a["Disks"], -1) {
			files = append(files, diskSyntax.ReplaceAllString(text, ""))
		}
		for _, name := range []string{"ISO", "Kernel", "Initrd", "FirmwareVariables"} {
			if a[name] != "" {
				files = append(files, a[name])
			}
		}
	case "filesystem":
		files = strings.Fields(cmp.Or(a["BlockDevice"], a["device"]))
	}
	for _, name := range volumes {
		p.needs(1, g.volume(name))
	}
	for _, name := range files {
		if in := holders(slices.Concat(siblings, g.clusterMounts), name); len(in) > 0 && in[0] != p {
			p.needs(1, in[0])
		} else if !volumeDevice.MatchString(name) {
			device := g.part("device", name)
			device.Detail = "not managed by this group"
			p.needs(1, device)
		}
	}
}

// addUnclaimedVolumes hangs volumes that no attribute names below the resource that imports them. A service may name
// them in its own files, so they count as needed.
func (g *graph) addUnclaimedVolumes() {
	importers := map[string]*part{}
	for _, x := range g.Groups {
		for _, info := range x.Resources {
			if r := info.Resource; r.Type == "DiskGroup" {
				importers[r.Attributes["DiskGroup"]] = g.part("diskgroup", r.Name)
			}
		}
	}
	for _, p := range g.parts {
		group, _, _ := strings.Cut(p.Name, "/")
		claimed := slices.ContainsFunc(p.users, func(user *part) bool { return user.Kind != "volume" })
		if p.Kind == "volume" && !claimed && !p.auxiliary && importers[group] != nil {
			importers[group].needs(1, p)
		}
	}
}
