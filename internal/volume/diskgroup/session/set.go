package session

import (
	"cmp"
	"context"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Devices are those of one machine. Their methods may make the calling fiber wait.
type Devices interface {
	// Paths of all that may be disks, and of the host's own records.
	Paths() []string
	// Look reads the records on a device. It may never return.
	Look(path string) *Device
	// Open a device to write its records, which no other process may do meanwhile.
	Open(path string) (Medium, error)
	// Record is the host's own record of a group. It is made if there is none.
	Record(group ondisk.ID) (*Device, error)
	// DropRecord of a group that did not come about.
	DropRecord(group ondisk.ID)
	// Save a configuration for the day on which all copies are lost.
	Save(config *recordpb.Group) error
}

// A Medium is an open disk.
type Medium interface {
	diskgroup.Device
	Size() int64
	BlockSize() int
	// Close it. On a disk of another node, what is still being read or written fails.
	Close()
}

// Log takes a sentence and pairs of names and values.
type Log interface {
	Info(text string, args ...any)
	Warn(text string, args ...any)
	Error(text string, args ...any)
}

// Env is all that a core in fibers knows of time and chance, and where it reports.
type Env struct {
	*fiber.Scheduler
	// Date is for histories only: nothing is decided by it.
	Date  func() time.Time
	NewID func() ondisk.ID
	Log   Log
}

// Options of a set of disks.
type Options struct {
	Env
	Host    diskgroup.Host
	Devices Devices
	// Cluster that the host belongs to; nil: it is alone.
	Cluster Cluster
	// Timeout of each step on the disks. 0: 5 s.
	Timeout time.Duration
	// Settle is how long a lock must stand on disks that other hosts may see before the group is used. 0: 1 s.
	// Regular files are taken for this host's own.
	Settle time.Duration
	// GiveWay is how long a host whose lock was cleared has to find that out, before its disks are written to.
	GiveWay time.Duration
	// Seize what this host may still have of a group that another one has had since. It is called before each import.
	// Nil: there is nothing.
	Seize func(ctx context.Context, f *diskgroup.Finding) error
}

// A Set is the disks that this host sees.
type Set struct {
	o Options
	// asked has the time since which a device is being asked, by path. It gets one question at a time.
	asked map[string]time.Duration
	// silent devices have let their last question run into a time limit.
	silent map[string]bool
	// groups that are imported, by identity; nil while one is being imported.
	groups map[ondisk.ID]*Group
	// works counts work on disks that has ended.
	works uint64
	// read are the cluster's records as they were last decoded.
	read map[ondisk.ID]decoded
}

// New set of a host.
func New(o Options) *Set {
	o.Timeout = cmp.Or(o.Timeout, 5*time.Second)
	o.Settle = cmp.Or(o.Settle, time.Second)
	return &Set{o: o, asked: map[string]time.Duration{}, silent: map[string]bool{}, groups: map[ondisk.ID]*Group{}}
}
