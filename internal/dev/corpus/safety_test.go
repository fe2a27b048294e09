package corpus

import (
	"regexp"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/cf"
	"github.com/holdfast-ha/holdfast/internal/foreign"
	"github.com/holdfast-ha/holdfast/internal/foreign/pacemaker"
	"github.com/holdfast-ha/holdfast/internal/foreign/vcs"
)

// What could cost a split brain or a service, if the import changed it without a word.

const (
	pcsNodes = "-- pcs\nPacemaker Nodes:\n n1 n2 n3\n"
	pcsPDUs  = "Stonith Devices:\n" +
		" Resource: a (class=stonith type=fence_apc)\n  Attributes: ip=a pcmk_host_map=n1:1;n2:2\n" +
		" Resource: b (class=stonith type=fence_apc)\n  Attributes: ip=b pcmk_host_map=n1:1;n2:2\n"
	crmPDUs = "primitive a stonith:fence_apc params ip=a pcmk_host_map=n1:1;n2:2\n" +
		"primitive b stonith:fence_apc params ip=b pcmk_host_map=n1:1;n2:2\n"
	crmKdump = "primitive k stonith:fence_kdump params pcmk_host_list=n1\n"
)

func TestLevelsNeverGetWeaker(t *testing.T) {
	const notAlone, noNode, half = `!devices: \[[ab]\]`, `warning.*target is no node`, `warning.*n1: a: .*not used`
	checkDifferences(t, "pacemaker", pcsNodes+pcsPDUs+"Fencing Levels:\n",
		differs("attribute", " Target (attribute): rack=1\n  Level 1: a b", notAlone, noNode, half),
		differs("old attribute", " Target: rack=1\n  Level 1 - a,b", notAlone, noNode),
		differs("old pattern", " Target: n.*\n  Level 1 - a,b", notAlone, `devices: \[a, b\]`),
		differs("old pattern like a name", " Target: n\n  Level 1 - a,b", notAlone, noNode),
		differs("wrapped", " Target: n1\n  Level 1: a\n   b", `is no fencing level`),
		differs("not indented", " Target: n1\n Level 1: a b", `is no target`),
	)
	checkDifferences(t, "pacemaker", crmNodes+crmPDUs,
		differs("other node", "fencing_topology n2: a,b", notAlone, half),
		differs("other pattern", "fencing_topology pattern:x.* a,b", notAlone, noNode),
		differs("no blank", "fencing_topology n1:a,b", `is no target`),
		differs("each is enough", "fencing_topology n2: a b", `(?s)name: n1.*devices: \[a\].*name: n2`),
		differs("only kdump", crmKdump+"primitive s stonith:external/sbd\nfencing_topology n1: k s",
			`warning.*node n1.*No level can`),
		differs("kdump first", crmKdump+"fencing_topology n1: k a,b", `!No level can`),
	)
}

func TestBaseKeepsItsFencing(t *testing.T) {
	base := complete(importText("pacemaker", crmNodes+crmPDUs+"fencing_topology a,b"))
	base.Nodes[0].Capacity = map[string]int64{"cpu": 8}
	again := func(text string) string {
		return describe(t, pacemaker.Import(splitFiles(text), foreign.Options{Base: base}), false)
	}
	got := again("-- crm\nnode n1 utilization cpu=2\nnode n2\nproperty placement-strategy=balanced\n" + crmKdump +
		"primitive a stonith:fence_apc params ip=other pcmk_host_map=n1:7")
	for _, want := range []string{`devices: \[a, b\]`, `n1: fenceLevels: .* keeps`, `device a: .* keeps`, "ip: a\n",
		`n1: capacity: .*replaces`} {
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("want %s in:\n%s", want, got)
		}
	}
	if got := again(crmNodes + crmPDUs + "fencing_topology a,b"); regexp.MustCompile(`--base`).MatchString(got) {
		t.Errorf("a second import differs:\n%s", got)
	}
}

func TestNoLineIsHalfRead(t *testing.T) {
	const resource, rule = " Resource: r (class=ocf provider=heartbeat type=Dummy)\n",
		"Location Constraints:\n Resource: r\n  Constraint: l\n   Rule: score=-INFINITY"
	checkDifferences(t, "pacemaker", pcsNodes+"Resources:\n",
		differs("comment", "# ours\n"+resource, `name: r\n`),
		differs("warning of pcs", "Warning: old\n"+resource, `name: r\n`),
		differs("joined lines", resource+"Fencing Levels: Target: n1", `is no heading`),
		differs("rest of a rule", resource+rule+" #uname eq n1", `is no rule`),
		differs("rest of an expression", resource+rule+"\n    Expression: site eq New York", `is no expression`),
	)
	checkDifferences(t, "pacemaker", crmNodes+"primitive a Stateful\nms m a\nprimitive b Dummy\nprimitive c Dummy\n",
		differs("two actions in a set", "order o Mandatory: ( m:promote b:start ) c", `one role or action`),
		differs("and with or", "location l b rule -inf: x eq 1 and y eq 1 or z eq 1", `both and and or`),
	)
}

func TestPlacementAndStorageOfPacemaker(t *testing.T) {
	const rivals = "primitive db Dummy\nprimitive report Dummy\ncolocation c -inf: report db\n"
	checkDifferences(t, "pacemaker", crmNodes,
		differs("rival with a preference", rivals+"location a report 100: n2\nlocation b db 100: n1",
			`name: db\nsystemList: \[n1, n3, n2\]`, `warning.*push`),
		differs("rival with a ban", rivals+"location a report -inf: n3",
			`name: db\nsystemList: \[n3, n1, n2\]`, `warning.*push`),
		differs("rival that goes anywhere", rivals, `!push`),
		differs("cloned volume group", "primitive v LVM-activate params vgname=v vg_access_mode=tagging\nclone c v",
			`severe.*several nodes`, `frozen: true`),
		differs("forced clone", "primitive f Filesystem params device=/dev/sdb directory=/d fstype=ext4 "+
			"force_clones=true\nclone c f", `severe.*several nodes`, `frozen: true`),
		differs("cloned NFS", "primitive f Filesystem params device=h:/x directory=/d fstype=nfs "+
			"force_unmount=safe\nclone c f", `!severe`),
		differs("address before a clone", "primitive ip IPaddr2 params ip=10.0.0.5\nprimitive h systemd:haproxy\n"+
			"clone hc h\ncolocation c inf: ip hc\norder o Mandatory: ip hc",
			`!severe`, `warning.*starts before the address`, `dependsOn:\n  - group: hc`),
		differs("long chain", "primitive a Dummy\nprimitive b Dummy\nprimitive c Dummy\nprimitive d Dummy\n"+
			"primitive e Dummy\nprimitive f Dummy\norder o Mandatory: a b c d e f",
			`severe.*f on e: .*chain`, `!e on d`),
		differs("great priority", "property placement-strategy=balanced\nprimitive d Dummy meta priority=5000",
			`warning.*priority=5000`),
	)
}

const vcsNodes = "system n1 ( FencingWeight = 1 )\nsystem n2 ( )\nsystem n3 ( )\n"

func TestRanksOfVCS(t *testing.T) {
	const groups = "group prod ( SystemList = { n1 } Priority = 1 )\n" +
		"group test ( SystemList = { n2 } Priority = 4 )\n" +
		"group rest ( SystemList = { n2 } )\n"
	const byGroup = "-- main.cf\ncluster c ( PreferredFencingPolicy = Group )\n" + vcsNodes + groups
	checkDifferences(t, "vcs", "",
		differs("groups", byGroup, `(?s)prod.*priority: 625\n.*test.*priority: 5\n.*rest.*priority: 0\n`,
			`warning.*Priority = 1`),
		differs("systems", "-- main.cf\ncluster c ( PreferredFencingPolicy = System )\n"+vcsNodes,
			`(?s)weight: 1\n.*weight: 0\n`),
	)
	cfg := complete(importText("vcs", byGroup))
	cfg.Groups[1].Priority = new(uint32(30))
	main, report := vcs.Export(cfg)
	text := cf.Write(main)
	if !regexp.MustCompile(`(?s)Priority = 1\n.*Priority = 3\n`).Match(text) || len(report.Findings) != 1 {
		t.Errorf("%v\n%s", report.Findings, text)
	}
}

func TestOddValuesOfVCS(t *testing.T) {
	const group = "group g ( SystemList = { n1, n2 } )\n"
	checkDifferences(t, "vcs", "-- main.cf\ncluster c ( )\n"+vcsNodes,
		differs("slash", group+`Mount m ( MountPoint = "/m/" BlockDevice = "/dev/sdb" FSType = ext4 )`,
			"MountPoint: /m\n"),
		differs("apostrophe", group+`Process p ( PathName = "/p" Arguments = "-n it's" )`,
			`warning.*Arguments`, `type: Process`),
		differs("no zones", "group g ( SystemList = { n1, n2 } AutoFailOver = 2 )", `warning.*AutoFailOver = 2`),
		differs("any other", group+`Mount m ( MountPoint = "/" BlockDevice = "/dev/sdb" FSType = ext4 )`,
			`severe.*refuses`, `frozen: true`),
		differs("parallel volume group", "group g ( SystemList = { n1, n2 } Parallel = 1 )\n"+
			"LVMVolumeGroup v ( VolumeGroup = v )", `severe.*several nodes`, `frozen: true`),
	)
}

func TestConditionsOfControlScripts(t *testing.T) {
	const script = "run_script /p.cntl\n-- p.cntl\nN=5\nIP[0]=10.0.0.1\nSUBNET[0]=10.0.0.0\n"
	const functions = "\nfunction customer_defined_run_cmds\n{\n:\n}"
	checkDifferences(t, "serviceguard", sgPackage,
		differs("block", script+"if x; then\nIP[0]=10.0.0.2\nfi"+functions, `severe.*IP`, `10\.0\.0\.1`),
		differs("one line", script+"test -f x && IP[0]=10.0.0.2"+functions, `severe.*IP`),
		differs("by a variable", script+"case $x in\na)\n N=6;;\nesac\nIP[0]=10.0.0.$N"+functions, `severe.*N`),
		differs("after the block", script+"if x; then :; fi\nIP[0]=10.0.0.2"+functions, `!severe`, `10\.0\.0\.2`),
		differs("reserved disk", "pv /dev/sdc", `warning.*pv /dev/sdc: .*reserv`),
	)
}
