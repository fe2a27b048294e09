//go:build machines

package installtest

import (
	"os"
	"path/filepath"
	"testing"
)

// TestWholeDisks has one machine with LUNs, udev, LVM, md and multipathd. It begins with the last release.
func TestWholeDisks(t *testing.T) {
	old := releasePackage(t, thirdRelease)
	for name, system := range map[string]*system{"12": wholeDebian12, "13": wholeDebian13} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newWholeSite(t, system, withAppArmor, 1).n1
			m.upload(old, "old.deb")
			m.upgradesUnderAMount()
			m.keepsDevices()
			m.leavesGuestsLVMAlone()
			m.losesItsLUNToMultipathd()
			m.keepsAGuestFromTheOldRelease()
		})
	}
}

// releasePackage returns the .deb of an earlier commit. It stays in the cache.
func releasePackage(t *testing.T, commit string) string {
	cache, err := os.UserCacheDir()
	check(t, err)
	deb := filepath.Join(cache, "holdfast", "holdfast-"+commit+".deb")
	onHost(t, `[ ! -e "$2" ] || exit 0
		git archive "$1" | tar -C "$3" -x
		GOGC=400 VERSION=0.0.0 COMMIT=$1 SOURCE_DATE_EPOCH=0 "$3/packaging/build" package "$3/dist"
		cp "$3"/dist/*.deb "$2.new"; mv "$2.new" "$2"`, commit, deb, t.TempDir())
	return deb
}

// install leaves out the triggers of other packages, which take a minute under emulation.
const install = "dpkg --no-triggers -i "

// lun is one of n1's disks, by a name that a boot does not change.
const lun = "/dev/disk/by-id/wwn-0x5000000000000010"

// setUpAlone makes a cluster of this one machine.
func (m *machine) setUpAlone() {
	m.run(`holdfast setup --preflight skip -r - <<<'{cluster: shop, node: n1, init: true,
  nodes: [{name: n1, links: [{name: net1, address: 10.0.1.1}]}]}'`)
	m.relax()
}

// startWriter mounts a new volume at /mnt, and writes to it.
func (m *machine) startWriter(volume string) {
	m.run(`holdfast volume create ` + volume + ` --size 64M; device=$(holdfast volume attach ` + volume + `)
		mkfs.ext4 -q $device; mount $device /mnt; rm -f /run/written; systemd-run -q --unit writer /root/writer /mnt`)
	m.writerGoesOn()
}

func (m *machine) writerGoesOn() {
	m.t.Helper()
	m.run(`written() { systemctl -q is-active writer && echo $((0 + $(cat /run/written 2>/dev/null) + 0)); }
		before=$(written); while now=$(written); ((now < before + 20)); do sleep 0.2; test "$now"; done`)
}

// endWriter finds each line that was durable, without the cache.
func (m *machine) endWriter() {
	m.t.Helper()
	m.run(`systemctl is-active writer; systemctl stop writer
		device=$(findmnt -no SOURCE /mnt); umount /mnt; blockdev --flushbufs $device
		e2fsck -fn $device; mount $device /mnt
		count=$(cat /run/written); seq $count | cmp - <(head -$count /mnt/log); umount /mnt`)
}

func (m *machine) upgradesUnderAMount() {
	m.step("an upgrade keeps a mounted volume")
	m.run(install + "old.deb")
	m.setUpAlone()
	m.run("systemctl enable --now holdfast-volumes")
	m.await("holdfast dg list")
	m.run("holdfast dg create own --init " + lun)
	// On Linux 6.12, the old release hangs if udev reads a new nbd device before iod serves it.
	m.run("udevadm control --stop-exec-queue")
	m.startWriter("own/files")
	m.run("udevadm control --start-exec-queue")
	m.run(install + "holdfast_*.deb")
	if m.postgres == wholeDebian12.postgres { // its kernel repeats no request of FUSE
		m.step("an upgrade that can't drain the old iod is refused")
		m.run("kill -STOP $(cat /run/holdfast/iod.lock)")
		m.refuses("holdfast upgrade --in-place", "…nothing was changed…")
		m.run("kill -CONT $(cat /run/holdfast/iod.lock)")
		m.writerGoesOn()
	}
	m.run("holdfast upgrade --in-place")
	m.allRun("/usr/bin/holdfast", 5)
	if m.postgres == wholeDebian12.postgres {
		m.refuses("holdfast upgrade --back --in-place", "…can't take over /dev/holdfast/own/files…")
	}
	m.writerGoesOn()
	m.endWriter()
}

// keepsDevices of both kinds through the end of iod.
func (m *machine) keepsDevices() {
	for _, c := range []struct{ kind, device string }{{"fuse+loop", "loop"}, {"kernel-nbd", "nbd"}} {
		m.step("a device of the kind " + c.kind + " outlives iod")
		m.run("mkdir -p /etc/holdfast; echo " + c.kind + " >/etc/holdfast/device-kind")
		m.startWriter("own/" + c.device)
		m.run("findmnt -no SOURCE /mnt", "/dev/"+c.device+"…")
		for _, signal := range []string{"TERM", "KILL"} {
			m.run(`iod=$(cat /run/holdfast/iod.lock); kill -` + signal + ` $iod
				while [ "$(cat /run/holdfast/iod.lock)" = $iod ]; do sleep 1; done`)
			m.writerGoesOn()
		}
		if c.device == "nbd" {
			m.run("./cut-sockets $(cat /run/holdfast/iod.lock)")
			m.writerGoesOn()
			m.growsWhileItReconnects()
		}
		m.endWriter()
		m.await("holdfast volume list own", "own/"+c.device+" … healthy…")

		m.step("its discards do not become writes")
		m.run(`sectors() { awk '{print $7}' /sys/block/$(basename $(realpath ` + lun + `))/stat; }
			before=$(sectors); blkdiscard -f /dev/holdfast/own/` + c.device + ` || true
			(($(sectors) - before < 2048))`)
	}
	m.step("udev handles the events of a disk in use")
	m.run("timeout 100 udevadm trigger --settle --action change $(realpath " + lun + ")")
}

func (m *machine) growsWhileItReconnects() {
	m.step("it grows under load, while it loses its socket")
	m.run("./cut-sockets $(cat /run/holdfast/iod.lock) & holdfast volume resize own/nbd 80M; wait $!")
	m.await("lsblk -dno SIZE /dev/holdfast/own/nbd", "80M")
	m.writerGoesOn()
}

func (m *machine) leavesGuestsLVMAlone() {
	m.step("udev does not activate a guest's LVM and md")
	m.run(`holdfast volume create own/guest --size 64M; disk=$(realpath $(holdfast volume attach own/guest))
		printf ',30M\n,\n' | sfdisk --quiet --lock $disk; udevadm settle
		vgcreate guest ${disk}p1; lvcreate -an -Zn -l1 -n root guest
		mdadm --create /dev/md7 --run --level=1 --metadata=1.2 --force --raid-devices=1 ${disk}p2
		udevadm settle; mdadm --stop /dev/md7; udevadm settle
		holdfast volume detach own/guest; udevadm settle; rm -f /run/lvm/*_online/*`)
	m.run(`disk=$(realpath $(holdfast volume attach own/guest)); udevadm settle; lsblk -rno TYPE,FSTYPE $disk`,
		"part LVM2_member…", "part linux_raid_member…")
	m.run(`systemctl list-jobs --no-legend 'lvm-activate*' | wc -l; ls /sys/block | grep -cE '^(dm-|md)' || true`,
		"0", "0")
	m.run("holdfast volume detach own/guest")
}

func (m *machine) losesItsLUNToMultipathd() {
	m.step("a LUN that multipathd takes at the next boot is no copy of itself")
	m.run(`mount /dev/holdfast/own/files /mnt; echo unflushed >/mnt/note
		multipath -a $(realpath ` + lun + `)`)
	m.do(&step{command: "reboot"})
	m.powerOn()
	m.await("mount /dev/holdfast/own/files /mnt")
	m.run("cat /mnt/note", "unflushed")
	m.run("multipath -l", "…35000000000000010…")
	m.run("holdfast dg show own", "own01 … online … /dev/dm-0 …")
	m.await("holdfast status", "healthy: …")
}

func (m *machine) keepsAGuestFromTheOldRelease() {
	m.step("there is no way back to a release that would ignore a guest's state")
	m.refuses("holdfast upgrade --back --in-place --check", "…there is no way back: the cluster uses protocol…")
	m.run(`holdfast apply -f - <<<'{kind: Group, name: win, systemList: [n1], resources: [{name: win-vm,
  type: VirtualMachine, attributes: {Memory: 64M, Volumes: data/win, Firmware: uefi, StateVolume: data/win.nvram}}]}'`)
	m.refuses("holdfast upgrade --back --in-place --force", "…ignores StateVolume, and would start win-vm…")
}
