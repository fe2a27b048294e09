//go:build machines

package installtest

// activation shows against the real systemd that a unit is refused while a socket, path or timer can start it.
func (m *machine) activation() {
	m.run(`cd /etc/systemd/system
		printf '[Service]\nExecStart=/usr/bin/sleep 2d\n' >lazy.service
		unit() { printf '[%s]\n%s\n[Install]\nWantedBy=multi-user.target\n' "${1^}" "$2" >lazy.$1; }
		unit socket ListenStream=/run/lazy; unit path PathExists=/run/never; unit timer OnActiveSec=1d
		systemctl daemon-reload
		holdfast apply -f - <<<'{kind: Group, name: lazy, systemList: [` + m.name + `],
  resources: [{name: lazy-unit, type: SystemdUnit, attributes: {Unit: lazy}}]}'`)
	const reset = "holdfast group offline lazy; holdfast group clear lazy"
	m.await("holdfast group online lazy")
	for _, unit := range []string{"lazy.socket", "lazy.path", "lazy.timer"} {
		for _, verb := range []string{"start", "enable"} {
			m.run(reset + "; systemctl " + verb + " " + unit)
			m.refuses("holdfast group online lazy", "…"+unit+" can start lazy.service…")
			m.run("systemctl disable --now " + unit)
		}
	}
	m.run(reset + "; holdfast group online lazy; systemctl is-active lazy; holdfast group offline lazy")
}
