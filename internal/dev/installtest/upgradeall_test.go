//go:build machines

package installtest

import "testing"

var debian12WithSSH = newSystem("bookworm", "15", basePackages+",openssh-server,openssh-client,sudo")

// silence is a rule that drops the answers of an arbiter.
const silence = "sport 7947 blackhole"

// These releases know nothing of the command that upgrades them.
func TestUpgradeAll(t *testing.T) {
	for _, commit := range []string{thirdRelease, firstRelease} {
		t.Run(commit, func(t *testing.T) { upgradeAllFrom(t, commit) })
	}
}

func upgradeAllFrom(t *testing.T, commit string) {
	old := program(t, commit)
	s := newSite(t, debian12WithSSH)
	s.setUpByHand(old)
	s.follow("database.md", "Install PostgreSQL", "Make the mirror", "Make the database")
	load := s.startLoad()
	s.n1.await("holdfast status", "healthy: …")

	t.Log("nothing begins without a login and the new package everywhere")
	s.n1.run("apt-get install -y ./holdfast_*.deb")
	s.n1.refuses("holdfast upgrade --all", "…n2: can't log in at n2 …", "…arb1: can't log in at 10.0.1.3 …")
	s.allowLogins()
	s.n1.refuses("holdfast upgrade --all", "…n2: it has an older package…")
	s.follow("upgrade.md", "If you wrote the units yourself")
	s.n1.refuses("holdfast upgrade --all --host n2=n3", "…the machine that answers for n2 is not that node…")
	s.n1.run("holdfast node freeze n2")
	s.n2.refuses("holdfast upgrade --check", "…group cvm would not start again…")
	s.n1.run("holdfast node unfreeze n2")
	s.n3.run("ip rule add " + silence)
	s.n1.refuses("holdfast upgrade --all", "…n2 can't use the point arb1…")
	s.n3.run("ip rule delete " + silence)
	s.n1.await("holdfast upgrade --all --check", "the upgrade can begin; nothing was changed")
	s.n1.allRun("/root/old", 5)
	s.n2.allRun("/root/old", 5)

	t.Log("a node that does not come back stops the upgrade")
	s.n2.failsToStart("holdfast")
	s.n1.refuses("holdfast upgrade --all", "…the upgrade has stopped at n2: …; not begun: n1, arb1…")
	s.n1.allRun("/root/old", 5)
	s.n3.allRun("/root/old", 1)
	load.goesOn()

	t.Log("so does the node on which the command runs")
	s.n2.run("touch repaired")
	s.n1.failsToStart("holdfast")
	s.n1.refuses("holdfast upgrade --all --ssh 'ssh -l admin'", "n2: all daemons of this machine run …",
		"…the upgrade has stopped at n1: …; not begun: arb1…")
	s.n3.allRun("/root/old", 1)
	load.goesOn()

	t.Log("and so does the arbiter")
	s.n3.failsToStart("holdfast-arbiter")
	s.n1.refuses("touch repaired; holdfast upgrade --all", "…the upgrade has stopped at arb1…")
	s.n3.run("touch repaired")
	s.n1.run("holdfast upgrade --all", "arb1: restarting the arbiter", "n1, n2 and arb1 run …")
	s.allRunThePackage()

	t.Log("a signal that a reboot has left is cleared")
	s.n2.run("holdfast signal set holdfast-upgrade up")
	s.n1.run("holdfast upgrade --all; ! holdfast signal list | grep -w up")
	s.n1.run("holdfast upgrade --all", "…; there was nothing to do")

	t.Log("the manual's example, from this release to itself")
	s.n1.await("holdfast group switch database --to n1")
	s.n1.await("holdfast status", "healthy: …")
	s.follow("upgrade.md", "The whole cluster")
	s.allRunThePackage()
	load.verify()
}

func (s *site) allRunThePackage() {
	s.n1.allRun("/usr/bin/holdfast", 5)
	s.n2.allRun("/usr/bin/holdfast", 5)
	s.n3.allRun("/usr/bin/holdfast", 1)
}

// allowLogins lets n1's root log in on the other machines: as root, and as a user with sudo.
func (s *site) allowLogins() {
	key := s.n1.run(`mkdir -p .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
		echo StrictHostKeyChecking accept-new >.ssh/config; cat .ssh/id_ed25519.pub`)
	s.onAll(`useradd -m admin; echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
		mkdir -p .ssh ~admin/.ssh; echo '` + key + `' | tee .ssh/authorized_keys ~admin/.ssh/authorized_keys`)
}

// failsToStart keeps a unit from starting until root has a file "repaired".
func (m *machine) failsToStart(unit string) {
	m.run(`dropIns=/etc/systemd/system/` + unit + `.service.d; mkdir -p $dropIns
		printf '[Unit]\nAssertPathExists=/root/repaired\n' >$dropIns/broken.conf
		systemctl daemon-reload`)
}
