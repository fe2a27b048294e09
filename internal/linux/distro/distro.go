// Package distro knows what differs between Linux distributions, for hints that say what to install or to change.
package distro

import (
	"cmp"
	"os"
	"strings"
)

// otherNames of the packages that Debian names differently, by Debian's name. Empty: the same.
var otherNames = map[string]struct{ rhel, suse string }{
	"btrfs-progs":       {suse: "btrfsprogs"},
	"crun":              {suse: "runc"}, // SLES 16 lacks crun, and either will do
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
func Package(debian string) string { return packageOn(osRelease(), debian) }

func packageOn(release, debian string) string {
	switch familyOf(release) {
	case rhel:
		return cmp.Or(otherNames[debian].rhel, debian)
	case suse:
		return cmp.Or(otherNames[debian].suse, debian)
	}
	return debian
}

func osRelease() string {
	release, err := os.ReadFile("/etc/os-release")
	if err != nil {
		release, _ = os.ReadFile("/usr/lib/os-release") // without both, the system is unknown
	}
	return string(release)
}

// The families of systems that differ from Debian.
const (
	rhel = "rhel"
	suse = "suse"
)

// familyOf a system is empty for Debian, and for one that is unknown.
func familyOf(release string) string {
	for _, id := range identifiers(release) {
		switch id {
		case "rhel", "fedora", "centos":
			return rhel
		case "suse", "sles", "opensuse":
			return suse
		}
	}
	return ""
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
