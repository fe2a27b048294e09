//go:build linux

package guardclient

import "path/filepath"

// DeadlinesName is a directory in the run directory. It has a file for each global group, in the format of the lease's.
const DeadlinesName = "deadlines"

// Deadlines reads until when this node may serve global groups. It is for one goroutine.
type Deadlines struct {
	RunDir string

	byGroup map[string]*Lease
}

// Expired says whether a group's ticket has a deadline on this node, and that has passed. It needs no running guard.
func (d *Deadlines) Expired(group string) bool {
	if d.byGroup == nil {
		d.byGroup = map[string]*Lease{}
	}
	l := d.byGroup[group]
	if l == nil {
		l = &Lease{RunDir: d.RunDir, name: filepath.Join(DeadlinesName, group)}
		d.byGroup[group] = l
	}
	until, _ := l.Until() // a file that guard is still making has no deadline yet
	return until != 0 && Boottime() >= until
}
