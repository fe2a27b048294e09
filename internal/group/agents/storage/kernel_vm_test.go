//go:build vm

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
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
	agenttest.RunAs(t, "root", "busybox", "losetup", device, file)
	return device
}

func putBlock(t *testing.T, device, text string) {
	t.Helper()
	f := agenttest.Must(os.OpenFile(device, os.O_WRONLY|os.O_SYNC, 0))
	_, err := f.WriteString(text)
	check(t, err, f.Close())
}

func wantBlock(t *testing.T, device, text string) {
	t.Helper()
	f, got := agenttest.Must(os.Open(device)), make([]byte, len(text))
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
	r.Fails("LVMVolumeGroup", agent.Online, a, "not found")
	agenttest.RunAs(t, "root", "lvm", "vgcreate", "my", loopDisk(t, 0))
	agenttest.RunAs(t, "root", "lvm", "lvcreate", "-an", "-Zn", "-l1", "-n", "data", "my")
	agenttest.RunAs(t, "root", "lvm", "vgcreate", "my-other", loopDisk(t, 1))
	agenttest.RunAs(t, "root", "lvm", "lvcreate", "-Zn", "-l1", "-n", "data", "my-other")
	r.WantState("LVMVolumeGroup", a, agenttest.Offline)

	check(t, unix.Sethostname([]byte("n2"))) // it takes the group over
	r.Slowly("LVMVolumeGroup", agent.Online, a)
	r.WantState("LVMVolumeGroup", a, agenttest.Online)
	if owner := agenttest.RunAs(t, "root", "lvm", "vgs", "--noheadings", "-o", "systemid",
		"my"); !strings.HasSuffix(owner,
		"n2") {
		t.Fatal(owner)
	}
	busy := agenttest.Must(os.Open("/dev/my/data"))
	r.Fails("LVMVolumeGroup", agent.Offline, a, "in use")
	r.WantState("LVMVolumeGroup", a, agenttest.Online)
	busy.Close()
	r.Slowly("LVMVolumeGroup", agent.Clean, a)
	r.WantState("LVMVolumeGroup", a, agenttest.Offline)
	r.WantState("LVMVolumeGroup", agenttest.With(a, "VolumeGroup", "my-other"), agenttest.Online)
}

func TestVMArray(t *testing.T) {
	r := newRig(t, "cgroups")
	a := map[string]string{"Device": "/dev/md5", "UUID": "01234567:89abcdef:76543210:fedcba98"}
	r.Fails("MDArray", agent.Online, a, "mdadm")
	r.Slowly("MDArray", agent.Clean, a)
	agenttest.RunAs(t, "root", "mdadm", "--create", "/dev/md7", "--run", "--assume-clean", "--level=1",
		"--raid-devices=2",
		"--uuid="+a["UUID"], loopDisk(t, 2), loopDisk(t, 3))
	putBlock(t, "/dev/md7", "mirrored")
	r.WantState("MDArray", a, agenttest.Online) // under another name
	r.Slowly("MDArray", agent.Offline, a)
	r.WantState("MDArray", a, agenttest.Offline)

	r.Slowly("MDArray", agent.Online, a)
	if res := r.WantState("MDArray", a, agenttest.Online); res.Confidence != 0 {
		t.Fatalf("%+v", res)
	}
	busy := agenttest.Must(os.Open("/dev/md5"))
	r.Fails("MDArray", agent.Offline, a, "mdadm")
	busy.Close()
	r.Slowly("MDArray", agent.Clean, a)

	agenttest.RunAs(t, "root", "busybox", "losetup", "-d", "/dev/loop3")
	r.Slowly("MDArray", agent.Online, a)
	if res := r.WantState("MDArray", a, agenttest.Online); res.Confidence != 50 {
		t.Fatalf("it lacks a disk: %+v", res)
	}
	wantBlock(t, "/dev/md5", "mirrored")
	r.Slowly("MDArray", agent.Offline, a)
}

func TestVMISCSI(t *testing.T) {
	const iqn = "iqn.2020-01.test.example:"
	install(t, "/etc/passwd", "root:x:0:0::/:/bin/sh\n")
	install(t, "/etc/iscsi/initiatorname.iscsi", "InitiatorName="+iqn+"client\n")
	install(t, "/etc/iscsi/iscsid.conf", "")
	check(t, os.MkdirAll("/run/lock", 0o755), os.MkdirAll("/var/target/pr", 0o755))
	iscsid := agenttest.CommandAs(t, "root", "iscsid", "--foreground")
	check(t, iscsid.Start())
	r := newRig(t, "cgroups")
	target := map[string]string{"IQN": iqn + "data", "LUNs": "0=" + loopDisk(t, 4), "Initiators": iqn + "client",
		"Portals": "127.0.0.1:3260"}
	session := map[string]string{"IQN": iqn + "data", "Portal": "127.0.0.1"}

	r.WantState("ISCSITarget", target, agenttest.Offline)
	r.Fails("ISCSITarget", agent.Online, agenttest.With(target, "LUNs", "0=/dev/none"), "can't be exported")
	r.WantState("ISCSITarget", target, agenttest.Faulted)
	r.Slowly("ISCSITarget", agent.Online, agenttest.With(target, "Initiators", iqn+"other"))
	agenttest.Until(t, "iscsid listens", func() bool {
		return strings.Contains(kernelValue("/proc/net/unix"),
			"@ISCSIADM")
	})
	r.Fails("ISCSISession", agent.Online, session, "authorization")
	r.Slowly("ISCSITarget", agent.Clean, target)

	r.Slowly("ISCSITarget", agent.Online, target)
	r.WantState("ISCSITarget", target, agenttest.Online)
	r.WantState("ISCSISession", session, agenttest.Offline)
	r.Slowly("ISCSISession", agent.Online, session)
	r.WantState("ISCSISession", session, agenttest.Online)
	agenttest.Until(t, "the disk has its node", func() bool { return !host.Missing("/dev/sda") })
	putBlock(t, "/dev/sda", "before")
	serial := agenttest.Must(os.ReadFile("/sys/block/sda/device/vpd_pg80"))

	// The target moves under the session.
	r.Slowly("ISCSITarget", agent.Offline, target)
	r.WantState("ISCSITarget", target, agenttest.Offline)
	agenttest.Until(t, "the session is impaired",
		func() bool { return r.Monitor("ISCSISession", session).Confidence == 50 })
	r.Slowly("ISCSITarget", agent.Online, target)
	putBlock(t, "/dev/sda", "after")
	r.Slowly("ISCSISession", agent.Offline, session)
	r.WantState("ISCSISession", session, agenttest.Offline)
	r.Slowly("ISCSISession", agent.Online, session)
	if now := agenttest.Must(os.ReadFile(agenttest.Must(filepath.Glob("/sys/block/sd*"))[0] +
		"/device/vpd_pg80")); !bytes.Equal(now,
		serial) {
		t.Fatalf("the serial number was %q and is %q", serial, now)
	}
	r.Slowly("ISCSISession", agent.Clean, session)
	r.Slowly("ISCSITarget", agent.Offline, target)
	wantBlock(t, "/dev/loop4", "after")
}

func TestVMNFS(t *testing.T) {
	install(t, "/etc/passwd", "root:x:0:0::/:/bin/sh\n_rpc:x:100:100::/:/bin/false\n")
	install(t, "/etc/hosts", "127.0.0.1 localhost n1 n2\n")
	install(t, "/var/lib/nfs/etab", "")
	check(t, os.MkdirAll("/srv", 0o755), os.MkdirAll("/mnt", 0o755), unix.Mount("data", "/srv", "tmpfs", 0, ""),
		os.MkdirAll("/run/rpcbind", 0o755), unix.Sethostname([]byte("n1")))
	agenttest.RunAs(t, "root", "rpcbind")
	r := newRig(t, "cgroups")
	nfs := map[string]string{"StateDir": "/srv/state", "GraceTime": "10", "Nproc": "2", "Version3": "true"}
	share := map[string]string{"PathName": "/srv", "Client": "127.0.0.1", "OtherClients": "::1 192.0.2.0/24",
		"Options": "rw,no_root_squash,fsid=0,no_subtree_check"}
	r.WantState("NFS", nfs, agenttest.Offline)
	r.WantState("Share", share, agenttest.Offline)
	r.Fails("Share", agent.Online, agenttest.With(share, "PathName", "/none"), "/none")
	r.Slowly("Share", agent.Clean, agenttest.With(share, "PathName", "/none"))
	r.Slowly("Share", agent.Online, share)
	r.Slowly("NFS", agent.Online, nfs)
	r.WantState("Share", share, agenttest.Online)
	r.WatchState("NFS", nfs, agenttest.Online)

	check(t, unix.Mount("127.0.0.1:/", "/mnt", "nfs4", 0, "vers=4.2,addr=127.0.0.1,clientaddr=127.0.0.1"))
	f := agenttest.Must(os.OpenFile("/mnt/file", os.O_RDWR|os.O_CREATE|os.O_SYNC, 0o644))
	check(t, unix.FcntlFlock(f.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK}))
	locked := func() bool {
		local, lock := agenttest.Must(os.OpenFile("/srv/file", os.O_RDWR, 0)), unix.Flock_t{Type: unix.F_WRLCK}
		defer local.Close()
		check(t, unix.FcntlFlock(local.Fd(), unix.F_OFD_GETLK, &lock))
		return lock.Type != unix.F_UNLCK
	}

	// Guard ends the daemons, and a node of another name takes over: the client gets its lock back.
	r.SignalAll(unix.SIGKILL)
	r.Notice()
	r.WantState("NFS", nfs, agenttest.Faulted)
	r.Slowly("NFS", agent.Clean, nfs)
	if r.WantState("NFS", nfs, agenttest.Offline); locked() {
		t.Fatal("the server has stopped and holds a lock")
	}
	check(t, unix.Sethostname([]byte("n2")))
	r.Slowly("NFS", agent.Online, nfs)
	if _, err := f.WriteString("under the lock"); err != nil || !locked() {
		t.Fatalf("after the takeover: %v, locked: %v", err, locked())
	}

	// Without the list of clients the lock is lost, and the client is told.
	r.Slowly("NFS", agent.Offline, nfs)
	r.Slowly("NFS", agent.Online, agenttest.With(nfs, "StateDir", ""))
	if _, err := f.WriteString("without it"); !errors.Is(err, unix.EIO) {
		t.Fatalf("after a takeover without state: %v", err)
	}
	f.Close()
	check(t, unix.Unmount("/mnt", 0))
	r.Slowly("NFS", agent.Offline, nfs)

	// A client of version 3 is on record, and is told of a restart until it answers.
	r.Slowly("NFS", agent.Online, nfs)
	check(t, unix.Mount("127.0.0.1:/srv", "/mnt", "nfs", 0, "vers=3,nolock,proto=tcp,addr=127.0.0.1"))
	wantBlock(t, "/mnt/file", "under the lock")
	check(t, unix.Unmount("/mnt", 0))
	install(t, "/srv/state/v3/sm/localhost",
		"0100007f 000186b5 00000004 00000010 "+strings.Repeat("0", 32)+" localhost n1\n")
	restart := agent.Call{Resource: "locks", Type: "NFSRestart", Entry: agent.Online,
		Attributes: map[string]string{"StateDir": "/srv/state", "Address": "127.0.0.1"}}
	if res := r.Call(restart); res.Err != "" {
		t.Fatalf("%+v", res)
	}
	agenttest.Until(t, "the client has been told",
		func() bool { return len(agenttest.Must(filepath.Glob("/srv/state/v3/sm*/*"))) == 0 })

	agenttest.RunAs(t, "root", "exportfs", "-u", "127.0.0.1:/srv")
	r.WantState("Share", share, agenttest.Faulted)
	r.Slowly("Share", agent.Clean, share)
	r.WantState("Share", share, agenttest.Offline)
	r.Slowly("NFS", agent.Offline, nfs)
	if restart.Entry = agent.Offline; r.Call(restart).Err != "" {
		t.Fatal("NFSRestart does not stop")
	}
	check(t, unix.Unmount("/srv", 0)) // nothing keeps it busy
}
