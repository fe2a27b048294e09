package storage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func drillMount(_ context.Context, a map[string]string, d *host.Findings) {
	point, fstype := a["MountPoint"], a["FSType"]
	if err := refuseLinks(point); err != nil {
		d.Fails("MountPoint: %v", err)
	} else if a["CreateMountPoint"] == "true" {
		if _, err := os.Stat(point); errors.Is(err, fs.ErrNotExist) {
			d.OK("%s will be made", point)
		} else {
			d.Directory("MountPoint", point)
		}
	} else {
		d.Directory("MountPoint", point)
	}
	m := fileSystem{point: point, device: deviceFile(a["BlockDevice"]), fstype: fstype, a: a}
	switch {
	case fstype == "bind":
		d.Directory("BlockDevice", m.device)
	case strings.HasPrefix(m.device, "/"):
		drillDevice(d, m.device)
	}
	found, err := m.look()
	switch {
	case err != nil:
		d.Missing("%v", err)
	case found.own >= 0:
		d.OK("it is mounted there already")
	case len(found.stack) > 0 && d.Provider(point) == "":
		d.Fails("MountPoint: %s is mounted there", found.stack[len(found.stack)-1].Source)
	case len(found.other) > 0:
		d.Missing("BlockDevice: %s is mounted at %s", m.device, found.other[0].Point)
	default:
		d.OK("nothing is mounted at %s", point)
	}
	drillFSType(d, fstype)
	if a["Fsck"] == "always" {
		drillTool(d, "Fsck", "fsck."+fstype)
	}
}

func drillDevice(d *host.Findings, name string) {
	var st unix.Stat_t
	switch err := unix.Stat(name, &st); {
	case errors.Is(err, unix.ENOENT):
		d.Missing("BlockDevice: there is no %s", name)
	case err != nil:
		d.Missing("BlockDevice: %s: %v", name, err)
	case st.Mode&unix.S_IFMT != unix.S_IFBLK:
		d.Missing("BlockDevice: %s is not a block device", name)
	default:
		d.OK("%s is there", name)
	}
}

// drillFSType: the kernel knows the type, or a program that mounts it is there, or a module may be.
func drillFSType(d *host.Findings, fstype string) {
	if fstype == "bind" {
		return
	}
	raw, err := os.ReadFile("/proc/filesystems")
	if err != nil {
		d.Missing("FSType: %v", err)
		return
	}
	for line := range strings.Lines(string(raw)) {
		if f := strings.Fields(line); len(f) > 0 && f[len(f)-1] == fstype {
			d.OK("the kernel knows %s", fstype)
			return
		}
	}
	if slices.ContainsFunc(programDirs, func(dir string) bool {
		return runnable(filepath.Join(dir,
			"mount."+fstype))
	}) {
		d.OK("mount.%s is there", fstype)
		return
	}
	if modules, err := filepath.Glob("/lib/modules/*/kernel/fs/" + fstype); err == nil && len(modules) > 0 {
		d.OK("the kernel has a module for %s", fstype)
		return
	}
	d.Missing("FSType: the kernel has not loaded %s, and there is neither a module nor "+
		"mount.%s", fstype, fstype)
}

var programDirs = []string{"/sbin", "/usr/sbin", "/bin", "/usr/bin"}

func runnable(name string) bool {
	st, err := os.Stat(name)
	return err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0
}

func drillTool(d *host.Findings, what, program string) {
	if slices.ContainsFunc(programDirs, func(dir string) bool { return runnable(filepath.Join(dir, program)) }) {
		d.OK("%s is there", program)
		return
	}
	d.Missing("%s: there is no %s", what, program)
}

func drillVolumeDaemon(_ context.Context, _ map[string]string, d *host.Findings) {
	switch {
	case d.Host.Vold.Process == nil:
		d.Missing("this node has no volumes")
	case d.Host.Vold.Process() == 0:
		d.OK("vold does not run, and would be started")
	default:
		d.OK("vold runs already")
	}
}
