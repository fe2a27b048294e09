package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestClusterFSForAdministrators uses the commands and the configuration of Veritas, and the commands that report.
func TestClusterFSForAdministrators(t *testing.T) {
	s := newFSSite(t)
	point := filepath.Join(s.Dir(), "one")
	s.holdfast("n1", "fs create data/one --size 300M --mount "+point)
	s.sh("n1", "echo kept | tee file > "+point+"/file")
	s.veritasCheckpoints(s.fs.point())
	s.veritasMounts(point)
	s.importedMounts()
	s.sharedGroup(point)
	s.reports(point)
}

// prints runs a command whose output has to match all patterns. A blank in them stands for any number.
func (s fsSite) prints(node, args string, patterns ...string) string {
	s.t.Helper()
	out := s.holdfast(node, args)
	for _, pattern := range patterns {
		if !regexp.MustCompile(strings.ReplaceAll(pattern, " ", `\s+`)).MatchString(out) {
			s.t.Errorf("holdfast %s does not print %q:\n%s", args, pattern, out)
		}
	}
	return out
}

func (s fsSite) declines(args, words string) {
	s.t.Helper()
	s.refused("n1", words, s.rec.Binary+" "+args)
}

// reads checks that a node sees the file that the test has written first.
func (s fsSite) reads(node, point string) {
	s.t.Helper()
	if got := s.sh(node, "cat "+point+"/file"); got != "kept\n" {
		s.t.Errorf("%s reads %q in %s", node, got, point)
	}
}

func (s fsSite) veritasCheckpoints(point string) {
	s.holdfast("n2", "fsckptadm -r create monday "+point)
	s.prints("n3", "fsckptadm list "+point, `^\S+/home monday: ctime = `)
	s.prints("n3", "fsckptadm info monday "+point, `^monday: ctime = .* mtime = .* flags = largefiles`)
	s.declines("fsckptadm -n create empty "+point, "leave -n out")
	past := point + "-monday"
	s.declines("cfsmntadm add ckpt monday "+point+" "+past+" all=rw", "write all=ro")
	s.holdfast("n1", "cfsmntadm add ckpt monday "+point+" "+past+" all=ro n2")
	s.reads("n2", past)
	s.holdfast("n1", "cfsumount "+past)
	s.holdfast("n1", "cfsmntadm delete "+past)
	s.holdfast("n1", "fsckptadm -s remove monday "+point)
	s.prints("n1", "fsckptadm list "+point, `^\S+/home\n$`)
}

func (s fsSite) veritasMounts(point string) {
	s.holdfast("n1", "cfscluster config")
	s.declines("cfsmntadm delete "+point, "is mounted on")
	s.holdfast("n1", "cfsumount "+point)
	s.holdfast("n1", "cfsmntadm delete /dev/vx/dsk/data/one")
	s.declines("cfsmntadm add data one "+point+" all=mincache=direct", "it knows ro")
	s.declines("cfsmntadm add data none "+point+" all=", "no volume")
	s.holdfast("n1", "cfsmntadm add data one "+point+" files n1=cluster n2=ro,crw")
	s.prints("n3", "cfsmntadm display "+point, "n1 NOT MOUNTED - n2 NOT MOUNTED ro\n$")
	s.holdfast("n1", "cfsmntadm modify "+point+" all+=noexec,nodev n1-=nodev")
	s.holdfast("n1", "cfsmount "+point)
	s.refused("n2", "Read-only file system", "touch "+point+"/new")
	s.declines("cfsmntadm modify "+point+" n2=rw", "cfsumount "+point+" n2")
	s.holdfast("n1", "cfsmntadm modify "+point+" add n3=nosuid")
	s.reads("n3", point)
	s.prints("n1", "cfsmntadm display -v", "n1 (?s:.*) one data MOUNTED noexec (?s:.*) MOUNTED ro,noexec,nodev ")
	s.holdfast("n1", "cfsumount "+point+" n3")
	s.holdfast("n1", "cfsmntadm modify "+point+" delete n3")
	s.declines("cfsmount "+point+" n3", "n3 is not a node of")
	s.declines("cfsdgadm delete data", "cfsmntadm delete")
	s.declines("cfsdgadm add data all=sr", "mount option ro")

	s.holdfast("n1", "cfscluster stop")
	s.prints("n1", "cfscluster status", "n1 Cluster Manager : running CVM state : running .* .* home data NOT MOUNTED")
	s.holdfast("n1", "cfsmntadm delete "+point)
	s.holdfast("n1", "cfsmntadm delete "+s.fs.point())
	s.holdfast("n1", "cfsdgadm delete data")
	s.prints("n2", "cfsdgadm display", "n3 DISK GROUP ACTIVATION MODE data off")
	s.holdfast("n2", "cfsdgadm add data all=sw")
	s.prints("n2", "cfsdgadm display data", "n3 DISK GROUP ACTIVATION MODE data sw")
}

const cfsMainCF = `cluster shop ( )
system n1 ( )
system n2 ( )
system n3 ( )
group cvm ( SystemList = { n1, n2, n3 } AutoStartList = { n1, n2, n3 } Parallel = 1 AutoFailOver = 0 )
	CFSfsckd vxfsckd ( )
	CVMCluster cluster ( CVMTransport = gab )
	CVMVxconfigd vold ( )
	cluster requires vold
	vxfsckd requires cluster
group files ( SystemList = { n1, n2, n3 } AutoStartList = { n1, n2, n3 } Parallel = 1 AutoFailOver = 0 )
	CFSMount home ( MountPoint = "%s" BlockDevice = "/dev/vx/dsk/data/home" MountOpt @n3 = "ro,crw" )
	CVMVolDg disks ( CVMDiskGroup = data CVMVolume = { home } CVMActivation = sw )
	requires group cvm online local firm
	home requires disks
group app ( SystemList = { n1, n2, n3 } AutoStartList = { n1 } )
	// Each node has its own, or all would find the resource online.
	FileOnOff flag ( PathName @n1 = "%[1]s/flag" PathName @n2 = "%[1]s/flag2" PathName @n3 = "%[1]s/flag3" )
	requires group files online local firm
`

// importedMounts start on a disk group that nobody has imported, although their CVMVolDg resource is gone.
func (s fsSite) importedMounts() {
	s.holdfast("n1", "dg deport data")
	main := filepath.Join(s.Dir(), "main.cf")
	s.must(os.WriteFile(main, fmt.Appendf(nil, cfsMainCF, s.fs.point()), 0o644))
	s.prints("n1", "import vcs "+main+" --accept warning --out "+main+".yaml", "copy the files to XFS")
	s.holdfast("n1", "apply -f "+main+".yaml")
	s.holdfast("n1", "hagrp -wait app State ONLINE -sys n1")
	s.whole()
	s.sh("n3", "test -e flag")
	s.refused("n3", "Read-only file system", "touch "+s.fs.point()+"/new")
}

// sharedGroup has two file systems in one group, which are mounted one by one.
func (s fsSite) sharedGroup(point string) {
	s.holdfast("n1", "cfsmntadm add data one "+point+" files all=")
	s.holdfast("n1", "cfsmount "+point)
	s.holdfast("n1", "cfsumount "+point+" n3")
	s.prints("n1", "cfsmntadm display n3", "home data MOUNTED", "one data NOT MOUNTED")
	s.holdfast("n1", "cfscluster start n3")
	s.reads("n3", point)
}

// reports predict the loss of the server and of the last copy, and tell of it afterwards.
func (s fsSite) reports(point string) {
	var holder string
	s.eventually("a node reports the only copy", func() bool {
		found := regexp.MustCompile(`(n\d) must stay up`).FindStringSubmatch(s.status().GetVerdict())
		if found != nil {
			holder = found[1]
		}
		return found != nil
	})
	s.holdfast("n1", "dg master data --to "+holder)
	s.eventually("the server follows the master", func() bool { return s.whole() == holder })
	other := s.others(holder)[0]
	const waits = "file system data/one waits until a complete copy is back"
	const pauses = "file system data/home pauses until another node serves it"
	forecast := waits + ", which holds up app; " + pauses + ", which holds up app"
	s.prints(other, "simulate --fail "+holder, forecast)
	s.prints(other, "node stop --dry-run "+holder, waits, pauses)
	s.prints(other, "explain node "+holder, holder+" serves file system data/home to n1, n2 and n3", forecast)
	s.prints(other, "explain group app", "if "+holder+" fails: "+waits, "if "+holder+" fails: "+pauses)
	snapshot := filepath.Join(s.Dir(), "snapshot.yaml")
	s.holdfast(other, "cluster snapshot "+snapshot)
	s.prints(other, "simulate --snapshot "+snapshot+" --fail "+holder, forecast)
	if out := s.holdfast(other, "simulate --fail "+other); strings.Contains(out, "data/home") {
		s.t.Errorf("the loss of a node that does not serve:\n%s", out)
	}
	s.prints(other, "map "+s.fs.point()+"/flag", `filesystem home cluster file system at \S+ served by `+holder)
	s.prints(other, "doctor || true", "fs warning file system data/one waits on all nodes if "+holder+" fails")
	s.prints(holder, "metrics", `served_here\{volume="data/home"\} 1`, `fs_mounts\{volume="data/home"\} 3`)

	_, err := s.Kill(holder)
	s.must(err)
	served := regexp.MustCompile(`(?s)node.evicted.*#(\d+) [^\n]* fs.served +(n\d) serves data/home`)
	var event []string
	s.eventually("another node serves", func() bool {
		event = served.FindStringSubmatch(s.holdfast(other, "events --limit 30"))
		return event != nil
	})
	s.prints(other, "explain event "+event[1], holder+" was evicted")
	s.prints(other, "explain resource home", event[2]+" serves file system data/home", "fs.served")
	s.prints(event[2], "metrics", `served_here\{volume="data/home"\} 1`, `fs_mounts\{volume="data/home"\} 2`)
}
