//go:build machines

package installtest

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// A system is a release of Debian. Machines reach no mirror, so its image has all the packages that tests use.
type system struct {
	// image returns the root directory of a fresh installation, which is kept in the user's cache.
	image func() (string, error)
	// postgres is its version of PostgreSQL. The pages name that of Debian 12.
	postgres string
}

const basePackages = "systemd-sysv,dbus,iproute2,procps,e2fsprogs,postgresql,rpm"

const nbdClients = "qemu-utils,libnbd-bin"

const guestPackages = "qemu-system-x86,qemu-utils,ovmf,libnbd-bin,libvirt-daemon-system,libvirt-clients," +
	"openssh-server,openssh-client,netcat-openbsd,podman,crun,busybox-static"

// wholePackages are a kernel, and what claims disks and guards ports on a server.
const wholePackages = basePackages + ",linux-image-amd64,udev,kmod,lvm2,mdadm,multipath-tools,firewalld,apparmor," +
	"openssh-server,netbase,xfsprogs,attr,fdisk,samba,smbclient"

const guardedPackages = "selinux-basics,selinux-policy-default,policycoreutils-python-utils,auditd," +
	"apparmor-profiles,mariadb-server,nfs-kernel-server," +
	"qemu-system-x86,qemu-utils,ovmf,swtpm,swtpm-tools,libvirt-daemon-system,libvirt-clients"

// ansiblePackages make a machine a controller, and one that it can manage.
const ansiblePackages = "systemd-sysv,dbus,iproute2,netbase,procps,e2fsprogs,fdisk,postgresql," +
	"openssh-server,openssh-client,sudo,ansible-core,python3-apt"

var (
	wholeDebian12      = newSystem("bookworm", "15", wholePackages)
	wholeDebian13      = newSystem("trixie", "17", wholePackages+","+guardedPackages)
	debian12           = newSystem("bookworm", "15", basePackages)
	debian13           = newSystem("trixie", "17", "systemd-sysv,dbus,iproute2,netbase,procps,e2fsprogs,rpm,"+nbdClients)
	debian13WithGuests = newSystem("trixie", "17", basePackages+","+guestPackages)
	ansibleDebian12    = newSystem("bookworm", "15", ansiblePackages)
	ansibleDebian13    = newSystem("trixie", "17", ansiblePackages)
)

func newSystem(suite, postgres, packages string) *system {
	const script = `[ ! -d "$1" ] || exit 0
		mkdir -p "$(dirname "$1")"
		new=$(mktemp -d "$1.new-XXXXXX")
		chmod 755 "$new"
		mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | head -1)
		LC_ALL=C unshare --mount mmdebstrap --variant=apt --dpkgopt=force-unsafe-io --aptopt='Acquire::Retries "5"' \
			--include="$3" "$2" "$new" $mirror
		rm -f "$new"/etc/systemd/system/timers.target.wants/* "$new"/etc/systemd/system/*/e2scrub*
		ln -s /dev/null "$new/etc/systemd/system/console-getty.service"
		mv -T "$new" "$1"`
	return &system{postgres: postgres, image: sync.OnceValues(func() (string, error) {
		cache, err := os.UserCacheDir()
		if err != nil {
			cache = work
		}
		recipe := sha256.Sum256([]byte(script + packages))
		dir := filepath.Join(cache, "holdfast", fmt.Sprintf("%s-%.4x", suite, recipe))
		_, err = host(script, dir, suite, packages)
		return dir, err
	})}
}

func TestImage(t *testing.T) {
	for _, s := range []*system{debian13, debian12} {
		root, err := s.image()
		check(t, err)
		onHost(t, `test -x "$1/lib/systemd/systemd"`, root)
	}
}
