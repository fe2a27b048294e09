//go:build machines

package installtest

import "testing"

// TestWholeSELinux has two nodes on which Debian 13's policy is enforced.
func TestWholeSELinux(t *testing.T) {
	s := newWholeSite(t, wholeDebian13, withSELinux, 2)
	s.makePair()
	s.labelsAUnitsData()
	s.n1.hidesASnapshotFromUdev()
	s.labelsAClusterFS()
	s.runsAConfinedDatabase()
	s.findsADenial()
}

// makePair makes a cluster of n1 and n2, which can switch services but not survive the loss of a node.
func (s *site) makePair() {
	s.onAll(install + "holdfast_*.deb; truncate -s 1G /srv/disk1 /srv/disk2")
	s.n1.run(`holdfast setup --no-wait -r - <<<'{cluster: shop, node: n1, init: true, tokens-into: tokens, nodes: [
  {name: n1, links: [{name: net1, address: 10.0.1.1}]}, {name: n2, links: [{name: net1, address: 10.0.1.2}]}]}'`)
	s.relax()
	s.n2.run("holdfast setup --join - <<<" + s.n1.run("cat tokens/n2.token"))
}

// confinedUnit has a shell that the policy takes for PostgreSQL, and a directory that is empty so far.
const confinedUnit = `install -d -o postgres -m 700 /var/lib/postgresql/own
	cp /usr/bin/dash /usr/local/bin/confined; chcon -t postgresql_exec_t /usr/local/bin/confined
	cat >/etc/systemd/system/own.service <<-EOF
	[Service]
	User=postgres
	WorkingDirectory=/var/lib/postgresql/own
	ExecStart=/usr/local/bin/confined -ec 'echo %H >>starts; sync starts; exec sleep 1d'
	EOF`

// confined runs a script as that unit would.
func confined(script string) string {
	return "systemd-run -q --wait -p User=postgres /usr/local/bin/confined -ec '" + script + "'"
}

const nothingRefused = "…SELinux is enforcing, and has refused nothing of Holdfast's…"

func (s *site) labelsAUnitsData() {
	s.step("a confined unit may use the mirror that covers its directory, on both kinds of device")
	s.onAll(confinedUnit)
	s.n2.run("mkdir -p /etc/holdfast; echo kernel-nbd >/etc/holdfast/device-kind")
	s.n1.run("holdfast service create unit own --yes --disk n1:/srv/disk1 --disk n2:/srv/disk1 --size 32M "+
		"--set unit=own --set datadir=/var/lib/postgresql/own", "own runs on n1, and n2 can take it over")
	s.n1.run("realpath /dev/holdfast/own/data; ps -o label= -C sleep", "/dev/loop…", "…:postgresql_t:…")
	s.n1.run("holdfast group switch own --to n2")
	s.n2.await("realpath /dev/holdfast/own/data; cat /var/lib/postgresql/own/starts", "/dev/nbd…", "n1", "n2")

	s.step("a relabelling keeps the labels")
	s.n2.run("restorecon -R /srv; ls -Z /var/lib/postgresql/own", "…:postgresql_db_t:… starts")
	s.n1.run("holdfast group switch own --to n1")
}

func (m *machine) hidesASnapshotFromUdev() {
	m.step("udev may see that a device is a snapshot")
	m.run(`holdfast volume snapshot own/data --name noon; device=$(holdfast volume attach own/data.noon)
		udevadm settle; udevadm info -q property $device`, "HOLDFAST_SNAPSHOT=1")
}

func (s *site) labelsAClusterFS() {
	s.step("a confined program may use a cluster file system with a label")
	const label = "system_u:object_r:postgresql_db_t:s0"
	s.n1.run("holdfast fs create own/shared --size 320M --mirrors 2 --mount /srv/shared --options context=" + label)
	s.n1.run("chown postgres /srv/shared; " + confined("echo from n1 >/srv/shared/note"))
	s.n2.await("ls -Z /srv/shared; cat /srv/shared/note", label+" note", "from n1")
}

func (s *site) runsAConfinedDatabase() {
	s.step("the recipe's PostgreSQL is confined, and has its log")
	s.n1.run("holdfast service create postgresql shop --yes --disk n1:/srv/disk2 --disk n2:/srv/disk2 --size 128M "+
		"--address 10.0.1.100/24", "shop runs on n1, and n2 can take it over")
	s.n1.run("ps -o label= -C postgres; cat /var/lib/holdfast/log/shop.shop-server.log",
		"…:postgresql_t:…", "…ready to accept connections")
	s.n1.run("holdfast doctor || true", nothingRefused)
	s.n2.run("holdfast doctor || true", nothingRefused)
}

func (s *site) findsADenial() {
	s.step("doctor explains a file without a label")
	s.n1.run("chcon -t unlabeled_t /srv/own/data/starts")
	s.n1.refuses(confined("echo >>/var/lib/postgresql/own/starts"))
	s.n1.await("holdfast doctor || true", `…SELinux refused … on "starts" (unlabeled_t) to "confined"…`, "…restorecon…")

	s.step("a deletion takes the rules for the labels back")
	s.n1.run("holdfast service delete own --yes")
	s.n2.run("cut -d' ' -f1 /etc/selinux/default/contexts/files/file_contexts.subs | xargs", "/srv/shop")
}
