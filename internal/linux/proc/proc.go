// Package proc reads what /proc says about a process. Guard and the agents' monitors keep readers of their own: guard
// must not allocate much, and monitors must be cheap.
package proc

import (
	"time"

	"github.com/prometheus/procfs"
)

// Stat is the content of /proc/PID/stat.
type Stat = procfs.ProcStat

// ReadStat returns that of a process.
func ReadStat(pid int) (Stat, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return Stat{}, err
	}
	return p.Stat()
}

// clockTick is the unit of times in /proc: USER_HZ is 100 on every port of Linux that Go has.
const clockTick = 10 * time.Millisecond

// CPU returns the user and system time that a process has used, its ended threads included.
func CPU(s Stat) time.Duration { return time.Duration(s.UTime+s.STime) * clockTick }
