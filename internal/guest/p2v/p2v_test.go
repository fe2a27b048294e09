package p2v

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/lab/busybox"
)

// A yard is a directory with sources and targets.
type yard struct {
	*testing.T
	dir        string
	sshOptions []string
}

func newYard(t *testing.T) *yard {
	if os.Geteuid() != 0 {
		t.Skip("loop devices need root")
	}
	return &yard{T: t, dir: t.TempDir()}
}

func (y *yard) check(err error) {
	y.Helper()
	if err != nil {
		y.Fatal(err)
	}
}

func (y *yard) sh(script string) string {
	y.Helper()
	out, err := Machine{}.Run(context.Background(), `set -e; cd "$1"; `+script, y.dir)
	y.check(err)
	return out
}

// sshd serves on a loopback port, and returns the start of a source's name.
func (y *yard) sshd() string {
	y.sh(`mkdir -p /run/sshd; ssh-keygen -qN '' -t ed25519 -f key; echo "source $(cat key.pub)" >known`)
	y.sshOptions = []string{"IdentityFile=" + y.dir + "/key", "IdentitiesOnly=yes", "IdentityAgent=none",
		"UserKnownHostsFile=" + y.dir + "/known", "HostKeyAlias=source", "KexAlgorithms=curve25519-sha256"}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	y.check(err)
	var servers sync.WaitGroup
	y.Cleanup(func() { l.Close(); servers.Wait() })
	servers.Go(func() {
		for {
			c, err := l.AcceptTCP()
			if err != nil {
				return
			}
			socket, _ := c.File() // the client reports a failure
			cmd := exec.Command("/usr/sbin/sshd", "-i", "-f", "/dev/null", "-h", y.dir+"/key", "-o", "StrictModes=no",
				"-o", "AuthorizedKeysFile="+y.dir+"/key.pub", "-o", "AuthenticationMethods=publickey")
			cmd.Stdin, cmd.Stdout = socket, socket
			servers.Go(func() { _ = cmd.Run(); socket.Close(); c.Close() })
		}
	})
	return "ssh://root@" + l.Addr().String()
}

// runningDisk has a file system that is mounted at "it's live".
func (y *yard) runningDisk() string {
	device := y.sh(`truncate -s 33M disk; mkfs.ext4 -q -E lazy_itable_init=0 disk; mkdir "it's live"
		mount -o loop disk "it's live"; findmnt -no SOURCE "$PWD/it's live"`)
	y.Cleanup(func() { y.sh(`mountpoint -q it*; fsfreeze -u it* 2>/dev/null || :; umount it*`) })
	return device
}

// open an import into the file "target".
func (y *yard) open(ctx context.Context, source string) *Import {
	y.Helper()
	s, err := Open(ctx, source, y.sshOptions)
	y.check(err)
	y.Cleanup(s.Close)
	target, err := os.OpenFile(y.dir+"/target", os.O_CREATE|os.O_RDWR, 0o600)
	y.check(err)
	y.Cleanup(func() { target.Close() })
	y.check(target.Truncate(s.Size))
	return &Import{Disks: []*Disk{{Source: s, Target: target}}, Progress: func(*Disk, int64) {}}
}

func TestRunningMachine(t *testing.T) {
	y := newYard(t)
	source := y.sshd() + y.runningDisk()
	y.sh(`cd it*; head -c 20M /dev/urandom >old; sync -f .`)
	m := y.open(t.Context(), source)
	_, err := m.Copy(t.Context())
	y.check(err)
	y.sh(`cd it*; echo only in memory >new`)
	y.check(m.Finish(t.Context()))
	if p := m.Disks[0].Passes; len(p) != 3 || p[1] == 0 || p[1] >= p[0] || p[2] != 0 {
		t.Errorf("passes: %v", p)
	}
	y.sh(`e2fsck -fn target >&2; for f in old new; do debugfs -R "cat $f" target | cmp - it*/$f >&2; done
		touch it*/old`)

	// I3: ssh is killed while the source is frozen.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m.Progress = func(*Disk, int64) {
		y.sh(`fsfreeze -f it* 2>&1 | grep -q busy`)
		cancel()
	}
	if m.Finish(ctx) == nil {
		t.Error("an interrupted cut-over has succeeded")
	}
	y.sh(`touch it*/old`) // waits for the thaw
}

// I2.
func TestSourceThatDoesNotStop(t *testing.T) {
	y := newYard(t)
	err := y.open(t.Context(), y.runningDisk()).Finish(t.Context())
	if !strings.Contains(fmt.Sprint(err), "unmount") {
		t.Errorf("a mounted disk: %v", err)
	}
	y.sh(`truncate -s 2M image; mkfs.ext2 -q image`)
	m := y.open(t.Context(), y.dir+"/image")
	m.Progress = func(*Disk, int64) { y.sh(`dd if=/dev/urandom of=image count=1 conv=notrunc`) }
	if err := m.Finish(t.Context()); !strings.Contains(fmt.Sprint(err), "still changes") {
		t.Errorf("a changing image: %v", err)
	}
	y.sh(`truncate -s 1M image`)
	if err := m.Finish(t.Context()); !strings.Contains(fmt.Sprint(err), "size has changed") {
		t.Errorf("a shrunk image: %v", err)
	}
}

func TestImages(t *testing.T) {
	y := newYard(t)
	y.sh(`truncate -s 9M disk; mkfs.ext4 -q disk`)
	for _, format := range []string{"raw", "qcow2", "vmdk", "vhdx"} {
		y.sh(`head -c 9M /dev/urandom >target; qemu-img convert -O ` + format + ` disk "./an image,a:b"`)
		y.check(y.open(t.Context(), y.dir+"/an image,a:b").Finish(t.Context()))
		y.sh(`cmp disk target >&2`)
	}
}

func TestBadSources(t *testing.T) {
	y := newYard(t)
	y.sh(`seq 200000 >text; : >empty; qemu-img convert -O qcow2 text cut; truncate -s 500K cut
		qemu-img create -f qcow2 -b text -F raw overlay`)
	remote := y.sshd()
	for source, want := range map[string]string{
		y.dir + "/text": "not a disk image", y.dir + "/empty": "not a disk image", y.dir + "/cut": "damaged",
		y.dir + "/overlay": `refers to "text"`, y.dir + "/gone": "does not exist", y.dir: "no disk",
		remote + y.dir + "/it's gone": "does not exist", remote + y.dir + "/text": "no disk", remote: "not a source",
	} {
		if _, err := Open(t.Context(), source, y.sshOptions); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", source, err, want)
		}
	}
}

func TestMakeBootable(t *testing.T) {
	y := newYard(t)
	y.check(busybox.Install(y.dir + "/root"))
	const boot, root = "11111111-1111-4111-8111-111111111111", "22222222-2222-4222-8222-222222222222"
	y.sh(`mkdir -p boot/grub; echo 'linux /vmlinuz root=/dev/sda2 ro' >boot/grub/grub.cfg; : >boot/initrd.img
		cd root; mkdir -p boot etc/netplan lib/modules/6.1 usr/sbin
		printf '/dev/sda2 / ext4\n/dev/sda1 /boot ext4\n/dev/sdb1 /srv xfs\n' >etc/fstab
		echo 'enp3s0: {match: {macaddress: "02:00:00:00:00:AB"}} # was eth7' >etc/netplan/a.yaml
		echo a/virtio_pci.ko: a/virtio_blk.ko: >lib/modules/6.1/modules.dep
		printf '#!/bin/sh\necho $$ $(cat /etc/initramfs-tools/conf.d/*) >/boot/initrd.img' >usr/sbin/update-initramfs
		chmod +x usr/sbin/*; cd ..
		truncate -s 16M disk; printf '1M,4M\n5M,\n' | sfdisk -q --no-tell-kernel disk
		mkfs.ext4 -qF -U ` + boot + ` -d boot -E offset=1048576 disk 4M
		mkfs.ext4 -qF -U ` + root + ` -d root -E offset=5242880 disk 11M; cp disk before`)
	m := y.open(t.Context(), y.dir+"/disk")
	y.check(m.Finish(t.Context()))
	b, err := m.MakeBootable(t.Context(), []string{""})
	y.check(err)
	if !slices.Equal(b.MACs, []string{"02:00:00:00:00:ab"}) || len(b.Changes) != 4 || len(b.Warnings) != 1 {
		t.Errorf("%+v", b)
	}
	got := y.sh(`cmp disk before >&2; show() { debugfs -R "cat $2" "target?offset=$(($1 << 20))"; }
		show 1 initrd.img; show 1 grub/grub.cfg; show 5 etc/fstab
		show 5 etc/systemd/network/10-holdfast-enp3s0.link | grep Name`)
	want := "1 MODULES=most\nlinux /vmlinuz root=UUID=" + root + " ro\nUUID=" + root + " / ext4\nUUID=" + boot +
		" /boot ext4\n/dev/sdb1 /srv xfs\nName=enp3s0"
	if got != want {
		t.Errorf("the copy has\n%s\nwant\n%s", got, want)
	}
}

func FuzzOnlyKnownDevicesAreRenamed(f *testing.F) {
	f.Add("/dev/sda1 / ext4\n# /dev/sda1\n/dev/sda10 /a xfs\nroot=/dev/sda1")
	f.Fuzz(func(t *testing.T, text string) {
		got, _ := byUUID(text, map[string]partition{"/dev/sda1": {uuid: "x"}})
		undo := strings.NewReplacer("UUID=x", "/dev/sda1").Replace
		if undo(got) != undo(text) || len(entries(got)) != len(entries(text)) ||
			strings.Count(got, "/dev/sda10") != strings.Count(text, "/dev/sda10") {
			t.Errorf("%q has become %q", text, got)
		}
	})
}
