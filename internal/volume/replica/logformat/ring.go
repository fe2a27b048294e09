package logformat

import "github.com/holdfast-ha/holdfast/internal/volume/replicapb"

// A Ring maps the endless offsets of a log to the space that it has.
type Ring struct{ *replicapb.Circle }

// Locate returns where an offset lies in the ring, and how many bytes follow it before the ring wraps.
func (c Ring) Locate(offset int64) (at, run int64) {
	if offset < c.Lap {
		return offset - c.Lap + c.Former, c.Lap - offset
	}
	at = (offset - c.Lap) % c.Size
	return at, c.Size - at
}

// Limit is how far the log may grow without overwriting an offset.
func (c Ring) Limit(offset int64) int64 {
	if offset < c.Lap {
		return offset + c.Former
	}
	return offset + c.Size
}

// Oldest offset that a log with this end has not overwritten.
func (c Ring) Oldest(end int64) int64 {
	if end <= c.Lap+c.Former {
		return max(c.Floor, end-c.Former)
	}
	return max(c.Floor, c.Lap, end-c.Size)
}

// Reach says how far back a log keeps its batches from this end on: to the floor, but at most so many bytes.
func (c Ring) Reach(end int64) (floor, bytes int64) {
	if end <= c.Lap+c.Former {
		return c.Floor, c.Former
	}
	return max(c.Floor, c.Lap), c.Size
}

// Grown lets the present lap run on into new space. Nothing that the log has moves.
func (c Ring) Grown(end, size int64) *replicapb.Circle {
	next := &replicapb.Circle{Lap: c.Lap, Size: size, Former: c.Former, Salt: c.Salt}
	if laps := (end - c.Lap) / c.Size; laps > 0 {
		next.Lap, next.Former = c.Lap+laps*c.Size, c.Size
	}
	next.Floor = max(c.Floor, next.Lap-next.Former)
	return next
}
