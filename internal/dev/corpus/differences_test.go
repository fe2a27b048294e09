package corpus

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// I2: where the effect may differ, the import keeps it or says so.

// A pitfall is a small input, with patterns that its documents and report must match. One with ! first must not.
type pitfall struct {
	name, input string
	want        []string
}

func differs(name, input string, want ...string) pitfall { return pitfall{name, input, want} }

func importText(product, text string) *foreign.Result {
	files := splitFiles(text)
	return importers[product](files, foreign.Options{Addresses: addresses("n1", "n2", "n3"), Scripts: "/opt/packages"})
}

func checkDifferences(t *testing.T, product, before string, all ...pitfall) {
	for _, d := range all {
		t.Run(d.name, func(t *testing.T) {
			got := describe(t, importText(product, before+d.input), false)
			for _, want := range d.want {
				pattern, absent := strings.CutPrefix(want, "!")
				if regexp.MustCompile(pattern).MatchString(got) == absent {
					t.Errorf("want %s in:\n%s", want, got)
				}
			}
		})
	}
}

const crmNodes = "-- crm\nnode n1\nnode n2\nnode n3\n"

func TestFenceDevicesHitTheirNodes(t *testing.T) {
	const vm, pdu = "primitive f stonith:fence_virsh params ip=h ", "primitive f stonith:fence_apc params ip=h "
	checkDifferences(t, "pacemaker", crmNodes,
		differs("untested", vm+`pcmk_host_list=n1`, `warning.*Test this fence device`),
		differs("escapes", vm+`pcmk_host_map="n1:db\ (a);n2:fd\:\:1"`, `n1: db \(a\)`, `n2: "?fd::1`),
		differs("case", vm+`pcmk_host_map="N1:a" pcmk_host_list=N2`, `n1: a`, `n2: n2`),
		differs("a blank", vm+`pcmk_host_map="n1:VM one;n2:b"`, `warning.*: one: This entry`, `!n1: VM`, `n2: b`),
		differs("commas", pdu+`pcmk_host_map="n1:1,n2:2"`, `warning.*This entry`, `!fenceDevices`),
		differs("stranger", vm+`pcmk_host_list="n1 n2.example"`, `warning.*n2.example: This entry`),
		differs("board without hosts", "primitive f stonith:fence_ipmilan params ip=h\nlocation l f -inf: n1",
			`warning.*do not tell which node`, `!fenceDevices`),
		differs("board of two", `primitive f stonith:fence_ipmilan params ip=h pcmk_host_list="n1 n2"`,
			`warning.*do not tell which node`, `!fenceDevices`),
		differs("one port for two", pdu+`port=5 pcmk_host_list="n2 n3"`, `do not tell which`, `!fenceDevices`),
		differs("port against map", pdu+`port=5 pcmk_host_map=n2:7`, `!fenceDevices`),
		differs("two ports", pdu+`port=3,4 pcmk_host_list=n1`, `n1: "3"`, `n1: "4"`),
		differs("dynamic port", pdu+`port=dynamic pcmk_host_list=n1`, `n1: n1`),
		differs("host check", vm+`pcmk_host_list=n1 pcmk_host_check=none`, `warning.*pcmk_host_check=none`),
		differs("early off", vm+`pcmk_host_list=n1 missing_as_off=1 network-fencing=on`,
			`warning.*missing_as_off`, `warning.*network-fencing`, `!missing_as_off:`),
		differs("long timeout", vm+`pcmk_host_list=n1 pcmk_reboot_timeout=900`, `warning.*at most 10 minutes`),
		differs("one index twice", pdu+"pcmk_host_map=n1:1\nprimitive g stonith:fence_apc params ip=i "+
			"pcmk_host_map=n1:1\nfencing_topology N1: f,g n9: f", `devices: \[f, g\]`, `warning.*n9`),
	)
}

func TestLevelsOfOneIndexAreOne(t *testing.T) {
	device := func(id string) string {
		return `<primitive id="` + id + `" class="stonith" type="fence_apc"><instance_attributes>` +
			`<nvpair name="pcmk_host_map" value="n1:` + id + `"/></instance_attributes></primitive>`
	}
	checkDifferences(t, "pacemaker", "-- cib\n<configuration><resources>"+device("a")+device("b")+"</resources>",
		differs("two supplies", `<fencing-topology><fencing-level index="1" target="n1" devices="a"/>`+
			`<fencing-level index="1" target="n1" devices="b"/></fencing-topology></configuration>`,
			`devices: \[a, b\]`))
}

func TestDifferencesFromPacemaker(t *testing.T) {
	const app = "primitive app systemd:app\n"
	checkDifferences(t, "pacemaker", crmNodes,
		differs("bootstrap options", app+"property extra: 5: stonith-enabled=false\n"+
			"property cib-bootstrap-options: stonith-enabled=true", `takeover: storage`),
		differs("a later command", app+"property stonith-enabled=false\nproperty stonith-enabled=true",
			`takeover: storage`),
		differs("equal sets", "primitive d Dummy params state=/a params state=/b", `state: /b`),
		differs("template's operation", "rsc_template t Dummy op stop timeout=600\nprimitive d @t op stop timeout=40",
			`offlineTimeout: 40s`),
		differs("slow database", "primitive pg pgsqlms op start timeout=60 op demote timeout=1800\nms m pg",
			`StopWait: 30m`, `!onlineTimeout`, `(?s)offlineTimeout: 30m30s.*offlineTimeout: 30m30s`),
		differs("slow init script", "primitive o lsb:o op stop timeout=1800", `warning.*leaves running`),
		differs("a week", "primitive d Dummy meta failure-timeout=P7D", `warning.*P7D`),
		differs("demote", "primitive d Stateful op monitor interval=5 role=Master on-fail=demote\nms m d",
			`warning.*on-fail=demote`),
		differs("dependents", app+"primitive b systemd:b\ngroup g app b", `warning.*resource app: .*What requires`),
		differs("startup fencing", "property startup-fencing=false", `warning.*startup-fencing`),
		differs("cloned mount", "primitive fs Filesystem params device=/dev/sdb directory=/d fstype=xfs\nclone c fs",
			`severe.*does not mount`, `frozen: true`),
	)
}

func TestDifferencesFromVCS(t *testing.T) {
	const (
		group = "group g ( SystemList = { n1, n2 } )\n"
		app   = group + `Application a ( StartProgram = "/start" StopProgram = "/stop" PidFiles = { "/pid" } `
		mount = `Mount m ( MountPoint = "/m" BlockDevice = "/dev/sdb" FSType = ext4 `
	)
	checkDifferences(t, "vcs", "-- main.cf\ncluster c ( )\nsystem n1 ( )\nsystem n2 ( )\nsystem n3 ( )\n",
		differs("parallel mount", "group g ( SystemList = { n1, n2 } Parallel = 1 )\n"+mount+")",
			`severe.*does not mount`, `frozen: true`),
		differs("slow guest", group+"KVMGuest v ( GuestName = v DelayAfterGuestOffline = 900 )",
			`StopWait: 15m`, `offlineTimeout: 15m30s`),
		differs("slow process", group+`Process p ( PathName = "/p" OfflineTimeout = 600 )`, `StopWait: 9m30s`),
		differs("asked to stop", app+"OfflineTimeout = 1800 OfflineWaitLimit = 20 )",
			`StopWait: 20m`, `offlineTimeout: 50m`),
		differs("long stop", app+"OfflineTimeout = 1800 )", `warning.*leaves running`),
		differs("login", app+"User = u UseSUDash = 1 )", `/bin/bash -l -c`, `warning.*UseSUDash`),
		differs("csh", app+`EnvFile = "/u/.cshrc" )`, `/bin/csh -c 'source /u/.cshrc; /start'`, `warning.*EnvFile`),
		differs("semicolon", app+`MonitorProcesses = { "/srv -c a;b" } )`, `severe.*semicolon`),
		differs("raw volume", app+`CleanProgram = "/c /dev/vx/rdsk/d/v" )`, `warning.*/dev/vx`),
		differs("propagation", app+"FaultPropagation = 0 )", `warning.*FaultPropagation`),
		differs("deeper check", group+mount+"SecondLevelMonitor = 1 )", `warning.*SecondLevelMonitor`),
		differs("NFS 3", group+"NFS n ( NFSv4Support = 0 )", `warning.*version 4`),
		differs("locks without an address", group+`NFSRestart r ( LocksPathName = "/l" )`, `warning.*NFSRestart r`),
		differs("disabled volume", group+"LVMVolumeGroup vg ( VolumeGroup = v )\n"+
			"LVMLogicalVolume lv ( VolumeGroup = v LogicalVolume = l Enabled = 0 )", `warning.*Enabled = 0`),
		differs("durable writes", "group g ( SystemList = { n1, n2 } Parallel = 1 )\n"+`CFSMount m ( MountPoint = "/m"`+
			` BlockDevice = "/dev/vx/dsk/d/v" MountOpt = "mincache=dsync" )`, `warning.*mincache`),
		differs("types", `include "types.cf"`, `warning.*types.cf`),
	)
}

const sgPackage = "-- p.conf\npackage_name p\nnode_name n1\nnode_name n2\n"

func TestDifferencesFromServiceguard(t *testing.T) {
	checkDifferences(t, "serviceguard", sgPackage,
		differs("mount on all", "package_type multi_node\nfs_name /dev/l\nfs_directory /l\nfs_type ext4",
			`severe.*does not mount`, `frozen: true`),
		differs("disk monitor", "service_name m\nservice_cmd \"/bin/cmresserviced /dev/sdd1\"", `warning.*name m`),
		differs("volume group on all", "package_type multi_node\nvg v", `severe.*vg v`, `!deltag`),
		differs("shared activation", "vg v\nvgchange_cmd \"vgchange -a s\"", `severe.*vgchange -a s`, `!deltag`),
		differs("own activation", "vg v\nvgchange_cmd \"vgchange -a e -q n\"", `warning.*-q n`),
		differs("order", "operation_sequence $SGCONF/scripts/sg/external.sh\n"+
			"operation_sequence $SGCONF/scripts/sg/package_ip.sh", `warning.*package_ip.sh`),
		differs("own step", "operation_sequence /opt/mine.sh", `warning.*mine.sh`),
		differs("variable", "service_name s\nservice_cmd \"/s $LEVEL\"", `warning.*LEVEL`),
		differs("fsck", "fs_name /dev/l\nfs_directory /l\nfs_type ext4\nfs_fsck_opt -f", `warning.*fs_fsck_opt`),
	)
}

func TestCustomerFunctionsFindTheirDirectory(t *testing.T) {
	r := mustApply(t, importText("serviceguard", sgPackage+"run_script /etc/p/p.cntl\n-- p.cntl\n"+
		"function customer_defined_run_cmds\n{\necho ${0%/*}\n}"))
	script := filepath.Join(t.TempDir(), "commands.sh")
	if err := os.WriteFile(script, []byte(r.Scripts[0].Text), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := exec.Command("/bin/bash", script, "start").CombinedOutput(); string(got) != "/etc/p\n" {
		t.Errorf("got %q, %v", got, err)
	}
}

// The control script failed after a failed halt, but only when it had run all commands.
func TestCustomerCommandsFailAsBefore(t *testing.T) {
	for commands, want := range map[string]string{
		"true; test_return 52":  "went on\n<nil>",
		"false; test_return 52": "went on\nexit status 1",
		"exit_value=1":          "went on\nexit status 1",
		"false; test_return 51": "exit status 1",
		"false; test_return 60": "went on\n<nil>",
	} {
		r := mustApply(t, importText("serviceguard", sgPackage+"run_script /etc/p/p.cntl\n-- p.cntl\n"+
			"function customer_defined_run_cmds\n{\n:\n}\n"+
			"function customer_defined_halt_cmds\n{\n"+commands+"\necho went on\n}"))
		out, err := exec.Command("/bin/bash", "-c", r.Scripts[0].Text, "script", "stop").Output()
		if got := fmt.Sprint(string(out), err); got != want {
			t.Errorf("%s: got %q, want %q", commands, got, want)
		}
		warned := strings.Contains(describe(t, r, false), "After test_return")
		if warned != strings.HasSuffix(commands, "60") {
			t.Errorf("%s: warned is %v", commands, warned)
		}
	}
}

func TestStopsAndNodeNumbers(t *testing.T) {
	const dummy = "primitive a ocf:heartbeat:Dummy op monitor interval=10"
	checkDifferences(t, "pacemaker", "-- crm\nnode 1: n1\nnode $id=\"2\" n2\nnode 3: n3\n",
		differs("a stop that blocks", dummy+" op stop on-fail=block", `warning.*After a stop that fails`),
		differs("bans by number", dummy+"\nlocation l a rule -inf: #id eq 1 or #id eq 2", `systemList: \[n3\]`))
}

func TestTextThatIsCutShort(t *testing.T) {
	checkDifferences(t, "pacemaker", "-- pcs\nCluster Name: c\nPacemaker Nodes:\n n1 n2 n3\nResources:\n",
		differs("cut", "", `warning.*may be cut off`),
		differs("whole", "Cluster Properties:\n", `!may be cut off`))
}

func TestMountsThatHoldfastWouldRefuse(t *testing.T) {
	const fs = "primitive %s Filesystem params device=/dev/sdb1 directory=%s fstype=%s\n"
	twice := fmt.Sprintf(fs, "a", "/a", "xfs") + fmt.Sprintf(fs, "b", "/b", "xfs") + "group g a b"
	checkDifferences(t, "pacemaker", crmNodes,
		differs("plain", fmt.Sprintf(fs, "a", "/a", "xfs"), `type: Mount`, `!does not mount`),
		differs("subvolume", fmt.Sprintf(fs, "a", "/a", `btrfs options="subvol=a"`), `!type: Mount`, `Filesystem`),
		differs("any type", fmt.Sprintf(fs, "a", "/a", "auto"), `!type: Mount`, `Filesystem`),
		differs("link", fmt.Sprintf(fs, "a", "/var/run/a", "xfs"), `!type: Mount`, `Filesystem`),
		differs("twice", twice, `warning.*resource b.*a device twice`))
	checkDifferences(t, "serviceguard", sgPackage,
		differs("link", "fs_name /dev/l\nfs_directory /var/run/l\nfs_type ext4", `warning.*symbolic link`))
}

func TestLinksOfTheOldNodeAreFound(t *testing.T) {
	root := t.TempDir()
	if err := os.Symlink("/elsewhere", filepath.Join(root, "oracle")); err != nil {
		t.Fatal(err)
	}
	if o := foreign.Machine(t.Context(), root); !o.HasLink("/oracle/data") || o.HasLink("/srv/data") {
		t.Error("only /oracle is a link")
	}
}

func TestWhatTheOldProductProvided(t *testing.T) {
	const app = "Application a ( StartProgram = \"%s\" StopProgram = \"/bin/true\" MonitorProcesses = { a } )\n"
	const fenced = "cluster c ( UseFence = SCSI3 )\n" + vcsNodes + "group g ( SystemList = { n1, n2 } )\n" +
		"DiskGroup d ( DiskGroup = d )\n"
	checkDifferences(t, "vcs", "-- main.cf\n",
		differs("reservation", "cluster c ( )\n"+vcsNodes+"group g ( SystemList = { n1, n2 } )\n"+
			"DiskReservation r ( Disks = { sdc } )", `severe.*SCSI reservation`, `takeover: storage`),
		differs("disk group", fenced+fmt.Sprintf(app, "/bin/a"), `!takeover: storage`),
		differs("disabled", strings.Replace(fenced, "= d", "= d Enabled = 0", 1)+fmt.Sprintf(app, "/bin/a"),
			`takeover: storage`),
		differs("systemctl", fenced+fmt.Sprintf(app, "/bin/systemctl start a"), `takeover: storage`))
	checkDifferences(t, "serviceguard", sgPackage+"run_script /etc/p/p.cntl\n-- p.cntl\n",
		differs("variables", "function customer_defined_run_cmds\n{\nfor i in a; do $PACKAGE/x $i $LOST; done\n}",
			`export PACKAGE=\$SG_PACKAGE`, `warning.*use \$LOST`, `!use \$i`))
	checkDifferences(t, "pacemaker", crmNodes,
		differs("synchronous", "primitive p pgsql params rep_mode=sync\nms m p", `warning.*Commits no longer wait`))
}

// pcs 0.9 prints values without quotes.
func TestAmbiguousValueIsRefused(t *testing.T) {
	r := importText("pacemaker", "-- pcs\nCluster Name: c\nPacemaker Nodes:\n n1 n2\nResources:\n"+
		" Resource: a (class=ocf provider=heartbeat type=pgsql)\n  Attributes: start_opt=-p 1 -c port=2\n")
	if !strings.Contains(fmt.Sprint(r.Errors), "port may belong to the option") {
		t.Errorf("the errors are %v", r.Errors)
	}
}

func TestAgentThatRunsOnlyPromotableIsDescribed(t *testing.T) {
	if _, err := foreign.Machine(t.Context(), "").OCF("heartbeat", "sg_persist"); err != nil {
		t.Error(err)
	}
}
