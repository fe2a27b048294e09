//go:build machines

package installtest

import (
	"path/filepath"
	"strings"
	"testing"
)

var debian13WithKernel = newSystem("trixie", "", "systemd-sysv,dbus,iproute2,procps,e2fsprogs,udev,kmod,apparmor,"+
	"linux-image-cloud-amd64,qemu-system-x86,libvirt-daemon-system,libvirt-clients")

// TestAppArmor boots Debian 13 on its own kernel, in QEMU. The machine runs testdata/apparmor/run at each start.
func TestAppArmor(t *testing.T) {
	dist, err := packages()
	check(t, err)
	image, err := debian13WithKernel.image()
	check(t, err)
	dir := t.TempDir()
	onHost(t, `cp -a "$1" "$3/root"
		cp "$2"/*.deb internal/dev/installtest/testdata/apparmor/* "$3/root/root"
		cd "$3"
		mv root/root/check.service root/etc/systemd/system
		systemctl --root root enable check.service
		find root/etc/apparmor.d -maxdepth 1 -type f ! -name '*virt*' -delete # emulation takes minutes to load them
		echo n1 >root/etc/hostname
		echo '127.0.0.1 localhost n1' >root/etc/hosts
		mkfs.ext4 -q -d root disk 4G
		timeout 30m qemu-system-x86_64 -accel tcg -cpu max -smp 1,maxcpus=2 -m 2G \
			-display none -nic none -serial file:console \
			-drive file=disk,format=raw,if=virtio,cache=unsafe \
			-kernel root/boot/vmlinuz-* -initrd root/boot/initrd.img-* \
			-append 'root=/dev/vda rw console=ttyS0 quiet systemd.mask=serial-getty@ttyS0.service' || true`,
		image, dist, dir)
	console := onHost(t, `cat "$1"`, filepath.Join(dir, "console"))
	if !strings.Contains(console, "\nall checks have passed") || strings.Contains(console, "I/O error") {
		t.Fatal(console)
	}
}
