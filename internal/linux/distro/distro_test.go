package distro

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPackageNames(t *testing.T) {
	for _, c := range []struct{ release, debian, want string }{
		{"ID=debian\n", "qemu-utils", "qemu-utils"},
		{"ID=ubuntu\nID_LIKE=debian\n", "postgresql", "postgresql"},
		{"ID=\"rhel\"\nID_LIKE=\"fedora\"\n", "nfs-kernel-server", "nfs-utils"},
		{"ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n", "qemu-utils", "qemu-img"},
		{"ID='sles_sap'\nID_LIKE='suse'", "qemu-utils", "qemu-tools"},
		{"ID=sles\n", "nfs-kernel-server", "nfs-kernel-server"},
		{"ID=sles\n", "crun", "runc"},
		{"ID=rhel\n", "queue", "queue"},
		{"# ID=rhel\nVARIANT_ID=fedora\n", "ovmf", "ovmf"},
		{"", "ovmf", "ovmf"},
	} {
		if got := packageOn(c.release, c.debian); got != c.want {
			t.Errorf("%s on %q is %s, want %s", c.debian, c.release, got, c.want)
		}
	}
}

func TestOldCgroups(t *testing.T) {
	if problem, _ := oldCgroupsOn("ID=sles", unix.CGROUP2_SUPER_MAGIC); problem != "" {
		t.Error(problem)
	}
	// With version 1, alone or beside version 2, the hierarchies are mounted below a tmpfs.
	for release, want := range map[string]string{"ID=sles": "grub2-mkconfig", "ID=rhel": "grubby", "": "update-grub"} {
		if _, fix := oldCgroupsOn(release, unix.TMPFS_MAGIC); !strings.Contains(fix, want) {
			t.Errorf("%q: %s", release, fix)
		}
	}
}
