package distro

import (
	"os"

	"golang.org/x/sys/unix"
)

// OldCgroups says what is wrong if systemd has booted this machine with control groups of version 1, as SLES 15 does
// before SP6, and how to change that. Both are empty if all is well.
func OldCgroups() (problem, fix string) {
	var fs unix.Statfs_t
	if _, err := os.Stat("/run/systemd/system"); err != nil || unix.Statfs("/sys/fs/cgroup", &fs) != nil {
		return "", ""
	}
	return oldCgroupsOn(osRelease(), int64(fs.Type))
}

func oldCgroupsOn(release string, fsType int64) (problem, fix string) {
	if fsType == unix.CGROUP2_SUPER_MAGIC {
		return "", ""
	}
	const option = "systemd.unified_cgroup_hierarchy=1"
	const edit = "add " + option + " to GRUB_CMDLINE_LINUX in /etc/default/grub, run "
	switch familyOf(release) {
	case rhel:
		fix = "run grubby --update-kernel ALL --args " + option
	case suse:
		fix = edit + "grub2-mkconfig -o /boot/grub2/grub.cfg"
	default:
		fix = edit + "update-grub"
	}
	return "this machine has booted with control groups of version 1, and Holdfast needs version 2 alone to limit " +
		"services and to find all their processes", fix + ", and reboot"
}
