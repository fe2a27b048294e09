//go:build long

package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/dev/corpus"
	"github.com/holdfast-ha/holdfast/internal/lab/busybox"
)

// newPacemakerMove makes a lab of three nodes, with these files in the test's directory.
func newPacemakerMove(t *testing.T, files map[string]string) *move {
	m := newMove(t, corpus.Sample{Nodes: []string{"n1", "n2", "n3"}})
	for name, text := range files {
		m.must(os.WriteFile(filepath.Join(m.home, name), []byte(text), 0o755))
	}
	return m
}

func (m *move) importPacemaker(file string) {
	m.sh("n1", "$H export >new.yaml; $H import pacemaker "+file+" --base new.yaml --accept warning --out imported.yaml")
	text, err := os.ReadFile(filepath.Join(m.home, "imported.yaml"))
	m.must(err)
	m.groups = config.Parse(config.File{Text: text}).Configuration().GetGroups()
}

func (m *move) kill(node string) {
	_, err := m.Kill(node)
	m.must(err)
}

const sapCluster = `primitive central SAPInstance params InstanceName=HF1_ASCS00_central meta migration-threshold=1 \
  op monitor interval=1s
primitive replica SAPInstance params InstanceName=HF1_ERS10_replica IS_ERS=true op monitor interval=1s
colocation apart -5000: replica central
location follow central rule 2000: runs_ers_HF1 eq 1
order handover Optional: central:start replica:stop symmetrical=false
`

// sapInstance stands in for SAP. Central services get the locks only from a replica that still runs on their node.
const sapInstance = `#!/bin/sh
case $1 in
start) [ "$OCF_RESKEY_IS_ERS" ] || cat /srv/replica >/srv/locks || :; : >/srv/$OCF_RESOURCE_INSTANCE ;;
stop) rm -f /srv/$OCF_RESOURCE_INSTANCE ;;
monitor) [ -e /srv/$OCF_RESOURCE_INSTANCE ] || exit 7 ;;
*) exit 3 ;;
esac
`

// SAP's central services follow their enqueue replica, wherever that is, after a fault and after the loss of a node.
func TestPacemakerSAP(t *testing.T) {
	m := newPacemakerMove(t, map[string]string{"crm.txt": sapCluster, "agent": sapInstance})
	for _, n := range m.Nodes() {
		m.sh(n, "mount --bind agent /usr/lib/ocf/resource.d/heartbeat/SAPInstance")
	}
	m.importPacemaker("crm.txt")
	m.sh("n1", "$H apply -f imported.yaml")
	// follows puts the replica on one of the two free nodes, so no fixed order of nodes passes both rounds.
	follows := func(free int, fail func(node string)) {
		central := m.serving("")["central"]
		replica := m.others(central)[free]
		if m.await("replica", central) != replica {
			m.sh(central, "$H group switch replica --to "+replica)
		}
		m.sh(replica, "echo locks of "+central+" >/srv/replica")
		fail(central)
		if now := m.await("central", central); now != replica {
			t.Fatalf("UNSAFE: the central services went from %s to %s, not to %s", central, now, replica)
		}
		if got := m.sh(replica, "cat /srv/locks"); got != "locks of "+central {
			t.Errorf("UNSAFE: the central services have found %q", got)
		}
		m.await("replica", replica)
	}
	for free := range 2 {
		follows(free, func(node string) { m.sh(node, "rm /srv/central") })
		m.sh("n1", "$H group clear central")
	}
	follows(1, m.kill)
}

const bundleCIB = `<cib><configuration><resources>
<bundle id="shop">
  <podman image="localhost/shop" network="host"/>
  <network control-port="3121"/>
  <storage><storage-mapping id="pages" source-dir="/srv/pages" target-dir="/www" options="ro"/></storage>
  <primitive id="server" class="ocf" provider="shop" type="httpd">
    <instance_attributes id="own"><nvpair id="port" name="port" value="8080"/></instance_attributes>
    <operations><op id="look" name="monitor" interval="1s"/></operations>
  </primitive>
</bundle>
<bundle id="cache">
  <podman image="localhost/shop" network="host" replicas="3" run-command="/bin/httpd -f -p 8081 -h /etc"/>
</bundle>
<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="at">
  <nvpair id="ip" name="ip" value="10.77.1.150"/><nvpair id="mask" name="cidr_netmask" value="24"/>
</instance_attributes></primitive>
</resources><constraints>
<rsc_colocation id="near" rsc="address" with-rsc="shop" score="INFINITY"/>
</constraints></configuration></cib>
`

// httpdAgent is only in the image.
const httpdAgent = `#!/bin/sh
case $1 in
start) httpd -p $OCF_RESKEY_port -h /www ;;
stop) killall httpd || : ;;
monitor) wget -qO /dev/null http://127.0.0.1:$OCF_RESKEY_port/node || exit 7 ;;
esac
`

// A bundle's agent runs in its container, restarts its server there, and moves with it.
func TestPacemakerBundles(t *testing.T) {
	m := newPacemakerMove(t, map[string]string{"cib.xml": bundleCIB, "httpd": httpdAgent})
	m.must(busybox.Install(filepath.Join(m.home, "root")))
	m.sh("n1", "install -D httpd root/usr/lib/ocf/resource.d/shop/httpd; tar -C root -cf root.tar .")
	for _, n := range m.Nodes() {
		m.sh(n, ownDirs+"\npodman import root.tar localhost/shop; mkdir /srv/pages; echo "+n+" >/srv/pages/node")
	}
	m.importPacemaker("cib.xml")
	m.sh("n1", "$H apply -f imported.yaml")
	const get = "curl -sf --noproxy '*' --retry 60 --retry-delay 1 --retry-all-errors -m 10 "
	serves := func(lost string) string {
		node := m.serving(lost)["shop"]
		if got := m.sh(m.others(lost)[0], get+"10.77.1.150:8080/node"); got != node {
			t.Fatalf("the bundle runs on %s, and answers %q", node, got)
		}
		for _, n := range m.others(lost) {
			m.sh(n, get+"127.0.0.1:8081/group")
		}
		return node
	}
	first := serves("")
	m.sh(first, "runc --root /run/holdfast/containers/runc exec shop killall httpd")
	if again := serves(""); again != first {
		t.Errorf("the server has moved to %s, and not restarted on %s", again, first)
	}
	m.kill(first)
	serves(first)
}

// gfs2Cluster has a GFS2 on shared LVM, as Red Hat's guide sets it up, and one on a plain disk.
const gfs2Cluster = `primitive dlm ocf:pacemaker:controld op monitor interval=30s
primitive lvmlockd lvmlockd op monitor interval=30s
group locking dlm lvmlockd
clone locking-clone locking meta interleave=true
primitive lv LVM-activate params vgname=shared lvname=home activation_mode=shared vg_access_mode=lvmlockd
primitive home Filesystem params device=/dev/shared/home directory=/srv/home fstype=gfs2 options=noatime
group files lv home
clone files-clone files meta interleave=true
order locks-first Mandatory: locking-clone files-clone
colocation with-locks inf: files-clone locking-clone
primitive app Dummy op monitor interval=10s
order files-first Mandatory: files-clone app
colocation with-files inf: app files-clone
primitive scratch Filesystem params device=/dev/disk/by-id/lun1 directory=/srv/scratch fstype=gfs2
clone scratch-clone scratch meta interleave=true
order locks-first-too Mandatory: locking-clone scratch-clone
`

// dlm with GFS2 becomes a cluster file system that keeps its files over the loss of a node. A GFS2 that stays one is
// not mounted, since the old cluster may have it; make test-vm-gfs2 has a kernel for that type.
func TestPacemakerGFS2(t *testing.T) {
	daemons := strings.ReplaceAll(volumeDaemons, "[n1, n2]", "[n1, n2, n3]")
	m := newPacemakerMove(t, map[string]string{"crm.txt": gfs2Cluster, "cvm.yaml": daemons})
	m.sh("n1", "$H apply -f cvm.yaml")
	m.awaitAll()
	m.importPacemaker("crm.txt")
	for _, n := range m.Nodes() {
		m.sh(n, fmt.Sprintf("$H disk init --create 512M $PWD/%s.disk; $H disk share $PWD/%[1]s.disk", n))
	}
	// The steps of the report.
	m.sh("n1", `$H dg create shared --shared $PWD/n1.disk n2:$PWD/n2.disk n3:$PWD/n3.disk
		$H volume create shared/home --size 320M --mirrors 3; $H volume attach shared/home
		/sbin/mkfs.xfs -q /dev/holdfast/shared/home; mkdir /srv/new; mount /dev/holdfast/shared/home /srv/new
		echo old >/srv/new/rows; umount /srv/new; $H volume detach shared/home; $H apply -f imported.yaml`)
	first := m.await("app", "")
	for _, n := range m.Nodes() {
		m.sh(n, "$H group online files-clone --node "+n+"; echo "+n+" >>/srv/home/rows; sync /srv/home/rows")
	}
	m.kill(first)
	m.sh(m.await("app", first), "echo later >>/srv/home/rows")
	for _, n := range m.others(first) {
		if got := strings.Fields(m.sh(n, "cat /srv/home/rows")); strings.Join(got, " ") != "old n1 n2 n3 later" {
			t.Errorf("UNSAFE: %s reads %q", n, got)
		}
		if shown := m.sh(n, "$H group show scratch-clone"); !strings.Contains(shown, "unmount its GFS2") {
			t.Errorf("UNSAFE: the GFS2 of the old cluster is not frozen:\n%s", shown)
		}
	}
}
