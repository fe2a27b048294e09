package agent

import (
	"slices"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

func TestSpaceIsReportedInSteps(t *testing.T) {
	var g spaceGauge
	var now time.Duration
	free := int64(900_000)
	hour := func(usedPerMonitor int64) (reports int) {
		for range 360 {
			now, free = now+10*time.Second, free-usedPerMonitor
			before := g.told
			if g.note(now, &v1.FileSpace{SizeBytes: 1_000_000, FreeBytes: free}); g.told != before {
				reports++
			}
		}
		return reports
	}
	if n := hour(1); n != 1 {
		t.Errorf("%d reports of a quiet file system", n)
	}
	if n := hour(1000); n > 60 || distance(g.told.BytesPerHour, 360_000) > 10 || g.told.FreeBytes-free > 10_000 {
		t.Errorf("%d reports while it fills, the last %v", n, g.told)
	}
	if hour(0); g.told.BytesPerHour > free/(7*24) {
		t.Errorf("it still fills: %v", g.told)
	}
}

func TestLongListOfVolumesIsWhole(t *testing.T) {
	s := status{copies: &v1.CopyFacts{SoleVolumes: slices.Repeat([]string{"group/volume"}, 500)}}
	if got := state.SoleVolumes(s.proto()); len(got) != 500 {
		t.Errorf("%d volumes", len(got))
	}
}
