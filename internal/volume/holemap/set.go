package holemap

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// Config of a disk's map. It never changes.
type Config struct {
	// ID is random. It tells the map from those that the disk had before.
	ID uint64
	// Offset and Length of the part of the disk that has both copies.
	Offset, Length int64
	// Chunk is the number of bytes that one bit stands for.
	Chunk int64
	// Empty is true if all chunks were holes when the map began. Otherwise none was.
	Empty bool
}

// End of the map's own place.
func (c Config) End() int64 { return c.Offset + c.Length }

// pages of one copy.
func (c Config) pages() int64 { return c.Length / pageSize / 2 }

// covered bytes of the disk. Beyond them there are no holes.
func (c Config) covered() int64 { return c.pages() * chunksPerPage * c.Chunk }

// mostLength bounds the table of a map's pages.
const mostLength = 1 << 30

func (c Config) check(disk block.Info) error {
	switch {
	case c.Chunk <= 0 || c.Chunk > 1<<30 || c.Chunk%int64(disk.BlockSize) != 0:
		return fmt.Errorf("its hole map has chunks of %d bytes", c.Chunk)
	case c.Offset < 0 || c.Offset%pageSize != 0 || c.pages() < 1 || c.Length > mostLength ||
		c.Offset > disk.Size-c.Length:
		return fmt.Errorf("its hole map of %d bytes at offset %d is unaligned or out of range", c.Length, c.Offset)
	}
	return nil
}

// A Set has the maps of a loop's disks. All volumes of a disk must use the same one.
type Set struct {
	// Damaged is told of the range of a page that has a bad copy, unless it is nil. With lost, no copy is good.
	Damaged func(disk block.Device, covers block.Span, lost bool)

	loop block.Loop
	maps map[block.Device][]*Map
}

// NewSet without maps.
func NewSet(loop block.Loop) *Set { return &Set{loop: loop, maps: map[block.Device][]*Map{}} }

// Of returns the disk as its map shows it. It reads nothing yet.
func (s *Set) Of(disk block.Device, c Config) (*Map, error) {
	for _, m := range s.maps[disk] {
		if m.conf == c {
			return m, nil
		}
	}
	if err := c.check(disk.Info()); err != nil {
		return nil, err
	}
	m := &Map{set: s, loop: s.loop, disk: disk, conf: c, pages: make([]*page, c.pages())}
	m.timer.Fire = m.giveBackDue
	s.maps[disk] = append(s.maps[disk], m)
	return m, nil
}

// Reread has the map of a disk read again before it is used, since another node may have had the disk. A page that a
// request uses stays: no other node gets a disk while this one has requests there.
func (s *Set) Reread(disk block.Device) {
	for _, m := range s.maps[disk] {
		for i, p := range m.pages {
			if p != nil && p.ops == 0 && p.flying == 0 {
				p.setState(unread)
				m.pages[i] = nil
			}
		}
	}
}

// Drop the map of a disk that is closed.
func (s *Set) Drop(disk block.Device) { delete(s.maps, disk) }

// Below returns the disk of a [Map], and any other device itself.
func Below(d block.Device) block.Device {
	if m, ok := d.(*Map); ok {
		return m.disk
	}
	return d
}
