//go:build linux

package dlm

import (
	"bytes"
	"encoding/hex"
	"net/netip"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/plock"
)

// make test-vm-gfs2 runs the driver against kernels. These tests have the bytes of a little-endian one.

func TestPlockInfo(t *testing.T) {
	raw, _ := hex.DecodeString("010000000200000000000000" + "01010100" + "2a000000" + "00000000" + "00000000" +
		"07000000" + "0900000000000000" + "0500000000000000" + "ffffffffffffff7f" + "0011223344556677")
	want := plock.Op{
		Kind: plock.Lock, Exclusive: true, Wait: true, Pid: 42, Space: 7, Inode: 9, First: 5, Last: 1<<63 - 1,
		Owner: 0x7766554433221100,
	}
	if got, err := decodeOp(raw); got != want || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	if got := encodeOp(want); !bytes.Equal(got, raw) {
		t.Errorf("got %x", got)
	}
	raw[0] = 2
	if _, err := decodeOp(raw); err == nil {
		t.Error("another major version is accepted")
	}
}

func TestSocketAddress(t *testing.T) {
	for address, want := range map[string]string{
		"10.9.0.1": "020000000a090001",
		"fd00::1":  "0a00000000000000fd000000000000000000000000000001",
	} {
		got := hex.EncodeToString(socketAddress(netip.MustParseAddr(address)))
		if got != want+strings.Repeat("0", 256-len(want)) {
			t.Errorf("%s: %s", address, got)
		}
	}
}

func TestOnlyEventsOfLockspacesPass(t *testing.T) {
	for packet, want := range map[string]Event{
		"online@/kernel/dlm/home\x00ACTION=online\x00":   {Joining, "home"},
		"remove@/kernel/dlm/home\x00":                    {Gone, "home"},
		"add@/kernel/dlm/home\x00":                       {},
		"online@/fs/gfs2/c:home\x00X=@/kernel/dlm/a\x00": {},
	} {
		if got, ok := parseEvent([]byte(packet)); ok != (want != Event{}) || ok && got != want {
			t.Errorf("%q: %v, %v", packet, got, ok)
		}
	}
}
