package foreign

import (
	"path"
	"regexp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// Mounts that the old cluster made, and that Holdfast's agents would refuse at the first start.

var (
	linkedPoint = Warning.Topic("Holdfast does not mount at a path with a symbolic link, so the group won't start",
		"The old cluster followed the link", "Write the path that the link leads to")
	deviceTwice = Warning.Topic("Holdfast does not mount a device twice on a node, so the group won't start",
		"The old cluster mounted it at both places", "Mount it once, and use FSType bind for the other place")
)

// usualLinks lead into /run on every distribution.
var usualLinks = regexp.MustCompile(`^/var/(run|lock)(/|$)`)

// A mount of a group, and the object that a finding names.
type mount struct {
	at                    protoyaml.Path
	object, device, point string
}

func mountsOf(g *v1.Group) (all []mount) {
	if p := g.GetPackage(); p != nil {
		at := protoyaml.Object("package", g.Name)
		for _, m := range p.GetMounts() {
			all = append(all, mount{at, at.String(), m.GetName(), m.GetDirectory()})
		}
		return all
	}
	for _, r := range g.Resources {
		if slices.Contains([]string{"Mount", "CFSMount", "GFS2Mount"}, r.Type) {
			at := protoyaml.Object("group", g.Name).Object("resource", r.Name)
			all = append(all, mount{at, "resource " + r.Name, r.Attributes["BlockDevice"], r.Attributes["MountPoint"]})
		}
	}
	return all
}

func (d *Draft) reportRefusedMounts() {
	for _, g := range d.Config.Groups {
		devices := map[string]bool{}
		for _, m := range mountsOf(g) {
			if d.HasLink(m.point) {
				d.Report.Add(d.origin(m.at.String()), m.object, m.point, linkedPoint)
			}
			if devices[m.device] && blockDevice.MatchString(m.device) {
				d.Report.Add(d.origin(m.at.String()), m.object, m.device, deviceTwice)
			}
			devices[m.device] = true
		}
	}
}

// HasLink says whether a path is known to be a symbolic link, or to lie below one.
func (o Options) HasLink(file string) bool {
	if usualLinks.MatchString(file) {
		return true
	}
	for file = path.Clean(file); o.IsLink != nil && path.IsAbs(file) && file != "/"; file = path.Dir(file) {
		if o.IsLink(file) {
			return true
		}
	}
	return false
}
