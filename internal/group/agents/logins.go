package agents

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A start program that calls su loses its processes: pam_systemd moves them to the control group of a login session.
// They can't be taken back, since logind would then remove the user's shared memory. So guard is told of that group.

var loginScope = regexp.MustCompile(`(?m)^0::(/.*/session-\w+\.scope)$`)

// loginOf returns the directory of the login session that a process is in; empty: it is in none, or in this node's own.
func (h *Host) loginOf(p process) string {
	groups, _ := readKernel(fmt.Sprintf("/proc/%d/cgroup", p.Pid))
	m := loginScope.FindSubmatch(groups)
	if m == nil || h.cgroup == "" {
		return ""
	}
	dir, err := cgroupDir(string(m[1]))
	if err != nil || strings.HasPrefix(h.cgroup, dir+"/") {
		return ""
	}
	return dir
}

// liveLogins are the recorded login sessions that still have processes.
func (r record) liveLogins() []string {
	return slices.DeleteFunc(strings.Fields(r.Logins), func(dir string) bool { return !populated(dir) })
}

// guardLogins has guard stop the login sessions in which processes of the service run, and warns of them.
func (p place) guardLogins(procs []process) (warning string, err error) {
	r := p.record()
	logins := r.liveLogins()
	for _, one := range procs {
		dir := p.h.loginOf(one)
		if dir == "" {
			continue
		}
		warning = fmt.Sprintf("process %d runs in the login session %s, which systemd kills at a shutdown before the "+
			"cluster can stop it: start it with the attribute User or with setpriv, not with su", one.Pid,
			filepath.Base(dir))
		if !slices.Contains(logins, dir) {
			logins = append(logins, dir)
		}
	}
	if all := strings.Join(logins, " "); all != r.Logins {
		r.Logins = all
		err = p.save(r)
		p.h.changed(p.group)
	}
	return warning, err
}
