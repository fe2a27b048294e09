//go:build machines

package installtest

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/lab/bootimage"
)

var reboots = flag.Int("reboots", 2, "how often TestReboots reboots the active node")

// slowUnits take a moment to stop, and note when they begin and end. One has an order of the user's own. Only systemd
// knows that plain needs ordered through middle, which is no resource. Each member of pair.target ends only when the
// other has begun to stop.
const slowUnits = `cd /etc/systemd/system
	for unit in plain middle ordered; do
		printf '[Service]\nExecStart=/usr/bin/sleep 3d\n' >$unit.service
		printf 'ExecStop=/bin/sh -c "echo %%N >>/root/stopped; sleep 1; echo %%N >>/root/stopped"\n' >>$unit.service
	done
	printf '[Unit]\nBefore=holdfast.service\n' >>ordered.service
	printf '[Unit]\nBefore=holdfast.service\nRequires=ordered.service\nAfter=ordered.service\n' >>middle.service
	printf '[Unit]\nRequires=middle.service\nAfter=middle.service\n' >>plain.service
	printf '[Unit]\nWants=pair@a.service pair@b.service\n' >pair.target
	printf '[Unit]\nPartOf=pair.target\n[Service]\nExecStart=/usr/bin/sleep 3d\nTimeoutStopSec=10\n' >pair@.service
	printf 'ExecStop=/bin/sh -c "touch /run/%%i; until ls /run/a /run/b; do sleep .1; done; echo %%i >>/root/pair"\n' \
		>>pair@.service
	systemctl daemon-reload`

func unitsGroup(nodes string) string {
	return `holdfast apply -f - <<<'{kind: Group, name: units, systemList: [` + nodes + `], resources: [
  {name: plain, type: SystemdUnit, attributes: {Unit: plain}},
  {name: pair, type: SystemdUnit, attributes: {Unit: pair.target}},
  {name: ordered, type: SystemdUnit, attributes: {Unit: ordered}}]}'`
}

// shutDownCleanly checks the last boot of a machine: the cluster has stopped the units, and nobody has killed anything.
func (m *machine) shutDownCleanly() {
	m.t.Helper()
	m.run("paste -s -d ' ' stopped; rm stopped", "plain plain middle middle ordered ordered")
	m.run("sort pair | paste -s -d ' '; rm pair", "a b")
	m.run(`journalctl -b -1 -o cat >last-boot; grep 'Stopped holdfast.service' last-boot
		! grep -E 'holdfast.*(SIGKILL|timed out)|not left the cluster in time|ordering cycle' last-boot`)
}

const domain = `<domain type="qemu"><name>erp</name><uuid>5d1cd6f0-6945-4de6-8c2f-c84ce2979511</uuid>
<memory unit="MiB">160</memory><features><acpi/></features><os><type arch="x86_64" machine="q35">hvm</type>
<kernel>/srv/kernel</kernel><initrd>/srv/initrd</initrd><cmdline>%s</cmdline></os>
<devices><controller type="usb" model="none"/><memballoon model="none"/></devices></domain>`

const guestGroups = `holdfast apply -f - <<EOF
kind: Group
name: mail
systemList: [n1, n2]
autoStartList: [n1, n2]
dependsOn: [{group: cvm, location: local, rigidity: soft}]
resources:
- {name: mail-vm, type: VirtualMachine, attributes: {Memory: 160M, Volumes: guests/mail, Accelerator: tcg,
    Kernel: /srv/kernel, Initrd: /srv/initrd, KernelArguments: "%s", StopWait: 5s}}
---
kind: Group
name: erp
systemList: [n1, n2]
autoStartList: [n1, n2]
takeover: time
resources:
- {name: erp-vm, type: Libvirt, attributes: {Domain: erp, StopWait: 5s}}
---
kind: Group
name: wiki
systemList: [n1, n2]
autoStartList: [n1, n2]
resources:
- {name: wiki-box, type: Container, attributes: {RootFS: /srv/wiki, OwnDisks: true, Command: "/busybox sh /serve"}}
EOF`

// prepareGuests gives both nodes what the three kinds of guests need.
func (s *site) prepareGuests() {
	initrd := filepath.Join(s.t.TempDir(), "initrd")
	kernel, err := bootimage.Counter(s.t.Context(), initrd)
	check(s.t, err)
	key := s.n1.run("ssh-keygen -q -N '' -t ed25519 -f .ssh/id_ed25519; cat .ssh/id_ed25519")
	for _, m := range []*machine{s.n1, s.n2} {
		m.upload(kernel, "/srv/kernel")
		m.upload(initrd, "/srv/initrd")
		m.run(`umask 077; echo '` + key + `' >.ssh/id_ed25519; ssh-keygen -y -f .ssh/id_ed25519 >.ssh/authorized_keys
			echo 'StrictHostKeyChecking accept-new' >.ssh/config`)
		// The machines share a kernel, so libvirt must leave its devices and control groups alone.
		m.run(`printf '%s\n' 'namespaces = []' 'cgroup_controllers = []' 'security_driver = "none"' \
				'user = "root"' 'group = "root"' 'remember_owner = 0' 'max_core = 0' >>/etc/libvirt/qemu.conf
			echo "host_uuid = \"$(cat /proc/sys/kernel/random/uuid)\"" >>/etc/libvirt/libvirtd.conf
			systemctl restart libvirtd
			mkdir /srv/wiki; cp /bin/busybox /srv/wiki
			echo 'trap exit TERM; /busybox sleep 1d & wait' >/srv/wiki/serve`)
		m.run("virsh -c qemu:///system define /dev/stdin <<'EOF'\n" +
			fmt.Sprintf(domain, bootimage.CounterArguments) + "\nEOF")
	}
}

// TestReboots reboots the node that runs a unit, a database, two guests and a container, again and again.
func TestReboots(t *testing.T) {
	s := newSite(t, debian13WithGuests)
	s.follow("install.md", "Install")
	s.follow("install.md", "Two nodes and an arbiter", "Without questions")
	s.relax()
	s.follow("database.md", "Install PostgreSQL", "Make the mirror", "Make the database")
	s.prepareGuests()
	for _, m := range []*machine{s.n1, s.n2} {
		m.run(slowUnits)
		m.run("truncate -s 128M /srv/disk")
	}
	s.n1.run(unitsGroup("n1, n2"))
	s.n1.await("holdfast group online units --node n1")
	s.n2.run("holdfast disk init /srv/disk; holdfast disk share /srv/disk")
	s.n1.run(`holdfast dg create guests --shared --init /srv/disk n2:/srv/disk
		holdfast volume create guests/mail --size 16M --mirrors 2`)
	s.n1.run(fmt.Sprintf(guestGroups, bootimage.CounterArguments))
	load := s.startLoad()
	active, standby := s.n1, s.n2
	for i := range *reboots {
		standby.await("holdfast status", "healthy: all 2 nodes up, 6 of 6 groups online…")
		active.do(&step{command: []string{"reboot", "poweroff"}[i/2%2]})
		load.goesOn()
		// A guest that has booted there has no -incoming.
		standby.await("pgrep -cf '^[^ ]*qemu-system.* -incoming'; virsh -c qemu:///system domstate erp", "2", "running")
		active.powerOn()
		active.await("holdfast status", "healthy: all 2 nodes up, 6 of 6 groups online…")
		active.shutDownCleanly()
		active.run(`holdfast events >events
			! grep -E 'resource.(killed|faulted)|node.(faulted|evicted)|migration-failed' events`)
		t.Logf("reboot %d of %d was clean", i+1, *reboots)
		active, standby = standby, active
	}
	load.verify()
	standby.drillsTheWayToTheData()
	s.stopsStrays()
}
