//go:build machines

package installtest

import "testing"

// TestWholeCluster has three machines behind firewalld, with AppArmor.
func TestWholeCluster(t *testing.T) {
	s := newWholeSite(t, wholeDebian13, withAppArmor, 3)
	// The page installs PostgreSQL, which would start it.
	s.onAll("[ $HOSTNAME = n3 ] || systemctl enable --now postgresql")
	s.typeTenCommands().verify()
	s.findsAClosedPort()
	s.sharesUnderAppArmor()
	s.keepsAGuestsState()
}

func (s *site) findsAClosedPort() {
	s.step("the package's services of firewalld have the ports of sites and of GFS2 apart")
	s.n3.run("firewall-cmd -q --reload; for s in site gfs2; do firewall-cmd --info-service holdfast-$s; done",
		"ports: 7949-7951/tcp", "ports: 21065/tcp 21064/tcp")

	s.step("doctor finds a port that was closed on the standby")
	const rule = `'rule family="ipv4" destination address="10.0.1.100" port port="5432" protocol="tcp" accept'`
	s.n1.run("firewall-cmd --remove-rich-rule "+rule+"; holdfast doctor || true", "…firewalld refuses 5432/tcp…")

	s.step("a deletion closes the service's port")
	s.n2.run("holdfast service delete shop --erase --yes")
	s.n2.run("firewall-cmd --permanent --list-rich-rules | wc -w", "0")
}

func (s *site) sharesUnderAppArmor() {
	s.step("Samba serves a share under its enforced profile, on both nodes")
	s.onAll(`useradd --uid 777 scanner; cd /etc/apparmor.d
		[ $HOSTNAME = n3 ] || for profile in usr.sbin.smbd samba-*; do
			sed -i 's/ *flags=(complain)//; s/complain, *//; s/, *complain//' $profile; apparmor_parser -r $profile
		done`)
	client := s.n1.run(`holdfast service create samba scans --yes --disk n1:/dev/sdb --disk n2:/dev/sdb --size 32M \
		--address 10.0.1.101/24 --set user=scanner 2>&1 | grep ^smbclient`)
	s.n3.run("echo first >page; " + client + " -t 120 -c 'put page'")
	s.n1.run("holdfast group switch scans --to n2")
	s.n3.run(client+" -t 120 -c 'get page -'", "first")
	s.n2.run("cat /proc/$(pgrep -ox smbd)/attr/current", "smbd (enforce)")
	s.n2.run("holdfast doctor || true", "…AppArmor is on, and has refused nothing of Holdfast's…")
}
