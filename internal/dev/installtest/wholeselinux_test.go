//go:build machines

package installtest

import "testing"

// TestWholeSELinux has two nodes on which Debian 13's policy is enforced.
func TestWholeSELinux(t *testing.T) {
	t.Parallel()
	s := newWholeSite(t, wholeDebian13, withSELinux, 2)
	s.makePair()
	s.labelsAUnitsData()
}

// makePair makes a cluster of n1 and n2, which can switch services but not survive the loss of a node.
func (s *site) makePair() {
	s.onAll("dpkg -i holdfast_*.deb")
	s.n1.run(`holdfast setup --no-wait -r - <<<'{cluster: shop, node: n1, init: true,
  tokens-into: holdfast-tokens, nodes: [
  {name: n1, links: [{name: net1, address: 10.0.1.1}]}, {name: n2, links: [{name: net1, address: 10.0.1.2}]}]}'`)
	s.relax()
	s.n2.run("holdfast setup --join - <<<" + s.n1.run("cat holdfast-tokens/n2.token"))
}

// confinedUnit runs PostgreSQL as Debian's policy knows it, with a directory that is empty so far.
const confinedUnit = `install -d -o postgres -m 700 /var/lib/postgresql/own
	bin=/usr/lib/postgresql/17/bin
	cat >/etc/systemd/system/own.service <<-EOF
	[Service]
	User=postgres
	ExecCondition=/bin/sh -c '[ -e /var/lib/postgresql/own/PG_VERSION ] || $bin/initdb -N /var/lib/postgresql/own'
	ExecStart=$bin/postgres -D /var/lib/postgresql/own -c listen_addresses=
	KillSignal=SIGINT
	TimeoutStartSec=10min
	EOF
	systemctl daemon-reload`

func (s *site) labelsAUnitsData() {
	s.step("a confined unit may use the mirror that covers its directory")
	s.onAll(confinedUnit)
	s.n1.run("holdfast service create unit own --yes --disk n1:/dev/sdb --disk n2:/dev/sdb --size 200M "+
		"--set unit=own --set datadir=/var/lib/postgresql/own", "own runs on n1, and n2 can take it over")
}
