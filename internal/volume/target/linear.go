package target

import (
	"sort"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Below the front, a request's offset belongs to the device that has it: whoever
// needs it afterwards remembers it. So what is not cut costs nothing on its way.

// extent is a run of a disk.
type extent struct {
	id     [16]byte
	disk   block.Device
	offset int64
	info   block.Info
}

func (e *extent) Info() block.Info { return e.info }

func (e *extent) Submit(r *block.Request) {
	r.Offset += e.offset
	r.Disk = &e.id
	e.disk.Submit(r)
}

// zero reads as zeroes.
type zero struct {
	core *core
	info block.Info
}

func (z *zero) Info() block.Info { return z.info }

func (z *zero) Submit(r *block.Request) {
	var err error
	switch r.Op {
	case block.Read:
		clear(r.Data)
	case block.Write, block.Zero:
		err = block.ErrReadOnly
	case block.Status:
		r.Extents = append(r.Extents, block.Extent{Length: r.Length, Hole: true, Zero: true})
	}
	z.core.Loop.Complete(r, err)
}

// missing fails, flushes too: what was written before it went missing may be lost.
type missing struct {
	core *core
	info block.Info
	err  error
}

func (m *missing) Info() block.Info { return m.info }

func (m *missing) Submit(r *block.Request) { m.core.Loop.Complete(r, m.err) }

// concat puts parts end to end.
type concat struct {
	core   *core
	info   block.Info
	parts  []block.Device
	starts []int64 // of each part, and the end
	// flushed are the parts that get a flush.
	flushed []block.Device
}

func (c *concat) Info() block.Info { return c.info }

func (c *concat) Submit(r *block.Request) {
	if r.Op == block.Flush {
		c.core.flush(r, c.flushed)
		return
	}
	first := c.at(r.Offset)
	if r.End() <= c.starts[first+1] || r.Op == block.Status {
		r.Length = min(r.Length, c.starts[first+1]-r.Offset)
		r.Offset -= c.starts[first]
		c.parts[first].Submit(r)
		return
	}
	last := c.at(r.End() - 1)
	s := c.core.split(r, last-first+1)
	for i := range s.parts {
		from := max(r.Offset, c.starts[first+i])
		s.cut(i, from-r.Offset, min(r.End(), c.starts[first+i+1])-from)
		s.parts[i].Offset = from - c.starts[first+i]
	}
	for i := range s.parts {
		c.parts[first+i].Submit(&s.parts[i])
	}
}

// at finds the part that holds an offset.
func (c *concat) at(offset int64) int {
	if offset < c.starts[1] {
		return 0
	}
	return sort.Search(len(c.parts), func(i int) bool { return c.starts[i+1] > offset })
}

// onePerDisk leaves out the extents whose disk an earlier one has. A flush covers a whole disk, and a volume on two
// tiers has hundreds of extents.
func onePerDisk(parts []block.Device) (some []block.Device) {
	seen := map[ID]bool{}
	for _, part := range parts {
		if x, ok := part.(*shift); ok {
			part = x.live
		}
		if e, ok := part.(*extent); ok {
			if seen[e.id] {
				continue
			}
			seen[e.id] = true
		}
		some = append(some, part)
	}
	return some
}
