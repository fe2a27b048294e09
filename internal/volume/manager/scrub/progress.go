package scrub

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Progress is what iod says of the scrub of a volume.
type Progress struct {
	Running, Ended bool
	Done, Rate     int64
	// behind is how far the slowest part is.
	behind     int64
	Mismatches int64
	// undecided blocks differ still. first is a byte of the volume.
	undecided, first int64
}

// Doubt says what a scrub has left undecided, or returns "".
func (s Progress) Doubt(c *recordpb.Group, v *recordpb.Volume) string {
	if s.undecided == 0 {
		return ""
	}
	return fmt.Sprintf("its copies differ in %d blocks, the first at byte %d, and no checksum tells which is right: "+
		"the scrub has changed none of these. Write them anew, or remove the plex that you distrust; then run "+
		"holdfast volume scrub %s/%s again", s.undecided, s.first, c.Name, v.Name)
}

// checkpoint is where the scrub may go on after an interruption; 0: no later than is recorded. Only iod's memory has
// the undecided blocks, so the scrub must meet them again.
func (s Progress) checkpoint() int64 {
	if s.undecided > 0 {
		return 0
	}
	return s.behind
}

// ProgressOf sums up the parts of a volume.
func ProgressOf(v *recordpb.Volume, live *iodpb.VolumeState) (s Progress) {
	s.Ended = true
	for i, part := range layout.Parts(v) {
		m := live.Mirror(part.Id).GetScrub()
		if len(live.GetMirrors()) == 0 {
			m = live.GetScrub()
		}
		s.Running = s.Running || m.GetRunning()
		s.Ended = s.Ended && m.GetTotal() > 0 && m.GetDone() == m.GetTotal() && !m.GetRunning()
		s.Done += m.GetDone()
		s.Rate += m.GetRate()
		s.Mismatches += m.GetMismatches()
		if m.GetUndecided() > 0 && (s.undecided == 0 || m.FirstUndecided < s.first) {
			s.first = m.FirstUndecided
		}
		s.undecided += m.GetUndecided()
		if i == 0 || m.GetDone() < s.behind {
			s.behind = m.GetDone()
		}
	}
	return s
}
