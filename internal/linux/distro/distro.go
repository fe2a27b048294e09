// Package distro knows what this machine's Linux distribution calls its packages, for hints that say what to install.
package distro

import (
	"cmp"
	"os"
	"strings"
)

// otherNames of the packages that Debian names differently, by Debian's name. Empty: the same.
var otherNames = map[string]struct{ rhel, suse string }{
	"btrfs-progs":       {suse: "btrfsprogs"},
	"fence-agents":      {rhel: "fence-agents-all"},
	"mariadb-client":    {rhel: "mariadb"},
	"mariadb-server":    {suse: "mariadb"},
	"nfs-kernel-server": {rhel: "nfs-utils"},
	"ovmf":              {rhel: "edk2-ovmf", suse: "qemu-ovmf-x86_64"},
	"postgresql":        {rhel: "postgresql-server", suse: "postgresql-server"},
	"qemu-system-x86":   {rhel: "qemu-kvm", suse: "qemu-x86"},
	"qemu-utils":        {rhel: "qemu-img", suse: "qemu-tools"},
	"samba-common-bin":  {rhel: "samba-common-tools", suse: "samba-client"},
}

// Package returns this machine's name for a package of Debian. An unknown package or system keeps Debian's name.
func Package(debian string) string {
	release, err := os.ReadFile("/etc/os-release")
	if err != nil {
		release, _ = os.ReadFile("/usr/lib/os-release") // without both, the system is unknown
	}
	return packageOn(string(release), debian)
}

func packageOn(release, debian string) string {
	for _, id := range identifiers(release) {
		switch id {
		case "rhel", "fedora", "centos":
			return cmp.Or(otherNames[debian].rhel, debian)
		case "suse", "sles", "opensuse":
			return cmp.Or(otherNames[debian].suse, debian)
		}
	}
	return debian
}

// identifiers of a system and of those that it is like, from its os-release(5).
func identifiers(release string) (ids []string) {
	for line := range strings.Lines(release) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if key == "ID" || key == "ID_LIKE" {
			ids = append(ids, strings.Fields(strings.Trim(value, `"'`))...)
		}
	}
	return ids
}
