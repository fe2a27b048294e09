package disks

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/multipath"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// pathPatience with one path of several.
const pathPatience = time.Second

// A sight is what a path shows.
type sight struct {
	device string
	size   int64
	header *ondisk.Header
	age    multipath.Age
	err    error
}

func (s sight) shows(disk ondisk.ID) bool { return s.err == nil && s.header.Disk == disk }

// unreadable: the path says nothing about what is behind it.
func (s sight) unreadable() bool {
	return errors.Is(s.err, session.ErrHangs) || errors.As(s.err, new(*fs.PathError))
}

// fault of the path, if it should show a disk with at least this stamp.
func (s sight) fault(disk ondisk.ID, stamp uint64) error {
	switch {
	case errors.Is(s.err, ondisk.ErrTruncated):
		return fmt.Errorf("%s %w", s.device, s.err)
	case s.err != nil:
		// The error is not wrapped: one path's blank pages do not make the disk blank.
		return errtag.Of(s.err).Errorf("%s: %v", s.device, s.err)
	case !s.shows(disk):
		return fmt.Errorf("%s leads to disk %v", s.device, s.header.Disk)
	case s.age.Stamp < stamp:
		return fmt.Errorf("%s leads to an older copy of the disk", s.device)
	}
	return nil
}

func (d *device) sight() sight {
	s := sight{device: d.path, size: d.Size()}
	if s.size < ondisk.MinSize { // some arrays report no capacity on a port that is down
		s.err = &fs.PathError{Op: "read", Path: d.path, Err: io.ErrUnexpectedEOF}
	} else if s.header, s.err = ondisk.ReadIdentity(d, s.size); s.err == nil {
		page := ondisk.Aligned(ondisk.PageSize)
		_, _ = d.ReadAt(page, ondisk.StampAddress) // unreadable counts as oldest
		s.age = multipath.Age{Stamp: ondisk.DecodeStamp(page, s.header.Disk), Sequence: s.header.GetSequence()}
	}
	return s
}

// scouts read paths so that one that hangs costs one time limit, and no further threads.
type scouts struct {
	mu sync.Mutex
	// overdue counts by device the calls that nobody waits for any more.
	overdue map[string]int
}

// within runs work on a device; false: it has not ended in time, and abandoned is called when it has.
func (c *scouts) within(device string, work, abandoned func()) bool {
	done := make(chan struct{})
	go func() { work(); close(done) }()
	select {
	case <-done:
		return true
	case <-time.After(pathPatience):
	}
	c.count(device, 1)
	go func() { <-done; abandoned(); c.count(device, -1) }()
	return false
}

func (c *scouts) count(device string, more int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.overdue[device] += more
	return c.overdue[device]
}

// look through all devices at once. The newest sight comes first.
func (c *scouts) look(devices []string) []sight {
	all := make([]sight, len(devices))
	var wg sync.WaitGroup
	for i, device := range devices {
		all[i] = sight{device: device, err: session.ErrHangs}
		wg.Go(func() {
			var s sight
			if c.count(device, 0) == 0 && c.within(device, func() { s = sightOf(device) }, func() {}) {
				all[i] = s
			}
		})
	}
	wg.Wait()
	slices.SortStableFunc(all, func(a, b sight) int { return b.age.Compare(a.age) })
	return all
}

func sightOf(device string) sight {
	d, err := open(device, forReading)
	if err != nil {
		return sight{device: device, err: err}
	}
	defer d.Close()
	return d.sight()
}
