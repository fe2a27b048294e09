//go:build linux

package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Two nodes and a lock disk, with one GFS2 on a mirrored volume and one on a disk that both reach. The disk has no
// fence device, so the test sees that recovery waits for a proof.

const (
	onVolume = "/mnt/volume"
	onSAN    = "/mnt/san"
	free     = "blocked=false fcntl=true flock=true"
	taken    = "blocked=true fcntl=false flock=false"
)

var gfs2Steps = []pairStep{
	{"a cluster forms", formCluster},
	{"fs create makes GFS2 on a volume and on a disk", createBoth},
	{"locks exclude, and killed waiters get none", lockAgainstEachOther},
	{"a repair and a mount exclude each other", repairApart},
	{"mounts outlive clusterd, and leave and return", leaveAndReturn},
	{"a lazy unmount is a fault, and ends its users", unmountLazily},
	{"an unmount ends a program that waits for a flock", unmountWithWaiter},
	{"an unmount thaws or waits, and a read-only mount is refused", unmountFrozen},
	{"writers outlive vold, iod, a move of the master and a snapshot", disturbVolume},
	{"both lose their power", killBoth},
	{"n2 loses its power", killNode},
	{"n1 is paused beyond its lease", pauseNode},
	{"the lock manager's link fails", cutFirstLink},
	{"of two mounts without that link, one waits", mountWithoutLink},
	{"a mount that waits for a fence holds up no other", mountBesideLostNode},
	{"dlmd is killed", killDaemon},
	{"fsck finds no damage, and both are adopted again", checkAndAdopt},
}

func formCluster(n1, n2 *directed) {
	bootPair(n1, n2)
	n2.run("holdfast disk init " + ownDisk + "; holdfast disk share " + ownDisk)
	n1.run("holdfast dg create data --shared --init " + ownDisk + " n2:" + ownDisk)
}

func createBoth(n1, n2 *directed) {
	const create = "holdfast fs create --type gfs2 "
	n1.refuses(create+sanDisk+" --adopt --mount "+onSAN, "holds no GFS2")
	n1.refuses(create+stateDisk+" --mount "+onSAN, "holds an ext")
	n1.run(create+"data/home --size 300M --mirrors 2 --mount "+onVolume, "gfs2", "mounted")
	n2.run(create+sanDisk+" --mount "+onSAN, "gfs2", "mounted")
	awaitMounts(n1, n2)
	n1.run("holdfast simulate --fail n2", "data/home pause until the node has unmounted")
	for _, command := range []string{"grow data/home +10M", "quota data/home", "checkpoint create data/home"} {
		n1.refuses("holdfast fs "+command, "is a GFS2")
	}
	for _, dir := range []string{onVolume, onSAN} {
		n1.run("echo one >" + dir + "/greeting")
		n2.run("cat "+dir+"/greeting; echo two >>"+dir+"/greeting", "one")
		n1.run("cat "+dir+"/greeting", "one\ntwo\n")
	}
}

// awaitMounts waits until both nodes have both file systems, and the volume has both copies.
func awaitMounts(n1, n2 *directed) {
	for _, d := range []*directed{n1, n2} {
		d.await("grep gfs2 /proc/mounts", onVolume, onSAN)
	}
	n1.await("holdfast fs list | grep -c 'mounted .* n1 n2$'", "2")
	n1.await("holdfast volume list | grep home", "healthy")
}

// background starts a load whose output goes to the console, and returns its process.
func background(d *directed, load string, args ...string) (pid string) {
	return strings.TrimSpace(d.run(fmt.Sprintf("/test load %s %s >/dev/console 2>&1 & echo $!", load,
		strings.Join(args, " "))))
}

// awaitWaiter returns when a process sleeps in the kernel for a POSIX lock.
func awaitWaiter(d *directed, pid string) {
	d.await("cat /proc/"+pid+"/task/*/stack", "dlm_posix_lock")
}

// pidOf returns a word of the shell for a daemon's process.
func pidOf(daemon string) string {
	return `"$(ps -o pid,args | awk '$3 == "` + daemon + `" { print $1 }')"`
}

func kill(d *directed, pid string) {
	d.run("kill -9 " + pid)
	d.await("! grep -s '^State:.[RSD]' /proc/" + pid + "/task/*/status")
}

func lockAgainstEachOther(n1, n2 *directed) {
	const file = onVolume + "/lock"
	for _, pair := range [][2]*directed{{n1, n2}, {n2, n1}} {
		holder, other := pair[0], pair[1]
		holding := background(holder, "hold", file, "first")
		holder.awaitLine("first holds")
		other.run("/test load try "+file, taken)
		waiting := background(other, "hold", file, "doomed")
		awaitWaiter(other, waiting)
		kill(other, waiting)
		kill(holder, holding)
		holder.await("/test load try "+file, free)
	}
	const count = "/test load count " + onVolume + "/count 25"
	one, two := n1.start(count), n2.start(count)
	if a, b := one(), two(); a.status != 0 || b.status != 0 {
		n1.failf("counting has failed: %s %s", a.output, b.output)
	}
	n2.run("cat "+onVolume+"/count", "50")
}

func repairApart(n1, n2 *directed) {
	const repair = "holdfast fs check " + sanDisk + " --repair"
	n1.refuses("holdfast volume detach data/home", "keeps the block device")
	n1.run("holdfast fs unmount " + sanDisk + " --nodes n1; cp -a " + sanDisk + " /dev/alias")
	n1.refuses("holdfast fs create --type gfs2 --adopt /dev/alias --mount /mnt/alias", "has the UUID")
	n1.run(`holdfast apply -f - <<EOF
{kind: Group, name: alias, parallel: true, systemList: [n1], resources: [
  {name: alias, type: GFS2Mount, attributes: {BlockDevice: /dev/alias, MountPoint: /mnt/alias}}]}
EOF`)
	n1.refuses("holdfast fs check /dev/alias --repair", "has the UUID")
	n1.run("holdfast fs delete /dev/alias; holdfast fs unmount " + sanDisk)
	// This fsck.gfs2 dies before it has written anything.
	const fsck = `"$(command -v fsck.gfs2)"`
	n1.run("printf '#!/bin/sh\\nkill -9 $$' >/tmp/dies; chmod +x /tmp/dies; mount -o bind /tmp/dies " + fsck)
	n1.refuses(repair, "was interrupted")
	n1.run("umount " + fsck)
	n2.refuses("holdfast fs mount "+sanDisk+" --nodes n2", "fsck.gfs2 is checking")
	n2.refuses(repair, "--resume")
	n2.run(repair+" --resume", "is repaired")
	n1.run("holdfast fs mount " + sanDisk)
	awaitMounts(n1, n2)
}

func leaveAndReturn(n1, n2 *directed) {
	const file = onVolume + "/lock"
	holding := background(n2, "hold", file, "keeper")
	n2.awaitLine("keeper holds")
	n2.run("kill -9 " + pidOf("clusterd"))
	n2.await("holdfast fs list", "n1 n2")
	// n1 has the table of the volume's POSIX locks, and n2 takes that over.
	n1.run("holdfast fs unmount data/home --nodes n1")
	n1.run("holdfast fs unmount " + sanDisk + " --nodes n1")
	n1.await("test -z " + pidOf("dlmd"))
	n1.run("holdfast fs mount data/home")
	n1.run("/test load try "+file, taken)
	n1.refuses("mount -t gfs2 "+sanDisk+" "+onSAN, "permission denied")
	n1.run("holdfast fs mount " + sanDisk)
	n1.refuses("holdfast node stop n1 --detach", "GFS2")
	kill(n2, holding)
	awaitMounts(n1, n2)
}

// unmountWithWaiter: the program on n1 can't be killed before the one on n2.
func unmountWithWaiter(n1, n2 *directed) {
	background(n2, "hold", onSAN+"/lock", "flocker")
	n2.awaitLine("flocker holds")
	waiting := background(n1, "flock", onSAN+"/lock")
	n1.await("cat /proc/"+waiting+"/task/*/stack", "gfs2_glock_wait")
	n1.run("holdfast fs unmount "+sanDisk, "is unmounted on all nodes")
	n1.run("holdfast fs mount " + sanDisk)
	awaitMounts(n1, n2)
}

func unmountFrozen(n1, n2 *directed) {
	for _, d := range []*directed{n1, n2} {
		d.run("fsfreeze --freeze " + onSAN)
		d.run("holdfast fs unmount "+sanDisk+" --nodes "+d.name, "unmounted")
		d.refuses("holdfast fs mount "+sanDisk+" --options ro --nodes "+d.name, "can't replay the journal")
		d.run("holdfast fs mount " + sanDisk)
	}
	// n1 must not thaw what n2 has frozen.
	n2.run("fsfreeze --freeze " + onSAN)
	n1.run("holdfast fs unmount " + sanDisk + " --nodes n1 >/dev/console 2>&1 &")
	n1.await("ps | grep 'gfs2-call [u]nmount' || ! grep " + onSAN + " /proc/mounts")
	n2.run("fsfreeze --unfreeze " + onSAN)
	n1.await("! holdfast group list | grep stopping && ! grep " + onSAN + " /proc/mounts")
	n1.run("! dmesg | grep 'still in use'")
	n1.run("holdfast fs mount " + sanDisk)
	n2.run("mount -o remount,ro " + onSAN)
	n1.await("holdfast status", "mount -o remount,rw "+onSAN)
	n2.run("mount -o remount,rw " + onSAN)
	awaitMounts(n1, n2)
}

func unmountLazily(n1, n2 *directed) {
	holding := background(n2, "hold", onSAN+"/lock", "lingerer")
	n2.awaitLine("lingerer holds")
	n2.run("umount -l " + onSAN)
	n2.await("! grep -s '^State:.[RSD]' /proc/" + holding + "/task/*/status")
	n1.await("holdfast group list | grep 'faulted .*n2'")
	n1.run("holdfast fs mount " + sanDisk)
	awaitMounts(n1, n2)
}

// lastSynced returns the number of the last record that a load has acknowledged.
func lastSynced(d *directed, tag string) (last int) {
	for _, match := range regexp.MustCompile(`(?m)`+tag+` synced (\d+)`).FindAllStringSubmatch(d.console(), -1) {
		number, _ := strconv.Atoi(match[1])
		last = max(last, number)
	}
	return last
}

// requireRecords checks that a file has each record that a load has acknowledged, once and in order.
func requireRecords(reader *directed, file, tag string, synced int) {
	records := strings.Split(reader.run("echo 3 >/proc/sys/vm/drop_caches; grep '^"+tag+" ' "+file), "\n")
	for i := range synced {
		if want := fmt.Sprint(tag, " ", i+1); i >= len(records) || records[i] != want {
			reader.failf("UNSAFE: %s lacks %q of %d synced records: %q", file, want, synced, records)
		}
	}
}

// fault is the loss of one node while both write, and the victim holds a lock that the survivor waits for.
type fault struct {
	victim, survivor *directed
	name             string
	loads            []string
}

func (f *fault) tag(d *directed, dir string) string {
	return f.name + "-" + d.name + "-" + dir[len("/mnt/"):]
}

func beginFault(name string, victim, survivor *directed) *fault {
	f := &fault{victim: victim, survivor: survivor, name: name}
	for _, dir := range []string{onVolume, onSAN} {
		background(victim, "hold", dir+"/lock", f.tag(victim, dir))
		victim.awaitLine(f.tag(victim, dir) + " holds")
		background(victim, "append", dir+"/log", f.tag(victim, dir))
		waiter := background(survivor, "hold", dir+"/lock", f.tag(survivor, dir))
		awaitWaiter(survivor, waiter)
		f.loads = append(f.loads, waiter, background(survivor, "append", dir+"/log", f.tag(survivor, dir)))
	}
	for _, dir := range []string{onVolume, onSAN} {
		victim.awaitLine(f.tag(victim, dir) + " synced 5")
		survivor.awaitLine(f.tag(survivor, dir) + " synced 5")
	}
	return f
}

// awaitRecovery waits until the survivor has the victim's lock, and writes again.
func (f *fault) awaitRecovery(dir string) {
	tag := f.tag(f.survivor, dir)
	f.survivor.awaitLine(tag + " holds")
	f.survivor.awaitLine(fmt.Sprint(tag, " synced ", lastSynced(f.survivor, tag)+2))
}

// requireWait checks that the disk's file system has not recovered: nothing has fenced the victim.
func (f *fault) requireWait() {
	f.survivor.await("holdfast fs show "+sanDisk, f.victim.name+" is lost, and is not fenced yet")
	f.survivor.refuses("holdfast fs check "+sanDisk, "may still have", "confirm-down")
	if strings.Contains(f.survivor.console(), f.tag(f.survivor, onSAN)+" holds") {
		f.survivor.failf("UNSAFE: it has got the lock of a node that is not fenced")
	}
}

// end checks the records of both nodes. The victim's console must still be that of the fault.
func (f *fault) end() {
	for _, pid := range f.loads {
		kill(f.survivor, pid)
	}
	if strings.Contains(f.survivor.console(), "vmshell: failed") {
		f.survivor.failf("a program has got an error")
	}
	for _, dir := range []string{onVolume, onSAN} {
		for _, d := range []*directed{f.victim, f.survivor} {
			requireRecords(f.survivor, dir+"/log", f.tag(d, dir), lastSynced(d, f.tag(d, dir)))
		}
	}
}

func (f *fault) confirmDown() {
	f.survivor.await("holdfast node confirm-down " + f.victim.name + " --yes")
	f.awaitRecovery(onSAN)
}

func (f *fault) awaitReset(why string) {
	f.victim.until("the machine's reset", f.victim.isOff)
	if !regexp.MustCompile(why).MatchString(f.victim.console()) {
		f.victim.failf("the machine has ended, but its console does not show %q", why)
	}
}

func disturbVolume(n1, n2 *directed) {
	const log = onVolume + "/log"
	writers := map[*directed]string{}
	for _, d := range []*directed{n1, n2} {
		writers[d] = background(d, "append", log, "steady-"+d.name)
	}
	n2.refuses("holdfast snapshot create data/home", "mounted GFS2", "--no-freeze")
	for _, command := range []string{
		"kill -9 " + pidOf("vold"), "kill -9 " + pidOf("iod"), "holdfast dg master data --to n2",
		"holdfast snapshot create data/home=copy --no-freeze; holdfast snapshot delete data/copy",
	} {
		n1.run(command)
		for d := range writers {
			d.awaitLine(fmt.Sprint("steady-", d.name, " synced ", lastSynced(d, "steady-"+d.name)+3))
		}
	}
	for d, pid := range writers {
		kill(d, pid)
		requireRecords(n1, log, "steady-"+d.name, lastSynced(d, "steady-"+d.name))
	}
	awaitMounts(n1, n2)
}

func killNode(n1, n2 *directed) {
	f := beginFault("kill", n2, n1)
	began := time.Now()
	n2.powerOff()
	f.awaitRecovery(onVolume)
	fmt.Printf("     the volume's GFS2 worked again after %v by the host's clock\n",
		time.Since(began).Round(100*time.Millisecond))
	n1.run("dmesg | grep gfs2", "Replayed")
	f.requireWait()
	f.confirmDown()
	f.end()
	boot(n2)
	awaitMounts(n1, n2)
}

// pauseNode strikes the disk group's master, which has a copy of the volume on its own disk.
func pauseNode(n1, n2 *directed) {
	n1.run("holdfast dg master data --to n1")
	f := beginFault("pause", n1, n2)
	began := time.Now()
	n1.must(n1.qemu.Process.Signal(syscall.SIGSTOP))
	f.awaitRecovery(onVolume)
	fmt.Printf("     the volume's GFS2 worked again after %v by the host's clock\n",
		time.Since(began).Round(100*time.Millisecond))
	f.requireWait()
	n1.must(n1.qemu.Process.Signal(syscall.SIGCONT))
	f.awaitReset("resetting this machine for GFS2|GFS2: .*panic requested")
	f.confirmDown()
	f.end()
	boot(n1)
	awaitMounts(n1, n2)
}

// cutFirstLink leaves the heartbeats their second link. n1 has mounted last, so it has to go.
func cutFirstLink(n1, n2 *directed) {
	f := beginFault("link", n1, n2)
	n2.run("ip route add blackhole 10.9.0.1/32")
	f.awaitReset("lost contact with n2")
	f.awaitRecovery(onVolume)
	f.confirmDown()
	f.end()
	boot(n1)
	// A mount would reset it again.
	n1.await("holdfast resource show fs-vdd", "does not reach n2 on the first link")
	n2.run("ip route del blackhole 10.9.0.1/32")
	awaitMounts(n1, n2)
}

func mountWithoutLink(n1, n2 *directed) {
	n1.run("holdfast fs unmount " + onVolume + " && holdfast fs unmount " + onSAN)
	n2.run("ip route add blackhole 10.9.0.1/32")
	n1.start("holdfast group online fs-vdd --node n1")
	n2.start("holdfast group online fs-vdd --node n2")
	n1.await("holdfast fs show "+onSAN, "online", "mounting", "on the first link")
	n2.run("ip route del blackhole 10.9.0.1/32")
	n1.await("holdfast fs list | grep vdd", "n1 n2")
	n1.run("holdfast fs mount " + onVolume)
	awaitMounts(n1, n2)
}

func mountBesideLostNode(n1, n2 *directed) {
	n1.run("holdfast fs unmount " + onVolume + " --nodes n1 && holdfast fs unmount " + onSAN + " --nodes n1")
	n2.run("ip route add blackhole 10.9.0.1/32")
	for _, point := range []string{onSAN, onVolume} {
		n1.start("holdfast fs mount " + point + " --nodes n1")
		n1.await("holdfast fs show "+point, "mounting", "on the first link")
	}
	n1.run("holdfast explain group fs-vdd", "is mounted on n2")
	n2.powerOff()
	n1.await("grep gfs2 /proc/mounts", onVolume)
	n1.await("holdfast fs show "+onSAN, "mounting", "confirm-down n2")
	n1.await("holdfast node confirm-down n2 --yes")
	boot(n2)
	awaitMounts(n1, n2)
}

// killDaemon also shows that the return of a node is proof enough.
func killDaemon(n1, n2 *directed) {
	n2.run("echo last >" + onSAN + "/greeting; sync " + onSAN + "/greeting")
	n2.start("kill -9 " + pidOf("dlmd"))
	(&fault{victim: n2}).awaitReset("dlmd has died")
	boot(n2)
	n1.run("cat "+onSAN+"/greeting", "last")
	awaitMounts(n1, n2)
}

// killBoth leaves both journals to the first mount.
func killBoth(n1, n2 *directed) {
	f := beginFault("both", n1, n2)
	n1.powerOff()
	n2.powerOff()
	last := map[string]int{}
	for _, dir := range []string{onVolume, onSAN} {
		for _, d := range []*directed{n1, n2} {
			last[f.tag(d, dir)] = lastSynced(d, f.tag(d, dir))
		}
	}
	boot(n1, n2)
	awaitMounts(n1, n2)
	for tag, synced := range last {
		requireRecords(n1, "/mnt/"+tag[strings.LastIndex(tag, "-")+1:]+"/log", tag, synced)
	}
}

func checkAndAdopt(n1, n2 *directed) {
	for _, fs := range [][2]string{{"data/home", onVolume}, {sanDisk, onSAN}} {
		name, dir := fs[0], fs[1]
		sum := n1.run("md5sum " + dir + "/log")
		n1.refuses("holdfast fs check "+name, "is mounted on")
		n1.run("holdfast fs unmount " + name)
		n1.run("holdfast fs check "+name, "has no damage")
		n1.run("holdfast fs delete --keep-volume "+name, "keeps its GFS2")
		n2.run("holdfast fs create --type gfs2 --adopt " + name + " --mount " + dir)
		n2.run("md5sum "+dir+"/log", sum)
	}
	n2.run("holdfast fs unmount " + sanDisk)
	n2.refuses("mount -t gfs2 "+sanDisk+" "+onSAN, "permission denied")
	n1.run("holdfast fs unmount data/home; holdfast fs delete data/home", "is deleted")
	for _, d := range []*directed{n1, n2} {
		d.await("test -z " + pidOf("dlmd") + "; test ! -e /sys/kernel/config/dlm/cluster")
	}
}
