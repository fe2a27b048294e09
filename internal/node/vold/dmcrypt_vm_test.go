//go:build linux && vm

package vold

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/admin/offline"
)

// TestDMCrypt follows the rescue of docs/reference/encryption.md: the kernel reads our volume, and we read its writes.
func TestDMCrypt(t *testing.T) {
	// The files of disks need O_DIRECT, which tmpfs lacks.
	dir := t.TempDir()
	const mount = `/bin/mkfs.ext4 -q -O ^has_journal $0/image 256M; mount -t ext4 -o loop $0/image $0`
	if out, err := exec.Command("sh", "-ec", mount, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	t.Setenv("TMPDIR", dir)
	for _, sectorSize := range []uint32{512, 4096} {
		t.Run(fmt.Sprint(sectorSize), func(t *testing.T) { rescue(t, sectorSize) })
	}
}

func rescue(t *testing.T, sectorSize uint32) {
	const size, hole = 2 << 20, 1 << 20
	k := newKeyHost(t)
	q := encrypted("v", 1)
	q.Size, q.Rules.Disks, q.Encryption.SectorSize, q.NoChecksums = size, []string{"g01"}, sectorSize, true
	recovery := do(k.host, k.volumes.Create, q).RecoveryKey
	random, ours := rand.NewChaCha8([32]byte{1}), make([]byte, size)
	_, _ = random.Read(ours[:hole])
	c := k.open("v")
	_, err := c.WriteAt(ours[:hole], 0)
	k.must(err)
	c.Close()
	k.unused("v")
	do(k.host, k.groups.Deport, &v1.DeportDiskGroupRequest{Name: "g"})

	var printed strings.Builder
	r := offline.Rescue{Disk: filepath.Join(k.dir, "a"), Volume: "v", RecoveryKey: recovery, Out: k.dir + "/key"}
	k.must(offline.InspectKey(t.Context(), &printed, r))
	open := "export DM_DISABLE_UDEV=1; mkdir -p /run/cryptsetup; " + printed.String()
	offset := regexp.MustCompile(`--offset (\d+)`).FindStringSubmatch(open)[1]
	k.shell(open + "dd if=/dev/mapper/rescued of=noisy bs=1M; cryptsetup close rescued")
	if got, _ := os.ReadFile(k.dir + "/noisy"); !bytes.Equal(got[:hole], ours[:hole]) || bytes.Equal(got, ours) {
		t.Fatal("dm-crypt reads other data, or no noise in the hole")
	}
	k.shell(fmt.Sprintf("cp noisy plain.img; DISK=a OFFSET=%s\n%s", offset, putZeroesBack(t)))
	if got, _ := os.ReadFile(k.dir + "/plain.img"); !bytes.Equal(got, ours) {
		t.Error("the rescued image differs")
	}

	// The hole map would hide what the kernel writes to a hole.
	_, _ = random.Read(ours[:hole])
	k.must(os.WriteFile(k.dir+"/theirs", ours[:hole], 0o600))
	k.shell(strings.Replace(open, "--readonly", "", 1) +
		"dd if=theirs of=/dev/mapper/rescued bs=1M conv=fsync; cryptsetup close rescued")
	k.until("the group is imported", func() bool { return k.imports("g") })
	got := make([]byte, size)
	if _, err := k.open("v").ReadAt(got, 0); err != nil || !bytes.Equal(got, ours) {
		t.Errorf("we read other data than dm-crypt has written: %v", err)
	}
}

// imports is refused while the kernel still has the disk's loop device.
func (k keyHost) imports(group string) bool {
	_, err := k.groups.Import(k.t.Context(), connect.NewRequest(&v1.ImportDiskGroupRequest{Group: group}))
	return err == nil
}

// putZeroesBack returns the script of the manual.
func putZeroesBack(t *testing.T) string {
	page, err := os.ReadFile("/encryption.md")
	script := regexp.MustCompile(`(?s)\nperl .*?plain\.img\n`).Find(page)
	if script == nil {
		t.Fatalf("the page has no script: %v", err)
	}
	return string(script)
}
