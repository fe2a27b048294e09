package process

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// A start program that calls su loses its processes: pam_systemd moves them to the control group of a login session.
// They can't be taken back, since logind would then remove the user's shared memory. So guard is told of that group.

var loginScope = regexp.MustCompile(`(?m)^0::(/.*/session-\w+\.scope)$`)

// loginOf returns the directory of the login session that a process is in; empty: it is in none, or in this node's own.
func loginOf(h *host.Host, p host.Process) string {
	groups, _ := host.ReadKernel(fmt.Sprintf("/proc/%d/cgroup", p.Pid))
	m := loginScope.FindSubmatch(groups)
	if m == nil || h.Cgroup == "" {
		return ""
	}
	dir, err := host.CgroupDir(string(m[1]))
	if err != nil || strings.HasPrefix(h.Cgroup, dir+"/") {
		return ""
	}
	return dir
}

// liveLogins are the recorded login sessions that still have processes.
func liveLogins(r host.Record) []string {
	return slices.DeleteFunc(strings.Fields(r.Logins), func(dir string) bool { return !host.Populated(dir) })
}

// guardLogins has guard stop the login sessions in which processes of the service run, and warns of them.
func guardLogins(p host.Place, procs []host.Process) (warning string, err error) {
	r := p.Record()
	logins := liveLogins(r)
	for _, one := range procs {
		dir := loginOf(p.Host, one)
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
		err = p.Save(r)
		p.Host.ProtectionChanged(p.Group)
	}
	return warning, err
}
