package storage

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// using starts a program that uses a file system, and returns once it does.
func using(t *testing.T, lines ...string) *exec.Cmd {
	t.Helper()
	ready := filepath.Join(t.TempDir(), "ready")
	cmd := exec.CommandContext(t.Context(), agenttest.Script(t,
		append(lines, "touch "+ready, "while :; do sleep 1000 & wait; done")...))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Kill(-cmd.Process.Pid, unix.SIGKILL) })
	go func() { _ = cmd.Wait() }()
	agenttest.Until(t, "it uses the file system", func() bool { _, err := os.Stat(ready); return err == nil })
	return cmd
}

// A file system in memory: idempotent, watched both ways, and nothing is mounted over something else.
func TestMount(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	point := filepath.Join(t.TempDir(), "a b", "c")
	a := map[string]string{"MountPoint": point, "BlockDevice": "scratch", "FSType": "tmpfs",
		"MountOpt": "nosuid,size=1m,x-what=ever"}
	online := agent.Call{Type: "Mount", Entry: agent.Online, Attributes: a}
	watch := agent.Call{Type: "Mount", Entry: agent.Monitor, Attributes: a, Watch: true}
	if res := r.Call(watch); res.State != agenttest.Offline || !res.Watched {
		t.Fatalf("%+v", res)
	}
	r.WantErr(online, "does not exist")
	a["CreateMountPoint"] = "true"
	for range 2 {
		r.Do("Mount", agent.Online, a)
	}
	all := at(agenttest.Must(mounts.Read(mounts.Own)), point)
	if len(all) != 1 || !strings.Contains(all[0].Options, "nosuid") || !strings.Contains(all[0].Super, "size=1024k") ||
		all[0].Source != "scratch" {
		t.Fatalf("%+v", all)
	}
	if n := r.Notice(); n.What != "something was mounted at "+point {
		t.Errorf("%+v", n)
	}
	r.Reopen()
	if res := r.Call(watch); res.State != agenttest.Online || !res.Watched {
		t.Fatalf("%+v", res)
	}
	// A mount elsewhere is none of its business; an unmount by somebody else is.
	other := t.TempDir()
	if err := unix.Mount("x", other, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(other, 0)
	if err := unix.Unmount(point, 0); err != nil {
		t.Fatal(err)
	}
	if n := r.Notice(); n.What != point+" was unmounted" {
		t.Errorf("%+v", n)
	}
	r.WantState("Mount", a, agenttest.Offline)
	// Something else at the mount point: neither online nor touched.
	if err := unix.Mount("y", point, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	if res := r.WantState("Mount", a, agenttest.Offline); res.Message != fmt.Sprintf("y is mounted at %s, not scratch",
		point) {
		t.Errorf("%+v", res)
	}
	r.WantErr(online, "y is mounted at "+point+" already")
	r.Do("Mount", agent.Offline, a)
	if len(at(agenttest.Must(mounts.Read(mounts.Own)), point)) != 1 {
		t.Error("somebody else's mount has gone")
	}
	if err := unix.Unmount(point, 0); err != nil {
		t.Fatal(err)
	}
	// Something mounted over it: nobody may believe that it is offline.
	r.Do("Mount", agent.Online, a)
	if err := unix.Mount("y", point, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	for _, e := range []agent.EntryPoint{agent.Monitor, agent.Offline, agent.Online, agent.Clean} {
		r.WantErr(agent.Call{Type: "Mount", Entry: e, Attributes: a}, "y is mounted over it")
	}
	if err := unix.Unmount(point, 0); err != nil {
		t.Fatal(err)
	}
	if res := r.Call(agent.Call{Type: "Mount", Entry: agent.Monitor, Attributes: a,
		Deep: true}); res.State != agenttest.Online {
		t.Errorf("%+v", res)
	}
	for range 2 {
		r.Do("Mount", agent.Offline, a)
		r.WantState("Mount", a, agenttest.Offline)
	}
	r.Do("Mount", agent.Close, a)
	if n := len(mountWatches.Of(r.Host).points) + len(mountWatches.Of(r.Host).seen); n != 0 {
		t.Errorf("%d points are still watched", n)
	}
}

// A block device: not twice, repaired if it has to be, and a fault when it goes read-only.
func TestMountDevice(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	dev := agenttest.Disk(t)
	r := newRig(t, "sessions")
	point, elsewhere := t.TempDir(), t.TempDir()
	a := map[string]string{"MountPoint": point, "BlockDevice": dev, "FSType": "ext4"}
	online := agent.Call{Type: "Mount", Entry: agent.Online, Attributes: a}
	if err := unix.Mount(dev, elsewhere, "ext4", 0, ""); err != nil {
		t.Fatal(err)
	}
	r.WantErr(online, dev+" is mounted at "+elsewhere+" already")
	if res := r.WantState("Mount", a, agenttest.Offline); res.Message != fmt.Sprintf("%s is mounted at %s, not at %s",
		dev, elsewhere, point) {
		t.Errorf("%+v", res)
	}
	if err := unix.Unmount(elsewhere, 0); err != nil {
		t.Fatal(err)
	}
	r.Do("Mount", agent.Online, a)
	r.WantState("Mount", a, agenttest.Online)
	// It goes read-only, as after an error of the disk.
	if err := unix.Mount("", point, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	if res := r.WantState("Mount", a, agenttest.Faulted); res.Message != point+" has become read-only" {
		t.Errorf("%+v", res)
	}
	r.WantErr(online, "is read-only: unmount it")
	r.Do("Mount", agent.Clean, a)
	r.WantState("Mount", a, agenttest.Offline)
	// Mounted so by hand it is there, and nobody calls it offline.
	if err := unix.Mount(dev, point, "ext4", unix.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	if res := r.WantState("Mount", a, agenttest.Online); res.Confidence != 50 {
		t.Errorf("%+v", res)
	}
	r.Do("Mount", agent.Offline, a)

	// Its superblock is lost: fsck finds another one.
	spoil := func() {
		t.Helper()
		f := agenttest.Must(os.OpenFile(dev, os.O_WRONLY|unix.O_SYNC, 0))
		defer f.Close()
		if _, err := f.WriteAt(make([]byte, 1024), 1024); err != nil {
			t.Fatal(err)
		}
	}
	spoil()
	a["Fsck"] = "never"
	r.WantErr(online, "there is no ext4 on it")
	a["Fsck"], a["FsckOpt"] = "on_failure", "-n"
	r.WantErr(online, "/sbin/fsck.ext4 exited with status")
	a["FsckOpt"] = "-y"
	r.Do("Mount", agent.Online, a)
	r.WantState("Mount", a, agenttest.Online)
	r.Do("Mount", agent.Offline, a)

	// It has had errors, as after the loss of all its disks, and mounts all the same.
	for _, field := range []string{"state 3", "error_count 2"} {
		if out, err := exec.Command("debugfs", "-w", "-R", "ssv "+field, dev).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	for _, fsck := range []string{"on_failure", "always"} {
		a["Fsck"] = fsck
		r.Do("Mount", agent.Online, a)
		res := r.WantState("Mount", a, agenttest.Online)
		if strings.Contains(res.Message, "has had errors") == (fsck == "always") {
			t.Errorf("with Fsck %s: %+v", fsck, res)
		}
		r.Do("Mount", agent.Offline, a)
	}

	a["FSType"] = "nosuchfs"
	a["Fsck"] = "never"
	r.WantErr(online, "the kernel knows no file system nosuchfs")
	a["BlockDevice"] = "/dev/nosuchdisk"
	r.WantErr(online, "/dev/nosuchdisk can't be mounted")
	a["BlockDevice"] = "/dev/null"
	r.WantErr(online, "/dev/null is not a block device")
	a["BlockDevice"] = "UUID=1-2"
	r.WantErr(online, "UUID=1-2 can't be mounted")
}

// Whoever keeps it from being unmounted: named, asked, killed, as far as that is wanted; it is never just detached.
// The mount table reports nothing when a file system gives up by itself.
func TestMountNoticesAnError(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	dev, r := agenttest.Disk(t), newRig(t, "sessions")
	a := map[string]string{"MountPoint": t.TempDir(), "BlockDevice": dev, "FSType": "ext4",
		"MountOpt": "errors=remount-ro"}
	r.Do("Mount", agent.Online, a)
	defer r.Do("Mount", agent.Clean, a)
	r.Monitor("Mount", a)
	trigger := filepath.Join("/sys/fs/ext4", filepath.Base(dev), "trigger_fs_error")
	if err := os.WriteFile(trigger, []byte("a test"), 0); err != nil {
		t.Fatal(err)
	}
	r.Notice()
	r.WantState("Mount", a, agenttest.Faulted)
}

func TestBusyMount(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	dev := agenttest.Disk(t)
	r := newRig(t, "sessions")
	point := t.TempDir()
	a := map[string]string{"MountPoint": point, "BlockDevice": dev, "FSType": "ext4", "KillUsers": "false",
		"TermWait": "30s"}
	offline := agent.Call{Type: "Mount", Entry: agent.Offline, Attributes: a}
	r.Do("Mount", agent.Online, a)

	polite := using(t, "cd "+point)
	r.WantErr(offline, fmt.Sprintf(": %d (program: works in it)", polite.Process.Pid))
	r.WantState("Mount", a, agenttest.Online)
	// SIGTERM is enough for these.
	a["KillUsers"] = "true"
	began := time.Now()
	r.Do("Mount", agent.Offline, a)
	if d := time.Since(began); d > 25*time.Second {
		t.Errorf("it took %s although nobody resisted", d)
	}
	r.WantState("Mount", a, agenttest.Offline)

	// These ignore it: one has a file open, one a root in it, one is a program on it.
	for _, how := range []string{"exec 5>" + point + "/file",
		"cp /bin/sleep " + point + "/sleep; " + point + "/sleep 1000 &"} {
		r.Do("Mount", agent.Online, a)
		using(t, "trap '' TERM", how)
		a["TermWait"] = "100ms"
		r.Do("Mount", agent.Offline, a)
		r.WantState("Mount", a, agenttest.Offline)
	}
	// Forced down it is at once, even if an ordinary offline would not.
	r.Do("Mount", agent.Online, a)
	using(t, "trap '' TERM", "cd "+point)
	a["KillUsers"], a["TermWait"] = "false", "1h"
	r.Do("Mount", agent.Clean, a)
	r.WantState("Mount", a, agenttest.Offline)

	// The cluster itself is not ended.
	a["KillUsers"] = "true"
	r.Do("Mount", agent.Online, a)
	own := agenttest.Must(os.Open(point))
	r.WantErr(offline, fmt.Sprintf("may not be freed: used by %d", os.Getpid()))
	if err := own.Close(); err != nil {
		t.Fatal(err)
	}
	// No process: a loop device on a file of it.
	image := filepath.Join(point, "image")
	if err := os.WriteFile(image, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	loop := agenttest.Runs(t, "/sbin/losetup", "--find", "--show", image)
	a["UmountRetries"] = "2"
	r.WantErr(offline, "no process uses it")
	agenttest.Runs(t, "/sbin/losetup", "--detach", loop)
	r.Do("Mount", agent.Offline, a)
	r.WantState("Mount", a, agenttest.Offline)
}

// A group that runs on several nodes would destroy an ordinary file system, unless each node has a device of its own.
// What is mounted already stays, and is taken offline as ever.
func TestMountApart(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	a := map[string]string{"MountPoint": t.TempDir(), "BlockDevice": agenttest.Disk(t), "FSType": "ext4"}
	several := func(e agent.EntryPoint) agent.Call {
		return agent.Call{Type: "Mount", Entry: e, Attributes: a, Instances: 2, Instance: 1}
	}
	r.WantErr(several(agent.Online), "is not made to be mounted by several nodes at once")
	r.WantState("Mount", a, agenttest.Offline)
	a["MountOpt"] = "ro"
	r.WantErr(several(agent.Online), "OwnDevice: true") // its log would be written back
	a["MountOpt"] = "ro,noload"
	for _, own := range []string{"false", "true"} {
		a["OwnDevice"] = own
		if res := r.Call(several(agent.Online)); res.Err != "" {
			t.Fatal(res.Err)
		}
		a["OwnDevice"] = "false"
		if res := r.Call(several(agent.Monitor)); res.State != agenttest.Online {
			t.Fatalf("%+v", res)
		}
		if res := r.Call(several(agent.Offline)); res.Err != "" {
			t.Fatal(res.Err)
		}
		a["MountOpt"] = ""
	}
	r.Do("Mount", agent.Online, a) // a failover group
	r.Do("Mount", agent.Offline, a)
}

// A program that has merely inherited the mount in a private namespace must not hold up a switch or a reboot.
func TestOfflineUnmountsInheritedCopies(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	point, other := t.TempDir(), t.TempDir()
	a := map[string]string{"MountPoint": point, "BlockDevice": agenttest.Disk(t), "FSType": "ext4"}
	offline := agent.Call{Type: "Mount", Entry: agent.Offline, Attributes: a}
	r.Do("Mount", agent.Online, a)
	inNamespace(t, "true")
	inNamespace(t, "mkdir -p "+other+point+" && mount --bind "+point+" "+other+point)
	a["KillUsers"] = "false"
	r.WantErr(offline, "in the mount namespace of process")
	a["KillUsers"] = "true"
	r.Do("Mount", agent.Offline, a)
	r.Do("Mount", agent.Online, a) // it refuses a device that is in use

	inNamespace(t, "mount --bind "+point+" "+other)
	r.WantErr(offline, "is still mounted at "+other+" in")
}

// inNamespace starts a process in a private mount namespace, and returns when that has run a shell command.
func inNamespace(t *testing.T, command string) *exec.Cmd {
	ready := filepath.Join(t.TempDir(), "ready")
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", command+" && touch "+ready+" && exec sleep 1000")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	agenttest.Until(t, "there is another namespace", func() bool { _, err := os.Stat(ready); return err == nil })
	return cmd
}

// A process in another mount namespace keeps the device in use: it is not offline until that has gone.
func TestMountLingers(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	dev := agenttest.Disk(t)
	r := newRig(t, "sessions")
	point := t.TempDir()
	a := map[string]string{"MountPoint": point, "BlockDevice": dev, "FSType": "ext4"}
	r.Do("Mount", agent.Online, a)
	cmd := inNamespace(t, "cd "+point)
	where := fmt.Sprintf("%s is still mounted at %s in the mount namespace of process %d", dev, point, cmd.Process.Pid)
	r.WantErr(agent.Call{Type: "Mount", Entry: agent.Offline, Attributes: a}, where)
	if res := r.WantState("Mount", a, agenttest.Online); !strings.Contains(res.Message, where) {
		t.Errorf("%+v", res)
	}
	r.WantErr(agent.Call{Type: "Mount", Entry: agent.Clean, Attributes: a}, where)
	r.WantErr(agent.Call{Type: "Mount", Entry: agent.Online, Attributes: a}, where)
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	agenttest.Until(t, "it is offline", func() bool {
		return r.Do("Mount", agent.Monitor,
			a).State == agenttest.Offline
	})
	r.Do("Mount", agent.Offline, a)
	r.Do("Mount", agent.Online, a)
	r.Do("Mount", agent.Offline, a)
}

// After umount -l, a program could go on writing while another node mounts the device.
func TestCleanEndsUsersOfADetachedMount(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	point := t.TempDir()
	a := map[string]string{"MountPoint": point, "BlockDevice": agenttest.Disk(t), "FSType": "ext4"}
	r.Do("Mount", agent.Online, a)
	holder := exec.CommandContext(t.Context(), "sleep", "1000")
	holder.Dir = point
	if err := errors.Join(holder.Start(), unix.Unmount(point, unix.MNT_DETACH)); err != nil {
		t.Fatal(err)
	}
	go holder.Wait()
	a["KillUsers"] = "false"
	r.WantErr(agent.Call{Type: "Mount", Entry: agent.Offline, Attributes: a}, "sleep: works in it")
	r.Do("Mount", agent.Clean, a)
	device, err := os.OpenFile(a["BlockDevice"], os.O_RDONLY|os.O_EXCL, 0)
	if err != nil {
		t.Fatalf("the kernel still has the file system: %v", err)
	}
	device.Close()
}

// A backup program that dies leaves its freeze behind.
func TestOfflineThawsAFrozenMount(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	point := t.TempDir()
	a := map[string]string{"MountPoint": point, "BlockDevice": agenttest.Disk(t), "FSType": "ext4"}
	r.Do("Mount", agent.Online, a)
	if out, err := exec.Command("fsfreeze", "--freeze", point).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r.Do("Mount", agent.Offline, a)
	device, err := os.OpenFile(a["BlockDevice"], os.O_RDONLY|os.O_EXCL, 0)
	if err != nil {
		t.Fatalf("the kernel still has the file system: %v", err)
	}
	device.Close()
}

// An export or a chroot that somebody has made of the file system would keep its device mounted on two nodes.
func TestOfflineUnmountsBindMounts(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	point, export := t.TempDir(), t.TempDir()
	a := map[string]string{"MountPoint": point, "BlockDevice": agenttest.Disk(t), "FSType": "ext4"}
	r.Do("Mount", agent.Online, a)
	agenttest.Runs(t, "mount", "--bind", point+"/lost+found", export)
	r.Do("Mount", agent.Offline, a)
	all, err := mounts.Read(mounts.Own)
	if left := at(all, export); err != nil || len(left) > 0 {
		t.Errorf("UNSAFE: still mounted: %v, %v", left, err)
	}
}

func TestMountPointBehindALink(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	dir, target := t.TempDir(), t.TempDir()
	if err := errors.Join(os.Symlink(target, dir+"/link"), os.Symlink("gone", dir+"/dangling")); err != nil {
		t.Fatal(err)
	}
	for point, instead := range map[string]string{
		dir + "/link": target, dir + "/link/new": target + "/new", dir + "/dangling": dir + "/gone",
	} {
		a := map[string]string{"MountPoint": point, "BlockDevice": "x", "FSType": "tmpfs", "CreateMountPoint": "true"}
		r.WantErr(agent.Call{Type: "Mount", Entry: agent.Online, Attributes: a}, "set MountPoint to "+instead+" on")
		if left := at(agenttest.Must(mounts.Read(mounts.Own)), instead); len(left) > 0 {
			t.Errorf("%s has left %+v", point, left)
		}
		drill := &host.Findings{}
		if drillMount(t.Context(), a, drill); len(drill.Bad) != 1 {
			t.Errorf("the drill of %s misses %q", point, drill.Bad)
		}
	}
}

func TestBindMount(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	from, point := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(from, "f"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a := map[string]string{"MountPoint": point, "BlockDevice": from, "FSType": "bind", "MountOpt": "ro"}
	r.WantState("Mount", a, agenttest.Offline)
	r.Do("Mount", agent.Online, a)
	r.WantState("Mount", a, agenttest.Online)
	if _, err := os.Stat(filepath.Join(point, "f")); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile(filepath.Join(point, "g"), nil, 0o600); err == nil {
		t.Error("it is writable")
	}
	// The file system below belongs to all: only who uses it through this mount is in the way.
	bystander := using(t, "cd "+from)
	user := using(t, "cd "+point)
	r.Do("Mount", agent.Offline, a)
	r.WantState("Mount", a, agenttest.Offline)
	agenttest.Until(t, "the user has ended",
		func() bool { _, err := host.ReadStat(user.Process.Pid); return err != nil })
	if st, err := host.ReadStat(bystander.Process.Pid); err != nil || st.Zombie {
		t.Error("a process that only used the directory itself was ended")
	}
}

// What is mounted below goes first: nested, stacked, covered or busy. Nothing outside of the file system is touched.
func TestMountsBelow(t *testing.T) {
	if !agenttest.WithMounts(t) {
		return
	}
	r := newRig(t, "sessions")
	point, outside := t.TempDir(), t.TempDir()
	mount := func(source, dir string, flags uintptr) {
		t.Helper()
		if err := errors.Join(os.MkdirAll(dir, 0o755), unix.Mount(source, dir, "tmpfs", flags, "")); err != nil {
			t.Fatal(err)
		}
	}
	staying := []string{point + "/older", outside, outside + "/pts"}
	for _, dir := range staying {
		mount("stays", dir, 0)
		mount("", dir, unix.MS_SHARED)
		defer unix.Unmount(dir, unix.MNT_DETACH)
	}
	a := map[string]string{"MountPoint": point, "BlockDevice": "data", "FSType": "tmpfs", "KillUsers": "false"}
	r.Do("Mount", agent.Online, a)
	for _, dir := range []string{"/a/covered", "/a", "/a", "/a/in use"} {
		mount("goes", point+dir, 0)
	}
	mount(outside, point+"/dev", unix.MS_BIND|unix.MS_REC)
	using(t, "cd '"+point+"/a/in use'")
	r.WantErr(agent.Call{Type: "Mount", Entry: agent.Offline, Attributes: a}, point+"/a/in use is busy: used by")
	a["KillUsers"] = "true"
	r.Do("Mount", agent.Offline, a)
	r.WantState("Mount", a, agenttest.Offline)
	for _, dir := range staying {
		if len(at(agenttest.Must(mounts.Read(mounts.Own)), dir)) != 1 {
			t.Errorf("%s was unmounted", dir)
		}
	}
}
