package journal

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
)

// MapRun is how many pages of the change map one request moves.
const MapRun = 64

// ReadChanges from the log. A page that is damaged says that all its regions have changed at an offset.
func (l *Log) ReadChanges(unknown int64) error {
	m, buffer := &l.changes, l.loop.Alloc(MapRun*page)
	defer l.loop.Free(buffer)
	for first := 0; first < len(m.Dirty); first += MapRun {
		n := min(MapRun, len(m.Dirty)-first)
		if err := l.readMapPages(first, buffer[:n*page]); err != nil {
			return err
		}
		for i := range n {
			if entries := m.Page(first + i); !logformat.DecodeMapPage(l.id, first+i, entries, buffer[i*page:]) {
				copy(entries, slices.Repeat([]int64{unknown}, logformat.EntriesPerPage))
				m.Dirty[first+i] = true
			}
		}
	}
	return nil
}

// WriteChanges makes the change map durable.
func (l *Log) WriteChanges() error {
	m := &l.changes
	if !slices.Contains(m.Dirty, true) {
		return nil
	}
	buffer := l.loop.Alloc(MapRun * page)
	defer l.loop.Free(buffer)
	for first := 0; first < len(m.Dirty); first += MapRun {
		t, run := transfer.New(l.fibers), 0
		for i, n := 0, min(MapRun, len(m.Dirty)-first); i <= n; i++ {
			if i < n && m.Dirty[first+i] {
				logformat.EncodeMapPage(l.id, first+i, m.Page(first+i), buffer[i*page:])
				m.Dirty[first+i] = false
				run++
			} else if run > 0 {
				at := logformat.MapStart + int64(first+i-run)*page
				t.Submit(l.owner.Submit, transfer.Request(block.Write, 0, at, buffer[(i-run)*page:i*page]))
				run = 0
			}
		}
		if err := t.Drain(0); err != nil {
			return err
		}
	}
	return l.flushLog()
}

// UseMap gives the log an empty change map of so many pages.
func (l *Log) UseMap(pages uint32) { l.changes = logformat.NewChangeMap(pages) }

// WriteAllChanges is for a new log.
func (l *Log) WriteAllChanges() error {
	for i := range l.changes.Dirty {
		l.changes.Dirty[i] = true
	}
	return l.WriteChanges()
}
