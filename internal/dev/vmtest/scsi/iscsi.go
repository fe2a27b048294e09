//go:build linux && vm

package scsi

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// An iSCSI initiator without a daemon: it logs in (RFC 7143) and hands the connection to the
// kernel's, over its netlink protocol (scsi/iscsi_if.h). Each login is an initiator
// port of its own, as if it were another machine.

const configfs = "/sys/kernel/config/target"

func put(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0); err != nil {
		t.Fatal(err)
	}
}

func mkdir(t *testing.T, path string) {
	t.Helper()
	if err := os.MkdirAll(path, 0o755); err != nil {
		t.Fatal(err)
	}
}

// Backstore of the target, of some kind: rd_mcp is in memory, iblock another block device. It returns what Export takes.
func Backstore(t *testing.T, kind string, nr int, control string) string {
	t.Helper()
	mkdir(t, "/var/target/pr") // where the target keeps what has to survive a power cut
	dir := fmt.Sprintf("%s/core/%s_%d/disk", configfs, kind, nr)
	mkdir(t, dir)
	put(t, dir+"/control", control+"\n")
	put(t, dir+"/enable", "1\n")
	put(t, dir+"/wwn/vpd_unit_serial", fmt.Sprintf("holdfast-%s-%d\n", kind, nr))
	return dir
}

var portal = netip.MustParseAddrPort("127.0.0.1:3260")

const iqn = "iqn.2020-01.org.example:"

// Export makes a target with one disk, which everybody may use, and returns its name.
func Export(t *testing.T, disk, name string) string {
	t.Helper()
	portalGroup(t, configfs+"/iscsi/"+iqn+name+"/tpgt_1", disk, portal)
	return iqn + name
}

func portalGroup(t *testing.T, tpg, disk string, portal netip.AddrPort) {
	t.Helper()
	mkdir(t, tpg)
	mkdir(t, tpg+"/lun/lun_0")
	if err := os.Symlink(disk, tpg+"/lun/lun_0/port"); err != nil {
		t.Fatal(err)
	}
	for attribute, value := range map[string]string{"authentication": "0", "generate_node_acls": "1", "cache_dynamic_acls": "1", "demo_mode_write_protect": "0"} {
		put(t, tpg+"/attrib/"+attribute, value)
	}
	mkdir(t, tpg+"/np/"+portal.String())
	put(t, tpg+"/enable", "1")
}

// Login as initiator nr, and return the block device that the kernel makes of it.
func Login(t *testing.T, target string, nr byte) string {
	t.Helper()
	return LoginAt(t, portal, target, nr)
}

// LoginAt is Login at another portal than the first.
func LoginAt(t *testing.T, portal netip.AddrPort, target string, nr byte) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd) // the kernel has its own hold on it then
	if err := unix.Connect(fd, &unix.SockaddrInet4{Port: int(portal.Port()), Addr: portal.Addr().As4()}); err != nil {
		t.Fatal(err)
	}
	statSN := negotiate(t, fd, target, nr)

	k := openISCSI(t)
	defer k.close()
	created := k.call(11, nil, 1, uint32(128)|uint32(32)<<16) // a session: first CmdSN, commands, queue depth
	session, host := created[0], created[1]
	k.call(13, nil, session, 0) // its connection 0
	k.call(15, nil, session, 0, uint32(fd), 0, 1)
	for _, p := range []struct {
		number uint32
		value  string
	}{
		{0, "65536"}, {1, "8192"}, // what may be received, and sent, in one piece
		{2, "0"}, {3, "0"}, // no digests
		{4, "1"}, {5, "1"}, {6, "0"}, // wait for the target's word before data is sent
		{7, "65536"}, {8, "262144"}, {9, "1"}, {10, "1"}, {11, "0"},
		{14, strconv.FormatUint(uint64(statSN), 10)}, {15, target}, {16, "1"}, {19, "120"},
	} {
		k.call(16, append([]byte(p.value), 0), session, 0, p.number, uint32(len(p.value)+1))
	}
	k.call(17, nil, session, 0) // from here on it is the kernel's

	put(t, fmt.Sprintf("/sys/class/scsi_host/host%d/scan", host), "- - -")
	return diskAt(t, fmt.Sprintf("/sys/class/scsi_host/host%d/device/session*/target*/*/block/*", host))
}

// diskAt waits for the one disk that a pattern finds: the kernel looks at it in its own time.
func diskAt(t *testing.T, pattern string) string {
	t.Helper()
	for range 500 {
		if found, _ := filepath.Glob(pattern); len(found) == 1 {
			path := "/dev/" + filepath.Base(found[0])
			if fd, err := unix.Open(path, unix.O_RDONLY, 0); err == nil {
				unix.Close(fd)
				return path
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Fatalf("no disk at %s", pattern)
	return ""
}

// negotiate sends login requests until the target lets the session begin, and returns the next
// status number.
func negotiate(t *testing.T, fd int, target string, nr byte) uint32 {
	t.Helper()
	keys := strings.Join([]string{
		fmt.Sprintf("InitiatorName=%sinitiator%d", iqn, nr), "SessionType=Normal", "TargetName=" + target,
		"HeaderDigest=None", "DataDigest=None", "InitialR2T=Yes", "ImmediateData=No", "MaxOutstandingR2T=1", "MaxConnections=1",
		"MaxRecvDataSegmentLength=65536", "FirstBurstLength=65536", "MaxBurstLength=262144", "ErrorRecoveryLevel=0",
		"DefaultTime2Wait=2", "DefaultTime2Retain=0", "DataPDUInOrder=Yes", "DataSequenceInOrder=Yes", "",
	}, "\x00")
	var statSN uint32
	for range 5 {
		pdu := make([]byte, 48, 1024)
		pdu[0], pdu[1] = 0x43, 0x87 // login, at once; from the negotiation of parameters to the session
		pdu[6], pdu[7] = byte(len(keys)>>8), byte(len(keys))
		pdu[8], pdu[13] = 0x80, nr // the session's id
		binary.BigEndian.PutUint32(pdu[24:], 1)
		binary.BigEndian.PutUint32(pdu[28:], statSN)
		pdu = append(pdu, keys...)
		for len(pdu)%4 != 0 {
			pdu = append(pdu, 0)
		}
		if _, err := unix.Write(fd, pdu); err != nil {
			t.Fatal(err)
		}
		head := receive(t, fd, 48)
		length := int(head[5])<<16 | int(head[6])<<8 | int(head[7])
		said := receive(t, fd, (length+3)&^3)
		if head[0] != 0x23 || head[36] != 0 {
			t.Fatalf("login as %d: answer %#x, status %#x %#x: %q", nr, head[0], head[36], head[37], said)
		}
		statSN = binary.BigEndian.Uint32(head[24:]) + 1
		if head[1]&0x83 == 0x83 {
			return statSN
		}
		keys = ""
	}
	t.Fatalf("login as %d does not end", nr)
	return 0
}

func receive(t *testing.T, fd, n int) []byte {
	t.Helper()
	buf := make([]byte, n)
	for got := 0; got < n; {
		m, err := unix.Read(fd, buf[got:])
		if err != nil || m == 0 {
			t.Fatalf("the target has hung up: %v", err)
		}
		got += m
	}
	return buf
}

// kernelISCSI is a netlink socket to the kernel's initiator.
type kernelISCSI struct {
	t      *testing.T
	fd     int
	handle uint64 // of the transport over TCP
}

func openISCSI(t *testing.T) *kernelISCSI {
	t.Helper()
	raw, err := os.ReadFile("/sys/class/iscsi_transport/tcp/handle")
	if err != nil {
		t.Fatal(err)
	}
	handle, err := strconv.ParseUint(strings.TrimSpace(string(raw)), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_ISCSI)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		t.Fatal(err)
	}
	return &kernelISCSI{t, fd, handle}
}

func (k *kernelISCSI) close() { unix.Close(k.fd) }

// call sends an event with up to six words of arguments and returns the two of the answer.
func (k *kernelISCSI) call(event uint16, data []byte, args ...uint32) [2]uint32 {
	k.t.Helper()
	const header, size = unix.NLMSG_HDRLEN, 56 // of struct iscsi_uevent: 16, arguments 24, answer 16
	msg := make([]byte, header+size, header+size+len(data))
	msg = append(msg, data...)
	le := binary.LittleEndian
	le.PutUint32(msg, uint32(len(msg)))
	le.PutUint16(msg[4:], event)
	le.PutUint16(msg[6:], unix.NLM_F_REQUEST)
	le.PutUint32(msg[header:], uint32(event))
	le.PutUint64(msg[header+8:], k.handle)
	for i, a := range args {
		le.PutUint32(msg[header+16+4*i:], a)
	}
	if err := unix.Sendto(k.fd, msg, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		k.t.Fatal(err)
	}
	buf := make([]byte, 4096)
	for {
		n, _, err := unix.Recvfrom(k.fd, buf, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || n < header+size {
			k.t.Fatalf("event %d: an answer of %d bytes: %v", event, n, err)
		}
		if le.Uint16(buf[4:]) != event {
			continue // something that the kernel tells everybody
		}
		answer := buf[header+40:]
		first, second := le.Uint32(answer), le.Uint32(answer[4:])
		if failed := int32(le.Uint32(buf[header+4:])); failed != 0 || event >= 15 && first != 0 {
			k.t.Fatalf("event %d (%v): %d, %d", event, args, failed, int32(first))
		}
		return [2]uint32{first, second}
	}
}
