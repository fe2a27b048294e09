package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// Findings of a drill.
type Findings struct {
	Host                 *Host
	Key                  Key
	good, unchecked, Bad []string
	// Pending are the resources that would come online first, and nodes those that the group may run on.
	Pending []agent.Pending
	Nodes   []string
	// attributes are those of the resource.
	attributes map[string]string
	// Found are the programs and directories that are there.
	Found []UsedPath
	// See agent.Result.
	Unready, Account string
	Obstacle         *v1.MigrationObstacle
	Disks            map[string]string
	formats          *v1.DataFormats
}

func (d *Findings) OK(format string, args ...any) {
	d.good = appendNew(d.good, fmt.Sprintf(format, args...))
}

// Missing notes a lack, unless it names a path that comes only with a pending resource.
func (d *Findings) Missing(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	for _, word := range strings.Fields(text) {
		path := strings.TrimRight(word, ":;,")
		if by := d.Provider(path); by != "" {
			d.Unchecked("%s, which may come with %s", path, by)
			return
		}
	}
	d.Fails("%s", text)
}

// Fails notes a lack that no pending resource can make up for.
func (d *Findings) Fails(format string, args ...any) {
	d.Bad = appendNew(d.Bad, fmt.Sprintf(format, args...))
}

// Unchecked notes what can't be known before a start, so that a drill that passes claims no more than it knows.
func (d *Findings) Unchecked(format string, args ...any) {
	d.unchecked = appendNew(d.unchecked, "not checked: "+fmt.Sprintf(format, args...))
}

// Format notes that of the resource's data, and those that this node's programs can run. Either may be unknown. The
// cluster compares them, since a standby does not see the data.
func (d *Findings) Format(found string, supported []string) {
	const longest = 64 // it comes from a file, and goes into the log
	found = strings.ToValidUTF8(found[:min(len(found), longest)], "")
	slices.Sort(supported)
	d.formats = &v1.DataFormats{Found: found, Supported: slices.Compact(supported)}
}

// FormatUpTo is [Findings.Format] for a program that also runs the data of its lower versions.
func (d *Findings) FormatUpTo(found, newest string) {
	d.Format(found, []string{newest})
	d.formats.RunsOlder = true
}

func appendNew(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// deviceTypes make block devices appear.
var deviceTypes = []string{"DiskGroup", "Volume", "CVMVolDg", "Replica", "ReplicaPrimary", "ReplicaSnapshot",
	"LVMVolumeGroup", "MDArray", "ISCSISession"}

// Provider names the pending resource that brings a path; empty: none does.
func (d *Findings) Provider(path string) string { return d.providerByName(d.intoMount(path)) }

// intoMount follows a path's symbolic links if they lead into a pending mount.
func (d *Findings) intoMount(path string) string {
	if !d.Awaits("Mount") || d.providerByName(path) != "" {
		return path
	}
	target := FollowLinks(path)
	by := d.providerByName(target)
	if slices.ContainsFunc(d.Pending, func(p agent.Pending) bool { return p.Name == by && p.Type == "Mount" }) {
		return target
	}
	return path
}

func (d *Findings) providerByName(path string) string {
	for _, p := range d.Pending {
		point := filepath.Clean(p.Attributes["MountPoint"])
		switch {
		case p.Type == "Mount" && (path == point || strings.HasPrefix(path, point+"/")):
			return p.Name
		case slices.Contains(deviceTypes, p.Type) && strings.HasPrefix(path, "/dev/"):
			return p.Name
		case (p.Type == "FileOnOff" || p.Type == "FileOnOnly") && path == p.Attributes["PathName"]:
			return p.Name
		}
	}
	return ""
}

// Origin returns where a path lies now that a pending bind mount would bring; for any other, the path itself.
func (d *Findings) Origin(path string) string {
	for _, p := range d.Pending { // what a resource needs comes after it
		if p.Attributes["FSType"] == "bind" && p.Name == d.Provider(path) {
			path = d.intoMount(path)
			path = p.Attributes["BlockDevice"] + strings.TrimPrefix(path, filepath.Clean(p.Attributes["MountPoint"]))
		}
	}
	return path
}

// Awaits says whether a resource of a type would come online first.
func (d *Findings) Awaits(typ string) bool {
	return slices.ContainsFunc(d.Pending, func(p agent.Pending) bool { return p.Type == typ })
}

// runDrill answers the action of a type that has a drill.
func (k *Kind) runDrill(ctx context.Context, h *Host, c agent.Call) agent.Result {
	d := &Findings{Host: h, Key: KeyOf(c), Pending: c.Pending, Nodes: c.Nodes, attributes: c.Attributes}
	if name := c.Attributes["Inside"]; name != "" {
		d.inside(name, c.Attributes)
	} else {
		k.Drill(ctx, c.Attributes, d)
	}
	if c.VetoProgram != "" {
		trigger := &Findings{Host: h} // it runs before all resources, so none can bring it along
		trigger.Executable("the group's preonline would veto the start", c.VetoProgram)
		d.Bad = append(d.Bad, trigger.Bad...)
	}
	return agent.Result{
		Err: strings.Join(d.Bad, "; "), Output: strings.Join(append(d.good, d.unchecked...), "\n"),
		Unready: d.Unready, Obstacle: d.Obstacle, Account: d.Account, Disks: d.Disks, Formats: d.formats,
	}
}

// inside leaves the drill of a resource to the agent of the container in which it would run.
func (d *Findings) inside(container string, a map[string]string) {
	for _, p := range d.Pending {
		if k := FindKind(d.Host.Families, p.Type); p.Name == container && k != nil && k.DrillInside != nil {
			k.DrillInside(p, a, d)
			return
		}
	}
	d.Unchecked("its programs in container %s", container)
}

// file must be there, unless the attribute is empty or the group brings it along.
func (d *Findings) file(what, name string) {
	if name == "" {
		return
	}
	switch _, err := os.Stat(name); {
	case err == nil:
		d.OK("%s is there", name)
	case d.Provider(name) != "":
		d.Unchecked("%s, which comes with %s", name, d.Provider(name))
	default:
		d.Missing("%s: there is no %s", what, name)
	}
}

func (d *Findings) Directory(what, name string) {
	if name == "" {
		return
	}
	st, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.Missing("%s: there is no directory %s", what, name)
		d.wayToMountPoint(name)
	case err != nil:
		d.Missing("%s: %v", what, err)
	case !st.IsDir():
		d.Missing("%s: %s is not a directory", what, name)
	default:
		d.OK("directory %s is there", name)
		d.Found = append(d.Found, UsedPath{name, unix.X_OK})
	}
}

// Room checks that a start can write so many bytes to a directory.
func (d *Findings) Room(what, dir string, bytes uint64) {
	if mounts.HasLessRoom(dir, bytes) {
		d.Missing("%s: %s has less than %d MiB free", what, dir, bytes>>20)
	}
}

// WayTo notes the directory that a service must get through to a path.
func (d *Findings) WayTo(path string) {
	d.wayToMountPoint(path)
	if filepath.IsAbs(path) && d.Provider(path) == "" {
		d.Found = append(d.Found, UsedPath{filepath.Dir(path), unix.X_OK})
	}
}

// waysToNamedMounts notes the ways to the pending mounts that the resource's attributes name, such as its arguments.
func (d *Findings) waysToNamedMounts() {
	for _, p := range d.Pending {
		point := filepath.Clean(p.Attributes["MountPoint"])
		for _, value := range d.attributes {
			if p.Type == "Mount" && strings.Contains(value, point) {
				d.wayToMountPoint(point)
			}
		}
	}
}

// wayToMountPoint notes the directory above the pending mount that brings a path. The service must get through it.
func (d *Findings) wayToMountPoint(path string) {
	for _, p := range d.Pending {
		if p.Type == "Mount" && p.Name == d.Provider(path) {
			above := filepath.Dir(filepath.Clean(p.Attributes["MountPoint"]))
			d.Found = append(d.Found, UsedPath{above, unix.X_OK})
		}
	}
}

func (d *Findings) User(name string) {
	if name == "" {
		return
	}
	if _, _, err := Credential(name); err != nil {
		d.Missing("User: %v", err)
		return
	}
	if account, err := user.Lookup(name); err == nil {
		d.Account = fmt.Sprintf("%s has uid %s", name, account.Uid)
	}
	d.OK("user %s exists", name)
}
