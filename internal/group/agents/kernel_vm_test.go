//go:build vm

package agents

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// Agents whose kernel features a build machine may lack. internal/dev/vmtest runs these in a machine of their own.

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func install(t *testing.T, file, content string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644))
}

// loopDisk is a block device in memory.
func loopDisk(t *testing.T, n int) string {
	file, device := fmt.Sprintf("/tmp/disk%d", n), fmt.Sprintf("/dev/loop%d", n)
	check(t, os.WriteFile(file, nil, 0o600), os.Truncate(file, 16<<20))
	runAs(t, "root", "busybox", "losetup", device, file)
	return device
}

func putBlock(t *testing.T, device, text string) {
	t.Helper()
	f := must(os.OpenFile(device, os.O_WRONLY|os.O_SYNC, 0))
	_, err := f.WriteString(text)
	check(t, err, f.Close())
}

func wantBlock(t *testing.T, device, text string) {
	t.Helper()
	f, got := must(os.Open(device)), make([]byte, len(text))
	defer f.Close()
	if _, err := f.Read(got); err != nil || string(got) != text {
		t.Fatalf("%s has %q: %v", device, got, err)
	}
}

func TestVMVolumeGroup(t *testing.T) {
	r, a := newRig(t, "cgroups"), map[string]string{"VolumeGroup": "my"}
	install(t, "/etc/lvm/lvm.conf",
		"global { system_id_source = \"uname\" }\nactivation { udev_sync = 0 udev_rules = 0 }\n")
	check(t, unix.Sethostname([]byte("n1")))
	r.fails("LVMVolumeGroup", agent.Online, a, "not found")
	runAs(t, "root", "lvm", "vgcreate", "my", loopDisk(t, 0))
	runAs(t, "root", "lvm", "lvcreate", "-an", "-Zn", "-l1", "-n", "data", "my")
	runAs(t, "root", "lvm", "vgcreate", "my-other", loopDisk(t, 1))
	runAs(t, "root", "lvm", "lvcreate", "-Zn", "-l1", "-n", "data", "my-other")
	r.wantState("LVMVolumeGroup", a, isOffline)

	check(t, unix.Sethostname([]byte("n2"))) // it takes the group over
	r.slowly("LVMVolumeGroup", agent.Online, a)
	r.wantState("LVMVolumeGroup", a, isOnline)
	if owner := runAs(t, "root", "lvm", "vgs", "--noheadings", "-o", "systemid", "my"); !strings.HasSuffix(owner,
		"n2") {
		t.Fatal(owner)
	}
	busy := must(os.Open("/dev/my/data"))
	r.fails("LVMVolumeGroup", agent.Offline, a, "in use")
	r.wantState("LVMVolumeGroup", a, isOnline)
	busy.Close()
	r.slowly("LVMVolumeGroup", agent.Clean, a)
	r.wantState("LVMVolumeGroup", a, isOffline)
	r.wantState("LVMVolumeGroup", with(a, "VolumeGroup", "my-other"), isOnline)
}

func TestVMArray(t *testing.T) {
	r := newRig(t, "cgroups")
	a := map[string]string{"Device": "/dev/md5", "UUID": "01234567:89abcdef:76543210:fedcba98"}
	r.fails("MDArray", agent.Online, a, "mdadm")
	r.slowly("MDArray", agent.Clean, a)
	runAs(t, "root", "mdadm", "--create", "/dev/md7", "--run", "--assume-clean", "--level=1", "--raid-devices=2",
		"--uuid="+a["UUID"], loopDisk(t, 2), loopDisk(t, 3))
	putBlock(t, "/dev/md7", "mirrored")
	r.wantState("MDArray", a, isOnline) // under another name
	r.slowly("MDArray", agent.Offline, a)
	r.wantState("MDArray", a, isOffline)

	r.slowly("MDArray", agent.Online, a)
	if res := r.wantState("MDArray", a, isOnline); res.Confidence != 0 {
		t.Fatalf("%+v", res)
	}
	busy := must(os.Open("/dev/md5"))
	r.fails("MDArray", agent.Offline, a, "mdadm")
	busy.Close()
	r.slowly("MDArray", agent.Clean, a)

	runAs(t, "root", "busybox", "losetup", "-d", "/dev/loop3")
	r.slowly("MDArray", agent.Online, a)
	if res := r.wantState("MDArray", a, isOnline); res.Confidence != 50 {
		t.Fatalf("it lacks a disk: %+v", res)
	}
	wantBlock(t, "/dev/md5", "mirrored")
	r.slowly("MDArray", agent.Offline, a)
}

func TestVMISCSI(t *testing.T) {
	const iqn = "iqn.2020-01.test.example:"
	install(t, "/etc/passwd", "root:x:0:0::/:/bin/sh\n")
	install(t, "/etc/iscsi/initiatorname.iscsi", "InitiatorName="+iqn+"client\n")
	install(t, "/etc/iscsi/iscsid.conf", "")
	check(t, os.MkdirAll("/run/lock", 0o755), os.MkdirAll("/var/target/pr", 0o755))
	iscsid := commandAs(t, "root", "iscsid", "--foreground")
	check(t, iscsid.Start())
	r := newRig(t, "cgroups")
	target := map[string]string{"IQN": iqn + "data", "LUNs": "0=" + loopDisk(t, 4), "Initiators": iqn + "client",
		"Portals": "127.0.0.1:3260"}
	session := map[string]string{"IQN": iqn + "data", "Portal": "127.0.0.1"}

	r.wantState("ISCSITarget", target, isOffline)
	r.fails("ISCSITarget", agent.Online, with(target, "LUNs", "0=/dev/none"), "can't be exported")
	r.wantState("ISCSITarget", target, isFaulted)
	r.slowly("ISCSITarget", agent.Online, with(target, "Initiators", iqn+"other"))
	until(t, "iscsid listens", func() bool { return strings.Contains(kernelValue("/proc/net/unix"), "@ISCSIADM") })
	r.fails("ISCSISession", agent.Online, session, "authorization")
	r.slowly("ISCSITarget", agent.Clean, target)

	r.slowly("ISCSITarget", agent.Online, target)
	r.wantState("ISCSITarget", target, isOnline)
	r.wantState("ISCSISession", session, isOffline)
	r.slowly("ISCSISession", agent.Online, session)
	r.wantState("ISCSISession", session, isOnline)
	until(t, "the disk has its node", func() bool { return !missing("/dev/sda") })
	putBlock(t, "/dev/sda", "before")
	serial := must(os.ReadFile("/sys/block/sda/device/vpd_pg80"))

	// The target moves under the session.
	r.slowly("ISCSITarget", agent.Offline, target)
	r.wantState("ISCSITarget", target, isOffline)
	until(t, "the session is impaired", func() bool { return r.monitor("ISCSISession", session).Confidence == 50 })
	r.slowly("ISCSITarget", agent.Online, target)
	putBlock(t, "/dev/sda", "after")
	r.slowly("ISCSISession", agent.Offline, session)
	r.wantState("ISCSISession", session, isOffline)
	r.slowly("ISCSISession", agent.Online, session)
	if now := must(os.ReadFile(must(filepath.Glob("/sys/block/sd*"))[0] + "/device/vpd_pg80")); !bytes.Equal(now,
		serial) {
		t.Fatalf("the serial number was %q and is %q", serial, now)
	}
	r.slowly("ISCSISession", agent.Clean, session)
	r.slowly("ISCSITarget", agent.Offline, target)
	wantBlock(t, "/dev/loop4", "after")
}

func TestVMNFS(t *testing.T) {
	install(t, "/etc/passwd", "root:x:0:0::/:/bin/sh\n_rpc:x:100:100::/:/bin/false\n")
	install(t, "/etc/hosts", "127.0.0.1 localhost n1 n2\n")
	install(t, "/var/lib/nfs/etab", "")
	check(t, os.MkdirAll("/srv", 0o755), os.MkdirAll("/mnt", 0o755), unix.Mount("data", "/srv", "tmpfs", 0, ""),
		os.MkdirAll("/run/rpcbind", 0o755), unix.Sethostname([]byte("n1")))
	runAs(t, "root", "rpcbind")
	r := newRig(t, "cgroups")
	nfs := map[string]string{"StateDir": "/srv/state", "GraceTime": "10", "Nproc": "2", "Version3": "true"}
	share := map[string]string{"PathName": "/srv", "Client": "127.0.0.1", "OtherClients": "::1 192.0.2.0/24",
		"Options": "rw,no_root_squash,fsid=0,no_subtree_check"}
	r.wantState("NFS", nfs, isOffline)
	r.wantState("Share", share, isOffline)
	r.fails("Share", agent.Online, with(share, "PathName", "/none"), "/none")
	r.slowly("Share", agent.Clean, with(share, "PathName", "/none"))
	r.slowly("Share", agent.Online, share)
	r.slowly("NFS", agent.Online, nfs)
	r.wantState("Share", share, isOnline)
	r.watchState("NFS", nfs, isOnline)

	check(t, unix.Mount("127.0.0.1:/", "/mnt", "nfs4", 0, "vers=4.2,addr=127.0.0.1,clientaddr=127.0.0.1"))
	f := must(os.OpenFile("/mnt/file", os.O_RDWR|os.O_CREATE|os.O_SYNC, 0o644))
	check(t, unix.FcntlFlock(f.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK}))
	locked := func() bool {
		local, lock := must(os.OpenFile("/srv/file", os.O_RDWR, 0)), unix.Flock_t{Type: unix.F_WRLCK}
		defer local.Close()
		check(t, unix.FcntlFlock(local.Fd(), unix.F_OFD_GETLK, &lock))
		return lock.Type != unix.F_UNLCK
	}

	// Guard ends the daemons, and a node of another name takes over: the client gets its lock back.
	r.signalAll(unix.SIGKILL)
	r.notice()
	r.wantState("NFS", nfs, isFaulted)
	r.slowly("NFS", agent.Clean, nfs)
	if r.wantState("NFS", nfs, isOffline); locked() {
		t.Fatal("the server has stopped and holds a lock")
	}
	check(t, unix.Sethostname([]byte("n2")))
	r.slowly("NFS", agent.Online, nfs)
	if _, err := f.WriteString("under the lock"); err != nil || !locked() {
		t.Fatalf("after the takeover: %v, locked: %v", err, locked())
	}

	// Without the list of clients the lock is lost, and the client is told.
	r.slowly("NFS", agent.Offline, nfs)
	r.slowly("NFS", agent.Online, with(nfs, "StateDir", ""))
	if _, err := f.WriteString("without it"); !errors.Is(err, unix.EIO) {
		t.Fatalf("after a takeover without state: %v", err)
	}
	f.Close()
	check(t, unix.Unmount("/mnt", 0))
	r.slowly("NFS", agent.Offline, nfs)

	// A client of version 3 is on record, and is told of a restart until it answers.
	r.slowly("NFS", agent.Online, nfs)
	check(t, unix.Mount("127.0.0.1:/srv", "/mnt", "nfs", 0, "vers=3,nolock,proto=tcp,addr=127.0.0.1"))
	wantBlock(t, "/mnt/file", "under the lock")
	check(t, unix.Unmount("/mnt", 0))
	install(t, "/srv/state/v3/sm/localhost",
		"0100007f 000186b5 00000004 00000010 "+strings.Repeat("0", 32)+" localhost n1\n")
	restart := agent.Call{Resource: "locks", Type: "NFSRestart", Entry: agent.Online,
		Attributes: map[string]string{"StateDir": "/srv/state", "Address": "127.0.0.1"}}
	if res := r.call(restart); res.Err != "" {
		t.Fatalf("%+v", res)
	}
	until(t, "the client has been told", func() bool { return len(must(filepath.Glob("/srv/state/v3/sm*/*"))) == 0 })

	runAs(t, "root", "exportfs", "-u", "127.0.0.1:/srv")
	r.wantState("Share", share, isFaulted)
	r.slowly("Share", agent.Clean, share)
	r.wantState("Share", share, isOffline)
	r.slowly("NFS", agent.Offline, nfs)
	if restart.Entry = agent.Offline; r.call(restart).Err != "" {
		t.Fatal("NFSRestart does not stop")
	}
	check(t, unix.Unmount("/srv", 0)) // nothing keeps it busy
}
