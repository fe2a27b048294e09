package distro

import "testing"

func TestPackageNames(t *testing.T) {
	for _, c := range []struct{ release, debian, want string }{
		{"ID=debian\n", "qemu-utils", "qemu-utils"},
		{"ID=ubuntu\nID_LIKE=debian\n", "postgresql", "postgresql"},
		{"ID=\"rhel\"\nID_LIKE=\"fedora\"\n", "nfs-kernel-server", "nfs-utils"},
		{"ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n", "qemu-utils", "qemu-img"},
		{"ID='sles_sap'\nID_LIKE='suse'", "qemu-utils", "qemu-tools"},
		{"ID=sles\n", "nfs-kernel-server", "nfs-kernel-server"},
		{"ID=rhel\n", "queue", "queue"},
		{"# ID=rhel\nVARIANT_ID=fedora\n", "ovmf", "ovmf"},
		{"", "ovmf", "ovmf"},
	} {
		if got := packageOn(c.release, c.debian); got != c.want {
			t.Errorf("%s on %q is %s, want %s", c.debian, c.release, got, c.want)
		}
	}
}
