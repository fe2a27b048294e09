//go:build linux

package sitedrill

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// The copy shares its disks with a Secondary, for which the real service may wait at each commit (D4).

// Limits of each snapshot, per second. A write costs more than a read, as it may have to copy a block first.
const (
	readBytes, reads   = 64 << 20, 2000
	writeBytes, writes = 16 << 20, 500
)

// Either gives the copy a tenth of what an ordinary service gets of a busy processor.
const (
	niceness  = 10
	cpuWeight = "10"
)

var ioLimits = []struct {
	key, legacyFile string
	most            int
}{
	{"rbps", "blkio.throttle.read_bps_device", readBytes},
	{"riops", "blkio.throttle.read_iops_device", reads},
	{"wbps", "blkio.throttle.write_bps_device", writeBytes},
	{"wiops", "blkio.throttle.write_iops_device", writes},
}

// limitIO returns the step that says which limit holds. A drill without one still proves the takeover, so it goes on.
func limitIO(c Cgroups, devices map[string]uint64) *v1.DrillStep {
	s := &v1.DrillStep{Name: "limit the I/O", Result: stepOK}
	for _, device := range devices {
		if err := limitDevice(c, device); err != nil {
			s.Result, s.Message = stepNotSet, audit.Line("the copy may slow the replication: "+err.Error())
			return s
		}
	}
	s.Message = fmt.Sprintf("each snapshot reads %d MiB/s and writes %d MiB/s at most", readBytes>>20, writeBytes>>20)
	if c.Legacy != "" || !hasController(c.Unified, "memory") {
		s.Message += "; this node can't limit buffered writes"
	}
	return s
}

func limitDevice(c Cgroups, device uint64) error {
	if c.Legacy == "" && !hasController(c.Unified, "io") {
		return errors.New("this node has no writable control group with the controller io")
	}
	number := fmt.Sprintf("%d:%d ", unix.Major(device), unix.Minor(device))
	for _, l := range ioLimits {
		dir, file, value := c.Unified, "io.max", fmt.Sprint(l.key, "=", l.most)
		if c.Legacy != "" {
			dir, file, value = c.Legacy, l.legacyFile, fmt.Sprint(l.most)
		}
		if err := host.WriteCgroup(dir, file, number+value); err != nil {
			return err
		}
	}
	return nil
}

// giveWay makes this thread's descendants the last to get a processor, and the first to die when memory runs out.
func giveWay() error {
	priority, err := unix.Getpriority(unix.PRIO_PROCESS, 0) // the kernel answers 20 less the nice value
	if err == nil {
		err = unix.Setpriority(unix.PRIO_PROCESS, 0, max(20-priority, 0)+niceness)
	}
	return errors.Join(err, os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0))
}
