//go:build machines

package installtest

import (
	"slices"
	"testing"
)

// relax gives the cluster timers that a busy test machine can keep.
func (s *site) relax() {
	s.n1.run("holdfast apply -f - <<<'{kind: Cluster, name: shop, timers: {peerinact: " + s.peerinact + "}}'")
}

func TestDatabase(t *testing.T) {
	t.Parallel()
	s := newSite(t, debian12)
	s.follow("install.md", "Install")
	s.follow("install.md", "Two nodes and an arbiter", "Without questions")
	s.relax()
	s.follow("database.md", "Install PostgreSQL", "Make the mirror", "Make the database")
	s.n1.run("systemctl is-active holdfast-volumes")
	s.follow("database.md", "See what it stands on")
	load := s.startLoad()
	s.follow("database.md", "Cut the power")
	load.goesOn()
	s.n1.powerOn()
	s.follow("database.md", "Bring the node back")
	load.goesOn()

	t.Log("a shutdown moves the database, and is no failure")
	s.n1.do(&step{command: "poweroff"})
	s.n2.await("holdfast status", "degraded: …node n1 is stopped…")
	load.goesOn()
	s.n1.powerOn()
	s.n1.run("journalctl -b -1 -o cat", "Stopped holdfast.service…", "Stopping holdfast-volumes.service…")
	s.n2.await("holdfast status", "healthy: …")

	s.moveToIPv6()
	load.goesOn()

	s.follow("install.md", "Remove")
	load.verify()
}

func (s *site) moveToIPv6() {
	const page = "addresses.md"
	s.follow(page, "Add the new addresses", "Move the links")
	arbiter := steps(s.t, page, "Move the arbiter")
	onNode := slices.IndexFunc(arbiter, func(s *step) bool { return s.on == "n1" })
	s.take(arbiter[:onNode])
	s.n1.run("umask 077; echo " + s.n3.run("cat new.token") + " >new.token")
	s.take(arbiter[onNode:])
	s.follow(page, "Remove the old addresses")
	s.n3.run("ss -Htn state established 'sport = :7947'", "…[fd00:1::1]:…")
}

func TestUnattended(t *testing.T) {
	t.Parallel()
	s := newSite(t, debian12)
	s.follow("install.md", "Install")
	s.n3.run("holdfast arbiter init --address 10.0.1.3:7947; systemctl enable --now holdfast-arbiter")
	s.n3.refuses("holdfast status", "it is an arbiter: run holdfast arbiter status…")
	s.n1.run("umask 077; echo " + s.n3.run("holdfast arbiter token 2>/dev/null") + " >arb1.token")
	page := steps(t, "install.md", "On new machines, without questions")
	first := slices.IndexFunc(page, func(s *step) bool { return s.on == "n2" })
	for _, step := range page[:first] {
		s.n1.do(step)
	}
	s.relax()
	s.n2.run("umask 077; echo " + s.n1.run("cat holdfast-tokens/n2.token") + " >n2.token")
	s.take(page[first:])
	s.n2.await("holdfast status", "healthy: all 2 nodes up…")
	s.n2.await("holdfast quorum show", "…arb1…")

	t.Log("the metrics' unit reaches the daemons from its sandbox")
	s.n2.run("systemctl enable --now holdfast-metrics")
	s.n2.await(`exec 3<>/dev/tcp/127.0.0.1/9946; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3`,
		"holdfast_cluster_quorum 1")
}

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	s := newSite(t, debian13)
	s.follow("install.md", "Install")
	if out := s.n1.run("systemd-analyze verify --man=no /usr/lib/systemd/system/holdfast*"); out != "" {
		t.Error(out)
	}
	s.n1.refuses("holdfast status", "make or join one with holdfast setup…")
	s.n1.refuses("holdfast doctor", "next: …make or join one with holdfast setup")
	s.n1.refuses("holdfast volume list", "…systemctl enable --now holdfast-volumes…")
	s.n1.refuses("systemctl start holdfast")

	page := steps(t, "install.md", "Three nodes")
	// The state directory may be a file system of its own.
	for _, m := range []*machine{s.n1, s.n3} {
		m.run(`mkdir -p /state/lost+found /var/lib/holdfast
			echo /state /var/lib/holdfast none bind >>/etc/fstab; mount /var/lib/holdfast`)
	}
	s.n1.do(page[0])
	s.relax()
	s.blockedJoin()
	s.n2.do(page[1])
	s.n3.do(page[1])
	s.n1.do(page[2])
	s.n2.refuses("holdfast setup", "…this machine is a node already…")
	s.upgradeInPlace()
	s.failedMove()
	s.n3.activation()
	s.n1.serveNBDClients()

	t.Log("a removal refuses under a mounted volume, and leaves no process")
	s.n1.refuses("apt-get remove -y holdfast", "/dev/holdfast/own/files is mounted at /mnt…")
	s.n1.run("umount /mnt; apt-get purge -y holdfast; ! pgrep -a holdfast")

	t.Log("the RPM brings the node and its volume back")
	s.n1.run("rpm -i --nodeps holdfast-*.rpm; systemctl enable --now holdfast holdfast-volumes")
	s.n1.await("holdfast node list", "n1 …running…")
	s.n1.await("mount /dev/holdfast/own/files /mnt")

	t.Log("a shutdown leaves units to the cluster, and flushes what was mounted by hand")
	s.n1.run(slowUnits)
	s.n1.run(unitsGroup("n1"))
	s.n1.await("holdfast group online units")
	s.n1.run("echo unflushed >>/mnt/note")
	s.n1.do(&step{command: "reboot"})
	s.n1.powerOn()
	s.n1.shutDownCleanly()
	s.n1.await("mount /dev/holdfast/own/files /mnt")
	s.n1.run("cat /mnt/note; umount /mnt", "before", "after", "unflushed")
	s.n1.run("rpm -V --nodeps holdfast; rpm -e holdfast; ! pgrep -a holdfast", "Holdfast is removed. …")
}

// serveNBDClients has the system's QEMU and libnbd write to a volume, and read what the other one has written.
func (m *machine) serveNBDClients() {
	m.run(`holdfast volume create own/raw --size 4M; holdfast volume attach own/raw
		volume='nbd+unix:///?socket=/run/holdfast/nbd/own/raw'
		head -c 4M /dev/urandom >first; head -c 2M /dev/urandom >second; truncate -s 4M second
		qemu-img convert -n -f raw -O raw first "$volume"; nbdcopy "$volume" - | cmp - first
		nbdcopy --flush second "$volume"; qemu-img compare -f raw -F raw second "$volume"
		holdfast volume detach own/raw`, "Images are identical.")
}

// blockedJoin tries n2's token where it must not work. It stays good.
func (s *site) blockedJoin() {
	join := "holdfast setup --join - <<<" + s.n1.run("cat /etc/holdfast/tokens/n2.token")
	s.n3.refuses(join, "FAILED  n2 has the address 10.0.1.2, but this machine does not…")
	const rules = `ip rule $op to 10.0.1.2 ipproto udp dport 7946 prohibit
		ip rule $op to 10.0.2.2 ipproto tcp dport 7946-7947 prohibit`
	s.n1.run("op=add\n" + rules)
	s.n2.refuses(join, "FAILED  UDP from n1 to 10.0.1.2:7946 is blocked…",
		"FAILED  TCP from n1 to 10.0.2.2:7946 is blocked…", "warning TCP from n1 to 10.0.2.2:7947 is blocked…")
	s.n1.run("op=delete\n" + rules)
	s.n2.run("test ! -e /var/lib/holdfast; test ! -e /etc/holdfast")
}

// upgradeInPlace has a service that can run nowhere else, and a mounted volume.
func (s *site) upgradeInPlace() {
	s.n1.run(`systemctl start holdfast-volumes
		holdfast apply -f - <<<'{kind: Group, name: lone, systemList: [n1],
  resources: [{name: nap, type: Process, attributes: {PathName: /usr/bin/sleep, Arguments: 1d}}]}'`)
	s.n1.await("holdfast group online lone")
	s.n1.await("holdfast dg list")
	s.n1.run(`holdfast dg create own --init /dev/sdb; holdfast volume create own/files --size 32M
		holdfast volume attach own/files; mkfs.ext4 -q /dev/holdfast/own/files; mount /dev/holdfast/own/files /mnt
		echo before >/mnt/note`)
	service := s.n1.run("pgrep -fx '/usr/bin/sleep 1d'")
	s.follow("upgrade.md", "Without moving services")
	s.n1.allRun("/usr/bin/holdfast", 5)
	s.n1.run("echo after >>/mnt/note; sync /mnt/note; holdfast upgrade", "…there is nothing to do")

	s.t.Log("an upgrade refuses to stop the service, and to leave together with another node")
	s.n1.run("dpkg -i holdfast_*.deb")
	s.n1.await("holdfast status", "…guard, clusterd, volumed, iod, vold of n1 still run another program…")
	s.n1.refuses("holdfast upgrade --timeout 1ms", "group lone would stop…")
	s.n2.run("holdfast signal set holdfast-upgrade up")
	s.n1.refuses("holdfast upgrade --in-place", "…n2 is being upgraded…")
	s.n2.run("holdfast signal clear holdfast-upgrade")
	s.n1.run("pgrep -fx '/usr/bin/sleep 1d'", service)

	s.t.Log("a second run ends a forced upgrade that has failed half-way")
	const dropIn = "/etc/systemd/system/holdfast.service.d"
	s.n1.run("mkdir " + dropIn + `; printf '[Unit]\nAssertPathExists=/root/repaired\n' >` + dropIn + "/broken.conf")
	s.n1.refuses("systemctl daemon-reload; holdfast upgrade --force", "starting the node", "…repeat this command")
	s.n1.run("touch repaired; holdfast upgrade; pgrep -fx '/usr/bin/sleep 1d'")
	s.n1.allRun("/usr/bin/holdfast", 5)
}

// failedMove has a service that should be able to run on n3, and does not start there.
func (s *site) failedMove() {
	s.n3.run("cp /usr/bin/sleep /opt/only-here")
	s.n2.run(`cp /usr/bin/sleep /opt/only-here
		holdfast apply -f - <<<'{kind: Group, name: stuck, systemList: [n2, n3],
  resources: [{name: only, type: Process, attributes: {PathName: /opt/only-here, Arguments: 1d}}]}'`)
	s.n2.await("holdfast group online stuck --node n2")
	s.n2.await("holdfast status", "healthy: …")
	s.n3.run("rm /opt/only-here") // after its drill
	guard := s.n2.run("cat /run/holdfast/guard.lock")
	s.n2.refuses("dpkg -i holdfast_*.deb; holdfast upgrade", "no daemon was restarted…")
	s.n2.await("pgrep -x only-here; cat /run/holdfast/guard.lock", guard)
}
