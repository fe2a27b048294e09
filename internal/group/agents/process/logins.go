package process

import (
	"fmt"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// guardLogins has guard stop the login sessions in which processes of the service run, and warns of them.
func guardLogins(p host.Place, procs []host.Process) (warning string, _ error) {
	var logins []string
	for _, one := range procs {
		dir := p.Host.LoginOf(one.Pid)
		if dir == "" {
			continue
		}
		warning = fmt.Sprintf("process %d runs in the login session %s, which systemd kills at a shutdown before the "+
			"cluster can stop it: start it with the attribute User or with setpriv, not with su", one.Pid,
			filepath.Base(dir))
		logins = append(logins, dir)
	}
	return warning, p.GuardLogins(logins)
}
