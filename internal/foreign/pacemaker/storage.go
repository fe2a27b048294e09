package pacemaker

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// DRBD becomes a disk group, and file systems that all nodes mount become Holdfast's. Their lock managers go.

const ourVolumes = "/dev/holdfast/"

// A mirror is a resource of DRBD.
type mirror struct {
	copies    *resource
	diskGroup string
	volumes   []string
	// shared: a cluster file system lies on it.
	shared bool
}

func isDRBD(r *resource) bool { return r.program() == "drbd" && strings.HasPrefix(r.agent(), "ocf:") }

func isLockManager(r *resource) bool {
	return slices.Contains([]string{"controld", "o2cb", "dlm"}, r.program())
}

func locksLVM(r *resource) bool {
	return slices.Contains([]string{"clvm", "clvmd", "lvmlockd", "cmirrord"}, r.program())
}

// parameter is one of a resource, where no rule changes it.
func (im *importer) parameter(r *resource, names ...string) string {
	for in := r; in != nil; in = in.parent {
		p := im.values(r.object(), "", where(in.sets("instance_attributes"), func(set *element) bool {
			return len(im.resolve(set).all("rule")) == 0
		}))
		for _, name := range names {
			if p[name].text != "" {
				return p[name].text
			}
		}
	}
	return ""
}

// findMirrors gives each promotable DRBD resource a disk group of its name.
func (im *importer) findMirrors() {
	for _, r := range im.primitives {
		if isDRBD(r) && r.leader != nil {
			name := im.unique("disk group", cmp.Or(im.parameter(r, "drbd_resource"), r.id()))
			im.mirrors = append(im.mirrors, &mirror{copies: r, diskGroup: name})
		}
	}
}

var drbdDevice = regexp.MustCompile(`/dev/drbd(?:\d+|_(\w+)|/by-res/([\w.-]+)(?:/(\d+))?)`)

// onMirrors replaces the devices of DRBD in a value.
func (im *importer) onMirrors(r *resource, text string) string {
	if len(im.mirrors) == 0 { // DRBD promotes by itself, and stays
		return text
	}
	return drbdDevice.ReplaceAllStringFunc(text, func(device string) string {
		match := drbdDevice.FindStringSubmatch(device)
		name, volume := match[1]+match[2], path.Base(device)
		if name != "" {
			volume = "vol" + cmp.Or(match[3], "0")
		}
		m := im.mirrorOf(r, name, volume)
		if m == nil {
			im.report(r, value{}, device, unknownMirror)
			return device
		}
		if !slices.Contains(m.volumes, volume) {
			m.volumes = append(m.volumes, volume)
		}
		if m.shared = m.shared || im.isClusterMount(r); !r.many {
			im.link(r.element, r, with, m.copies.leader)
			im.link(r.element, r, after, m.copies.leader)
		}
		return ourVolumes + m.diskGroup + "/" + volume
	})
}

// mirrorOf finds the mirror of a device. A number tells nothing of it, so the constraints decide. Among several it
// does not matter: the volumes are made anew.
func (im *importer) mirrorOf(r *resource, name, volume string) *mirror {
	var near []*mirror
	for _, p := range reach(by(needs), r) {
		near = append(near, where(im.mirrors, func(m *mirror) bool { return m.copies == p })...)
	}
	if len(im.mirrors) == 1 {
		near = im.mirrors
	}
	near = slices.Concat(where(im.mirrors, func(m *mirror) bool { return slices.Contains(m.volumes, volume) }),
		where(near, func(m *mirror) bool { return len(m.volumes) == 0 }), near)
	if name != "" {
		near = where(im.mirrors, func(m *mirror) bool { return im.parameter(m.copies, "drbd_resource") == name })
	}
	if len(near) == 0 {
		return nil
	}
	return near[0]
}

// finishMirror lets the disk group take the place of DRBD's Primary.
func (im *importer) finishMirror(m *mirror) {
	r, primary := m.copies, m.copies.leader
	most, _ := im.promotedMax(r)
	what := "disk group " + m.diskGroup
	if len(m.volumes) > 0 {
		what += " with " + strings.Join(m.volumes, ", ")
	}
	switch {
	case m.shared: // the file system's server imports the disk group
		primary.many = true
		im.report(r, value{}, what, mirrored)
		return
	case most > 1:
		im.report(r, value{}, r.agent(), dualPrimary)
		return
	case len(m.volumes) == 0:
		im.report(r, value{}, what, unknownVolumes)
		primary.hold("what uses " + r.id() + " must get the new device")
	default:
		im.report(r, value{}, what, mirrored)
	}
	primary.out.Name, r.out.Name = r.out.Name, primary.out.Name
	primary.keep, primary.out.Type = true, "DiskGroup"
	primary.out.Attributes = map[string]string{"DiskGroup": m.diskGroup}
}

// awaitVolumeDaemons lets a group with volumes start after the group of the new cluster that runs their daemons.
func (im *importer) awaitVolumeDaemons(g *v1.Group) {
	has := func(g *v1.Group, types string) bool {
		return slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool { return listed(types, r.GetType()) })
	}
	daemons := where(im.Base.GetGroups(), func(b *v1.Group) bool { return b.GetParallel() && has(b, "VolumeDaemon") })
	if len(daemons) == 0 || !has(g, "DiskGroup CFSMount") {
		return
	}
	d := &v1.GroupDependency{Group: daemons[0].GetName(), Rigidity: v1.GroupDependency_SOFT}
	g.DependsOn = append(g.DependsOn, d)
	im.Optional(protoyaml.Object("group", g.Name).Object("dependsOn", d.Group), func(string) {
		g.DependsOn = slices.DeleteFunc(g.DependsOn, func(other *v1.GroupDependency) bool { return other == d })
	})
}

func (im *importer) isClusterMount(r *resource) bool {
	return r.program() == "Filesystem" && slices.Contains([]string{"gfs2", "ocfs2"}, im.parameter(r, "fstype"))
}

var logicalVolume = regexp.MustCompile(`^/dev/(?:mapper/((?:[^-/]|--)+)-([^/]+)|([^/]+)/([^/]+))$`)

// volumeOf splits the device of a logical volume; both are empty for another device.
func volumeOf(device string) (group, volume string) {
	m := logicalVolume.FindStringSubmatch(device)
	if m == nil || slices.Contains([]string{"mapper", "md", "disk"}, m[3]) {
		return "", ""
	}
	return strings.ReplaceAll(m[1], "--", "-") + m[3], strings.ReplaceAll(m[2], "--", "-") + m[4]
}

// clusterMount translates GFS2 and OCFS2. A GFS2 on a plain disk stays as it is. The files of any other move to a
// volume, since what lies below them needs Corosync.
func (im *importer) clusterMount(r *resource, p map[string]string) (to string, attributes map[string]string) {
	device := p["device"]
	for flag, dir := range map[string]string{"-U": "/dev/disk/by-uuid/", "-L": "/dev/disk/by-label/"} {
		if name, ok := strings.CutPrefix(device, flag); ok {
			device = dir + strings.TrimSpace(name)
		}
	}
	to = "CFSMount"
	switch group, volume := volumeOf(device); {
	case strings.HasPrefix(device, ourVolumes):
	case group != "" && slices.ContainsFunc(im.primitives, locksLVM):
		device, im.movedVolumeGroups[group] = ourVolumes+foreign.Name(group)+"/"+foreign.Name(volume), true
	case p["fstype"] == "gfs2":
		to = "GFS2Mount"
	default:
		device = ourVolumes + "shared/" + r.out.Name
	}
	attributes = map[string]string{"BlockDevice": device, "MountPoint": path.Clean(p["directory"])}
	var kept []string
	for option := range strings.FieldsFuncSeq(p["options"], func(c rune) bool { return c == ',' }) {
		if attributes["MountOpt"] = option; accepts(to, attributes) {
			kept = append(kept, option)
		} else if option != "defaults" && option != "rw" {
			im.report(r, value{}, option, lostMountOption)
		}
	}
	attributes["MountOpt"] = strings.Join(kept, ",")
	im.unusedParameters(r, p, "device", "directory", "fstype", "options")
	if to == "GFS2Mount" {
		im.report(r, value{}, device, adoptedGFS2)
		r.hold("unmount its GFS2 in the old cluster first")
	} else {
		im.report(r, value{}, device, copiedFileSystem)
	}
	return to, attributes
}

// isSharedLVM says whether a resource activates a volume group by way of the lock manager.
func (im *importer) isSharedLVM(r *resource) bool {
	mode := im.parameter(r, "vg_access_mode")
	return slices.Contains([]string{"LVM", "LVM-activate"}, r.program()) &&
		(mode == "lvmlockd" || mode == "clvmd" || r.many && slices.ContainsFunc(im.primitives, locksLVM))
}

// finishLocks reports the lock managers, once it is known what has been made of their users.
func (im *importer) finishLocks() {
	stays := func(r *resource) bool {
		if im.isSharedLVM(r) {
			return !im.movedVolumeGroups[im.parameter(r, "volgrpname", "vgname")]
		}
		// What needs the daemon and no file system on top of it may use logical volumes by itself.
		needed := reach(by(needs), r)
		return r.keep && slices.ContainsFunc(needed, locksLVM) && !slices.ContainsFunc(needed, im.isClusterMount)
	}
	lvmGoes := !slices.ContainsFunc(im.primitives, stays)
	for _, r := range im.primitives {
		switch {
		case isLockManager(r):
			im.report(r, value{}, r.agent(), lockManager)
		case !locksLVM(r) && !im.isSharedLVM(r):
		case lvmGoes:
			im.report(r, value{}, r.agent(), movedLVM)
		default:
			im.report(r, value{}, r.agent(), sharedLVM)
		}
	}
}
