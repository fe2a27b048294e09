package gfs2

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLockspace(t *testing.T) {
	// The offsets are those of struct gfs2_sb in linux/gfs2_ondisk.h.
	image := func(protocol, uuid string) []byte {
		raw := make([]byte, 1<<20)
		copy(raw[0x10000:], "\x01\x16\x19\x70\x00\x00\x00\x01")
		copy(raw[0x10060:], protocol)
		copy(raw[0x100a0:], "pacemaker:home")
		copy(raw[0x10100:], uuid)
		return raw
	}
	const uuid = "0123456789abcdef"
	for want, content := range map[string][]byte{
		"30313233343536373839616263646566": image("lock_dlm", uuid),
		"is made for one node":             image("lock_nolock", uuid),
		"fsck.gfs2 is checking":            image("fsck_dlm", uuid),
		"has no UUID":                      image("lock_dlm", ""),
		"not a usable GFS2":                image("lock_dlm", uuid)[:0x10100],
		"XFS":                              append([]byte("XFSB"), make([]byte, 1<<20)...),
		"holds no GFS2":                    make([]byte, 1<<20),
		"is not ready":                     nil,
	} {
		device := filepath.Join(t.TempDir(), "disk")
		if err := os.WriteFile(device, content, 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Lockspace(device)
		if err != nil {
			got = strings.ReplaceAll(err.Error(), device, "")
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if MarkRepair(device, true) != nil {
			continue
		}
		if _, err := Lockspace(device); err == nil || !strings.Contains(err.Error(), "fsck.gfs2 is checking") {
			t.Errorf("with the mark of a repair: %v", err)
		}
		err = MarkRepair(device, false)
		if sb, _ := ReadSuperblock(device); err != nil || !strings.HasPrefix(sb.Protocol, "lock_") {
			t.Errorf("without it: %q, %v", sb.Protocol, err)
		}
	}
}
