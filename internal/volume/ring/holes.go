package ring

import (
	"cmp"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// What a file system knows about holes is behind locks that writers hold, and io_uring can't seek. So a goroutine asks,
// for one request at a time.

const (
	// seekPatience is how long requests wait for that. Afterwards they hear what is never wrong: data.
	seekPatience = 5 * time.Second
	// keptRuns of data are remembered.
	keptRuns = 16
)

// A seeker answers Status for a file.
type seeker struct {
	// waiting requests, in order. The first one is being asked for.
	waiting []*block.Request
	// busy is true while the goroutine runs, even if its request was answered without it.
	busy  bool
	timer block.Timer
	// data has long runs of it. The kernel walks to the end of a run however little is asked for, so each request
	// within one would cost as much as all of it.
	data []block.Span
	// zeroings counts the requests that may have made holes.
	zeroings int
}

// knowsHoles reports whether a file lies on a file system whose holes can be believed beside direct I/O.
func knowsHoles(fd int) bool {
	var fs unix.Statfs_t
	trusted := []uint32{
		unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC,
		unix.OVERLAYFS_SUPER_MAGIC,
	}
	return unix.Fstatfs(fd, &fs) == nil && slices.Contains(trusted, uint32(fs.Type))
}

func (d *Disk) status(r *block.Request) {
	s := &d.seeker
	switch {
	case !d.info.Sparse:
		d.sayData(r, r.Length)
	case s.busy && len(s.waiting) == 0: // the file system hangs
		d.sayData(r, block.Unsure)
	default:
		s.waiting = append(s.waiting, r)
		d.seekNext()
	}
}

func (d *Disk) sayData(r *block.Request, most int64) {
	r.Extents = append(r.Extents, block.Extent{Length: min(r.Length, most)})
	d.loop.Complete(r, nil)
}

// seekNext begins with the first request that needs the file system.
func (d *Disk) seekNext() {
	s := &d.seeker
	for !s.busy && len(s.waiting) > 0 {
		r := s.waiting[0]
		i := slices.IndexFunc(s.data, func(x block.Span) bool { return x.From <= r.Offset && r.Offset < x.To })
		switch {
		case i >= 0:
			d.sayData(r, s.data[i].To-r.Offset)
		case d.revoked || len(d.given) > 0: // a write that was given back may yet fill a hole
			d.sayData(r, block.Unsure)
		case d.backing != nil && r.End() > d.PresentSize(): // the device has shrunk, and reads fail there
			d.sayData(r, block.Unsure)
		default:
			d.seek(r)
			return
		}
		s.waiting = slices.Delete(s.waiting, 0, 1)
	}
}

func (d *Disk) seek(r *block.Request) {
	s := &d.seeker
	s.busy = true
	d.flight++
	d.handedOver++ // it holds the file's lock
	s.timer.Fire = func() {
		for _, r := range s.waiting {
			d.sayData(r, block.Unsure)
		}
		s.waiting = nil
	}
	d.loop.Set(&s.timer, d.loop.Now()+seekPatience)
	file := cmp.Or(d.backing, &backing{fd: d.fd})
	from, to, zeroings := r.Offset, r.End(), s.zeroings
	go func() {
		holes, end := file.seekHoles(from, to)
		_ = d.loop.Do(func() { d.sought(holes, end, zeroings) })
	}()
}

func (d *Disk) sought(holes block.Spans, end int64, zeroings int) {
	s, unit := &d.seeker, int64(d.info.BlockSize)
	s.busy = false
	d.flight--
	d.handedOver--
	d.loop.Stop(&s.timer)
	if len(s.waiting) > 0 {
		r := s.waiting[0]
		s.waiting = slices.Delete(s.waiting, 0, 1)
		holes, end = holes.Whole(unit), (end+unit-1)/unit*unit
		if last := holes.Gaps(r.Offset, end); end > r.End() && len(last) > 0 && zeroings == s.zeroings {
			s.data = append(s.data[max(0, len(s.data)-keptRuns+1):], last[len(last)-1])
		}
		r.Extents = block.Describe(r.Extents, holes, r.Offset, min(end, r.End()))
		d.loop.Complete(r, d.lapse.tell(r.Op))
	}
	d.seekNext()
	if d.flight == 0 && d.closed != nil {
		d.shut()
	}
}

// zeroed forgets the runs of data in which a request may have made a hole.
func (s *seeker) zeroed(r *block.Request) {
	s.zeroings++
	s.data = slices.DeleteFunc(s.data, func(x block.Span) bool { return x.From < r.End() && r.Offset < x.To })
}

// FileHoles returns all holes of an open file, or none if its file system is not believed.
func FileHoles(fd int, size int64) (all block.Spans) {
	for at := int64(0); at < size && knowsHoles(fd); {
		holes, end := seekHoles(fd, at, size)
		for _, h := range holes {
			all = all.With(h.From, h.To)
		}
		at = end
	}
	return all
}

// seekHoles of a file between two offsets, and return how far it has looked. That is beyond to if data goes on there.
func seekHoles(fd int, from, to int64) (holes block.Spans, end int64) {
	for end = from; end < to && len(holes) < block.MostExtents/2; {
		data, err := unix.Seek(fd, end, unix.SEEK_DATA)
		if err == unix.ENXIO {
			return lastHole(fd, holes, end, to), to
		}
		if err != nil || data < end {
			return holes, min(to, end+block.Unsure)
		}
		holes = holes.With(end, min(data, to))
		if data >= to {
			return holes, to
		}
		hole, err := unix.Seek(fd, data, unix.SEEK_HOLE)
		if err != nil {
			return holes, min(to, data+block.Unsure)
		}
		end = max(hole, data+1) // it may have been punched between the two calls
	}
	return holes, end
}

// lastHole adds the one that no data follows. What a shortened file has lost is no hole: reads fail there.
func lastHole(fd int, holes block.Spans, from, to int64) block.Spans {
	var stat unix.Stat_t
	if unix.Fstat(fd, &stat) != nil {
		return holes
	}
	return holes.With(from, min(to, stat.Size))
}
