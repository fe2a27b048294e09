package host

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A start program that calls su loses its processes: pam_systemd moves them to the control group of a login session.
// They can't be taken back, since logind would then remove the user's shared memory. So guard is told of that group.

var loginScope = regexp.MustCompile(`(?m)^0::(/.*/session-\w+\.scope)$`)

// LoginOf returns the directory of the login session that a process is in; empty: it is in none, or in this node's own.
func (h *Host) LoginOf(pid int) string {
	groups, _ := ReadKernel(fmt.Sprintf("/proc/%d/cgroup", pid))
	m := loginScope.FindSubmatch(groups)
	if m == nil || h.Cgroup == "" {
		return ""
	}
	dir, err := CgroupDir(string(m[1]))
	if err != nil || strings.HasPrefix(h.Cgroup, dir+"/") {
		return ""
	}
	return dir
}

// Logins are the resource's recorded login sessions that still have processes.
func (p Place) Logins() []string {
	return slices.DeleteFunc(strings.Fields(p.Record().Logins), func(dir string) bool { return !Populated(dir) })
}

// GuardLogins records further login sessions, and has guard stop them with the resource's group.
func (p Place) GuardLogins(dirs []string) error {
	r := p.Record()
	logins := slices.Concat(p.Logins(), dirs)
	slices.Sort(logins)
	all := strings.Join(slices.Compact(logins), " ")
	if all == r.Logins {
		return nil
	}
	r.Logins = all
	defer p.Host.ProtectionChanged(p.Group)
	return p.Save(r)
}
