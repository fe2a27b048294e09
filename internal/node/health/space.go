package health

import (
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

const (
	// Percentages in use. A file system that fills fast is worth a warning earlier.
	fillingFrom, lowFrom, outFrom = 75, 90, 97
	fillsSoon                     = 6 * time.Hour
	// farAhead: the rate of the last half hour says nothing about so long a time.
	farAhead = 7 * 24 * time.Hour
)

// A supply is the bytes or the inodes of a file system.
type supply struct {
	total, free, perHour int64
	// plenty is so much that even the last percent of a huge file system is no emergency.
	plenty int64
}

func bytesOf(s *v1.FileSpace) supply {
	return supply{s.GetSizeBytes(), s.GetFreeBytes(), s.GetBytesPerHour(), 10 << 30}
}

func inodesOf(s *v1.FileSpace) supply {
	return supply{s.GetInodes(), s.GetFreeInodes(), s.GetInodesPerHour(), 100_000}
}

// lasts is at most farAhead.
func (s supply) lasts() time.Duration {
	if s.total <= 0 || s.perHour <= 0 {
		return farAhead
	}
	return time.Duration(min(float64(s.free)/float64(s.perHour), farAhead.Hours()) * float64(time.Hour))
}

// TimeLeft until a file system has no bytes or no inodes left, if that is in sight.
func TimeLeft(s *v1.FileSpace) (left time.Duration, inSight bool) {
	left = min(bytesOf(s).lasts(), inodesOf(s).lasts())
	return left, left < farAhead
}

func (j *judge) supply(s supply, low, out *kind, a args) {
	if s.total <= 0 {
		return
	}
	percent, left := int(100*float64(s.total-s.free)/float64(s.total)), s.lasts()
	if percent < fillingFrom || percent < lowFrom && left >= fillsSoon {
		return
	}
	a["percent"] = percent
	switch {
	case left >= farAhead, s.free == 0:
	case left > 2*time.Hour:
		a["time"] = left.Round(time.Hour)
	default:
		a["time"] = max(time.Minute, left.Round(time.Minute))
	}
	// The warning stays below the worse condition, or an event would say that it is over.
	if c := j.add(low, a); percent >= outFrom && s.free < s.plenty {
		c.cause = j.add(out, a)
	}
}
