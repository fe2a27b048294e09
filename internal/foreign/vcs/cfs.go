package vcs

import (
	"path"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
)

// This file translates the mounts of Veritas Cluster File System.

var (
	vxfsData = warning("Holdfast can't read VxFS. You must copy the files to XFS before the group starts",
		"All nodes mounted one VxFS at once",
		"Create a volume of this name in a shared disk group, attach it, run mkfs.xfs, copy the files, and detach it "+
			"(docs/tasks/from-vcs.md)")
	cfsTuning = note("Mount options of VxFS are left out", "They tuned VxFS, or said that all nodes mount it",
		"Nothing to do")
	cfsOptions = warning("A cluster file system lacks these mount options, so they are left out",
		"They changed how VxFS behaves", "It knows ro, nosuid, nodev, noexec, nosymfollow and sync. "+
			"holdfast fs quota sets quotas")
	cfsNodes = warning("All nodes of the group mount this file system", "Only the systems of NodeList mounted it",
		"Move the resource to a parallel group that has only those nodes")
	cfsPrimary = warning("The order of primary nodes is left out: the disk group's master serves the file system",
		"It chose the node that managed the file system", "Run holdfast dg master --to NODE")
	cfsNested = warning("This cluster file system lies within another one, which Holdfast does not support",
		"VxFS allowed that", "Mount it elsewhere, and put a symbolic link here")
	cfsCheckpoint = severe("The mount of a checkpoint or snapshot is left out, and its group is frozen",
		"It showed an earlier state of a VxFS",
		"Use holdfast fs checkpoint and holdfast fs checkpoint mount. Then run holdfast group unfreeze")
	cfsVolumes = note("The resource no longer attaches these volumes: the file system's server does",
		"All nodes had the volumes of a CFS as devices", "Nothing to do")
	cfsNoVolumes = note("The resource is left out: CFSMount imports the disk group and attaches its volume",
		"It activated the disk group for the mounts, which now have only their own options", "Nothing to do")
	cfsPhantom = note("The resource is now a Phantom: CFSMount imports the disk group and attaches its volume",
		"It activated the disk group for the mounts, which now have only their own options", "Nothing to do")
)

func cfsMountIn(c *conversion) {
	device := c.take("BlockDevice")
	c.out["BlockDevice"] = ourDevice(device.Word())
	c.report(device, vxfsData)
	if point := c.word("MountPoint"); point != "" {
		c.out["MountPoint"] = path.Clean(point)
	}
	cfsOptionsIn(c)
	nodes := c.take("NodeList")
	unlisted := func(node string) bool { return !slices.Contains(nodes.Words(), node) }
	if nodes.Word() != "" && slices.ContainsFunc(c.group.SystemList, unlisted) {
		c.report(nodes, cfsNodes)
	}
	if policy := c.take("Policy"); policy.Word() != "" {
		c.report(policy, cfsPrimary)
	}
}

func cfsOptionsIn(c *conversion) {
	given := c.take("MountOpt")
	rest, tuning := foreign.WithoutVxFS(given.Word())
	var kept, lost []string
	for option := range strings.FieldsFuncSeq(rest, func(r rune) bool { return r == ',' || r == ' ' }) {
		if isCFSOption(option) {
			kept = append(kept, option)
		} else {
			lost = append(lost, option)
		}
	}
	c.out["MountOpt"] = strings.Join(kept, ",")
	if given.Value = cf.Scalar(tuning); tuning != "" {
		t := foreign.VxFSOptions(tuning)
		if t.Severity == foreign.Note {
			t = cfsTuning
		}
		c.report(given, t)
	}
	if given.Value = cf.Scalar(strings.Join(lost, ",")); len(lost) > 0 {
		c.report(given, cfsOptions)
	}
}

// isCFSOption asks the agent, so that the importer keeps no list of its own.
func isCFSOption(option string) bool {
	attributes := map[string]string{
		"MountPoint": "/mnt", "BlockDevice": ourVolumes + "group/volume", "MountOpt": option,
	}
	return len(catalog.Check(&v1.Resource{Type: clusterfs.MountType, Attributes: attributes})) == 0
}

func cfsMountOut(r *reversal) {
	r.put("BlockDevice", theirDevice(r.take("BlockDevice")))
	r.put("MountPoint", r.take("MountPoint"))
	r.put("MountOpt", r.take("MountOpt"))
}

func mountsVxFS(o *cf.Object) bool {
	fsType, _ := o.Find("FSType")
	return o.Kind == "Mount" && fsType.Word() == "vxfs"
}

// mountsThePast says whether a resource mounts a checkpoint or a snapshot.
func mountsThePast(o *cf.Object) bool {
	return slices.ContainsFunc(o.Attrs, func(a cf.Attr) bool {
		options := "," + a.Word()
		return a.Name == "BlockDevice" && strings.Contains(a.Word(), ":") ||
			a.Name == "MountOpt" && (strings.Contains(options, ",ckpt=") || strings.Contains(options, ",snapof="))
	})
}

// valuesOf an attribute, on any node.
func valuesOf(r *v1.Resource, name string) (values []string) {
	if value := r.GetAttributes()[name]; value != "" {
		values = append(values, value)
	}
	for _, node := range foreign.Keys(r.GetNodeAttributes()) {
		if value := r.NodeAttributes[node].GetValues()[name]; value != "" {
			values = append(values, value)
		}
	}
	return values
}

// all returns an attribute's values in the imported resources of a type.
func (im *importer) all(kind, attribute string) (values []string) {
	for _, g := range im.Config.Groups {
		for _, r := range g.Resources {
			if r.Type == kind {
				values = append(values, valuesOf(r, attribute)...)
			}
		}
	}
	return values
}

// clusterFileSystems settles what concerns several resources, which may be in different groups.
func (im *importer) clusterFileSystems() {
	devices, points := im.all(clusterfs.MountType, "BlockDevice"), im.all(clusterfs.MountType, "MountPoint")
	for _, g := range im.Config.Groups {
		for _, r := range slices.Clone(g.Resources) {
			switch r.Type {
			case "CVMVolDg":
				im.releaseVolumes(g, r, devices)
			case clusterfs.MountType:
				im.reportNested(r, points)
			}
		}
	}
}

func (im *importer) reportNested(r *v1.Resource, points []string) {
	for _, point := range valuesOf(r, "MountPoint") {
		if slices.ContainsFunc(points, func(outer string) bool { return strings.HasPrefix(point, outer+"/") }) {
			im.reportOn(r, point, cfsNested)
		}
	}
}

func (im *importer) reportOn(r *v1.Resource, what string, t foreign.Topic) {
	o := im.resources[r.Name]
	im.Report.Add(o.At, o.Kind+" "+o.Name, what, t)
}

// releaseVolumes takes the mounted devices from a CVMVolDg resource. A server must have its volume alone, and could
// never start beside that resource.
func (im *importer) releaseVolumes(g *v1.Group, r *v1.Resource, devices []string) {
	dir := ourVolumes + r.Attributes["CVMDiskGroup"] + "/"
	if !slices.ContainsFunc(devices, func(device string) bool { return strings.HasPrefix(device, dir) }) {
		return
	}
	var released []string
	release := func(attributes map[string]string) {
		var kept []string
		for name := range strings.FieldsSeq(attributes["CVMVolume"]) {
			if !slices.Contains(devices, dir+name) {
				kept = append(kept, name)
			} else if !slices.Contains(released, name) {
				released = append(released, name)
			}
		}
		if delete(attributes, "CVMVolume"); len(kept) > 0 {
			attributes["CVMVolume"] = strings.Join(kept, " ")
		}
	}
	release(r.Attributes)
	for _, node := range foreign.Keys(r.NodeAttributes) {
		release(r.NodeAttributes[node].Values)
	}
	what := strings.Join(released, ", ")
	if len(valuesOf(r, "CVMVolume")) == 0 {
		im.reportHeldBack(im.resources[r.Name])
	}
	mounts := func(other *v1.Resource) bool { return other.Type == clusterfs.MountType }
	switch {
	case len(valuesOf(r, "CVMVolume")) > 0:
		if len(released) > 0 {
			im.reportOn(r, what, cfsVolumes)
		}
	case slices.ContainsFunc(g.Resources, mounts) && !slices.Contains(im.all("Proxy", "TargetResName"), r.Name):
		im.reportOn(r, what, cfsNoVolumes)
		foreign.Remove(g, r.Name)
	default: // its group or a proxy needs its state
		im.reportOn(r, what, cfsPhantom)
		r.Type, r.Attributes, r.NodeAttributes, r.Limits = "Phantom", nil, nil, nil
	}
}
