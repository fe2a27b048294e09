//go:build machines

package installtest

// strayUnits each leave a process that systemd's own stop does not end.
const strayUnits = `cd /etc/systemd/system
	echo "su - postgres -c 'nohup sleep 7001 >/dev/null 2>&1 &'" >/usr/local/lib/start-with-su
	# Somebody else's su, during the start.
	echo "systemd-run --wait su - postgres -c 'nohup sleep 7009 >/dev/null 2>&1 &'" >>/usr/local/lib/start-with-su
	cat >with-su.service <<-EOF
	[Service]
	Type=forking
	RemainAfterExit=yes
	GuessMainPID=no
	ExecStart=/bin/sh /usr/local/lib/start-with-su
	EOF
	printf '[Service]\nUser=postgres\nPAMName=login\nExecStart=/bin/sh -c "sleep 7002 & exec sleep 3d"\n' \
		>with-pam.service
	printf '[Service]\nKillMode=process\nExecStart=/bin/sh -c "sleep 7003 & exec sleep 3d"\n' >with-worker.service
	systemctl daemon-reload`

// stopsStrays checks that no process of a unit runs on two nodes after a switch.
func (s *site) stopsStrays() {
	const count = "pgrep -cf '^sleep 700[123]' || true"
	s.n1.run(strayUnits)
	s.n2.run(strayUnits)
	s.n1.run(`holdfast apply -f - <<<'{kind: Group, name: strays, systemList: [n1, n2], resources: [
  {name: su, type: SystemdUnit, attributes: {Unit: with-su}},
  {name: pam, type: SystemdUnit, attributes: {Unit: with-pam}},
  {name: worker, type: SystemdUnit, attributes: {Unit: with-worker}}]}'`)
	s.n1.await("holdfast group online strays --node n1")
	s.n1.await(count, "3")
	s.n1.await("holdfast status | grep -c 'with-su.service has processes in the login session'", "1")
	s.n1.run("holdfast group switch strays --to n2")
	s.n1.run(count, "0")
	s.n1.run("pgrep -cf '^sleep 7009'", "1")
	s.n2.await(count, "3")
	s.n1.run(`mkdir -p /usr/lib/systemd/system/multi-user.target.wants
		ln -s /etc/systemd/system/with-worker.service /usr/lib/systemd/system/multi-user.target.wants/
		systemctl daemon-reload; holdfast group drill strays --node n1 >drill || true
		rm /usr/lib/systemd/system/multi-user.target.wants/with-worker.service; systemctl daemon-reload`)
	s.n1.run("grep -q 'systemd starts with-worker.service at boot' drill")
	s.n2.run("holdfast group offline strays")
}

// drillsTheWayToTheData checks that a standby is not ready if the database or QEMU can't reach its files.
func (m *machine) drillsTheWayToTheData() {
	m.run("chmod 750 /srv; holdfast group drill database --node " + m.name + " >drill || true; chmod 755 /srv")
	m.run("grep -c 'user postgres has no permission for /srv' drill", "1")
	m.run(`sed -i '/^user =/d; /^group =/d' /etc/libvirt/qemu.conf; systemctl restart libvirtd; chmod 750 /srv
		holdfast group drill erp --node ` + m.name + " >drill || true; chmod 755 /srv")
	m.run("grep -q 'user libvirt-qemu has no permission for /srv' drill")
}
