//go:build linux

package xfs

import (
	"errors"
	"math"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// limits remembers whether any quota has one.
type limits struct {
	mu           sync.Mutex
	known, exist bool
}

func (l *limits) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.known = false
}

// Free returns the free bytes, and whether a change may be refused in spite of them.
func (d *Disk) Free() (bytes int64, limited bool) {
	var st unix.Statfs_t
	if d.readOnly || unix.Fstatfs(d.root, &st) != nil {
		return 0, true
	}
	d.limits.mu.Lock()
	defer d.limits.mu.Unlock()
	if !d.limits.known {
		d.limits.exist = d.hasLimit(fspb.Quota_KIND_USER) || d.hasLimit(fspb.Quota_KIND_GROUP) ||
			d.hasLimit(fspb.Quota_KIND_PROJECT)
		d.limits.known = true
	}
	return int64(st.Bavail) * st.Bsize, d.limits.exist
}

// hasLimit says whether some quota of a kind may have a limit.
func (d *Disk) hasLimit(kind fspb.Quota_Kind) bool {
	for id := uint32(0); ; {
		var b quotaBlock
		if err := d.controlQuota(kind, nextQuota, id, &b); err != nil {
			// These mean the end of the list, a kind that is off, and a kernel without quotas.
			return !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.ENOSYS)
		}
		if b.hardSpace|b.softSpace|b.hardFiles|b.softFiles != 0 {
			return true
		}
		if b.id == math.MaxUint32 {
			return false
		}
		id = b.id + 1
	}
}
