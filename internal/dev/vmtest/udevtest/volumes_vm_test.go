//go:build linux && vm

package udevtest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// image of a disk, after a script has worked on it as $disk.
func image(t *testing.T, script string) []byte {
	sh(t, `disk=/dev/loop7; busybox truncate -s 24M /tmp/image; busybox losetup -P $disk /tmp/image
		`+script+`
		udevadm settle; busybox losetup -d $disk`)
	content, err := os.ReadFile("/tmp/image")
	check(t, err, os.Remove("/tmp/image"))
	return content
}

// active are the logical volumes and arrays of the host.
func active() []string {
	volumes, _ := filepath.Glob("/sys/block/dm-*/slaves/*")
	arrays, _ := filepath.Glob("/sys/block/md*/slaves/*")
	return append(volumes, arrays...)
}

const (
	makeLVM = "lvm vgcreate guest $part; lvm lvcreate -an -Zn -l1 -n root guest"
	makeMD  = "mdadm --create /dev/md7 --run --level=1 --force --raid-devices=1 --uuid=" + arrayID + " $part"
	arrayID = "01234567:89abcdef:76543210:fedcba98"
	// LVM activates a volume group only once, unless it forgets that.
	stopAll = "udevadm settle; dmsetup remove_all; mdadm --stop --scan; busybox rm -f /run/lvm/*_online/*"
)

// TestVMGuestsKeepTheirLVMAndMD: udev leaves them alone, and the commands of the agents still start them.
func TestVMGuestsKeepTheirLVMAndMD(t *testing.T) {
	startUdev(t)
	partitioned := image(t, `printf ',9M\n,6M\n,\n' | sfdisk --quiet --lock $disk; udevadm settle
		part=${disk}p1; `+makeLVM+`
		part=${disk}p2; `+makeMD+`
		mkfs.ext4 -q -L boot ${disk}p3; `+stopAll)
	wholeLVM := image(t, "part=$disk; "+makeLVM+"; "+stopAll)
	wholeMD := image(t, "part=$disk; "+makeMD+"; "+stopAll)

	for _, c := range []struct {
		name    string
		attach  func(*testing.T, string, []byte) string
		image   []byte
		byAgent string
	}{
		{"nbd-partitions", attachNBD, partitioned, startLVM + "; " + startMD},
		{"loop-lvm", attachLoop, wholeLVM, startLVM},
		{"loop-md", attachLoop, wholeMD, startMD},
	} {
		t.Run(c.name, func(t *testing.T) {
			device := c.attach(t, c.name, slices.Clone(c.image))
			defer sh(t, stopAll)
			if found := active(); len(found) > 0 {
				t.Fatalf("udev has activated %q", found)
			}
			sh(t, c.byAgent)
			if found, holders := active(), blockdev.Holders(device); len(found) == 0 || len(holders) != len(found) {
				t.Errorf("%q are active, and %s is held by %q", found, device, holders)
			}
		})
	}
	t.Run("by the administrator's rule", func(t *testing.T) {
		const rule = `ENV{HOLDFAST_VOLUME}=="*/data/host", ENV{HOLDFAST_AUTOACTIVATE}="1"`
		sh(t, `echo '`+rule+`' >/lib/udev/rules.d/60-local.rules; udevadm control --reload`)
		t.Run("nbd", func(t *testing.T) {
			attachNBD(t, "host", partitioned)
			wantActive(t, 2)
		})
		t.Run("loop", func(t *testing.T) {
			attachLoop(t, "host", wholeLVM)
			wantActive(t, 1)
		})
	})
	t.Run("another program's loop device", func(t *testing.T) {
		check(t, os.MkdirAll("/tmp/volumes-old/data", 0o700), os.WriteFile("/tmp/volumes-old/data/md", wholeMD, 0o600))
		sh(t, "busybox losetup /dev/loop6 /tmp/volumes-old/data/md; udevadm settle")
		wantActive(t, 1)
		sh(t, "busybox losetup -d /dev/loop6")
	})
}

// wantActive counts what udev has activated, and stops it.
func wantActive(t *testing.T, count int) {
	t.Helper()
	if found := active(); len(found) != count {
		t.Errorf("udev has activated %q", found)
	}
	sh(t, stopAll)
}

// What the agents LVMVolumeGroup and MDArray run.
const (
	startLVM = "lvm vgchange --activate y --monitor n guest"
	startMD  = "mdadm --assemble /dev/md5 --config=partitions --uuid=" + arrayID + " --run"
)

func TestVMFileSystemsKeepTheirLinks(t *testing.T) {
	startUdev(t)
	wantLink := func(label, device string) {
		t.Helper()
		if to, err := filepath.EvalSymlinks("/dev/disk/by-label/" + label); to != device {
			t.Errorf("the label %s leads to %q, not to %s: %v", label, to, device, err)
		}
	}
	web := image(t, "mkfs.ext4 -q -L web $disk")
	guest := image(t, "echo , | sfdisk --quiet --lock $disk; udevadm settle; mkfs.ext4 -q -L root ${disk}p1")

	source := attachLoop(t, "web", web)
	wantLink("web", source)
	check(t, os.WriteFile(fileOf("copy")+"@snapshot", nil, 0o600))
	snapshot := attachNBD(t, "copy", web)
	wantLink("web", source)
	if links := sh(t, "udevadm info --query=symlink "+snapshot); strings.Contains(links, "by-label") {
		t.Errorf("a snapshot has the links %s", links)
	}

	partition := attachNBD(t, "guest", slices.Clone(guest)) + "p1"
	wantLink("root", partition)
	sh(t, "mkfs.ext4 -q -L root /dev/vda; udevadm trigger --settle /dev/vda; udevadm trigger --settle "+partition)
	wantLink("root", "/dev/vda") // host and guest were made from one image
}
