package agent

import (
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// The room in a file system changes all the time, and each report is an entry of the log. So only steps are reported.

const (
	// The rate is taken from a sample that is one to two spans old, but from none younger than leastRateSpan.
	rateSpan, leastRateSpan = 15 * time.Minute, time.Minute
	// tellSpaceEvery bounds the reports of steps below 5 %, while more than a tenth is free.
	tellSpaceEvery = time.Minute
)

// A spaceGauge follows the file system of a resource while that is online.
type spaceGauge struct {
	older, newer, told spaceSample
}

type spaceSample struct {
	*v1.FileSpace
	at time.Duration
}

// note what a monitor has measured; nil: it has no file system to speak for.
func (g *spaceGauge) note(now time.Duration, measured *v1.FileSpace) {
	s := spaceSample{proto.CloneOf(measured), now}
	if measured == nil || g.told.FileSpace == nil || isResized(g.told.FileSpace, measured) {
		*g = spaceGauge{s, s, s}
		return
	}
	if now-g.newer.at >= rateSpan {
		g.older, g.newer = g.newer, s
	}
	if span := now - g.older.at; span >= leastRateSpan {
		perHour := func(used int64) int64 { return int64(float64(max(0, used)) / span.Hours()) }
		s.BytesPerHour = perHour(g.older.FreeBytes - s.FreeBytes)
		s.InodesPerHour = perHour(s.usedInodes() - g.older.usedInodes())
	}
	if g.isNews(s) {
		g.told = s
	}
}

// usedInodes is steadier than the free ones, of which XFS has the fewer the fuller it is.
func (s spaceSample) usedInodes() int64 { return s.Inodes - s.FreeInodes }

func isResized(was, is *v1.FileSpace) bool {
	return distance(was.SizeBytes, is.SizeBytes) > is.SizeBytes/100
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

func (g *spaceGauge) isNews(s spaceSample) bool {
	rested := s.at-g.told.at >= tellSpaceEvery
	stepped := func(was, is, total int64) bool {
		step := distance(was, is)
		return step > total/20 || step > total/100 && (rested || min(was, is) < total/10)
	}
	// A rate matters if it would use up the rest within a week.
	turned := func(was, is, free int64) bool {
		return rested && distance(was, is) > max(was, is)/2 && max(was, is) > free/(7*24)
	}
	return stepped(g.told.FreeBytes, s.FreeBytes, s.SizeBytes) || stepped(g.told.FreeInodes, s.FreeInodes, s.Inodes) ||
		turned(g.told.BytesPerHour, s.BytesPerHour, s.FreeBytes) ||
		turned(g.told.InodesPerHour, s.InodesPerHour, s.FreeInodes)
}
