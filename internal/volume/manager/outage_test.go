package manager

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// iod ends volumes by itself when it finds the lease over. The manager may serve them again before it hears of that.
func TestVolumeThatIodHasEndedIsAnOutage(t *testing.T) {
	s := newCountry(t).site("east", false, 1)
	s.create("db", 8)
	s.do(&v1.AttachVolumeRequest{Volume: "data/db"})
	var before, after string
	s.inFiber(func() {
		g := s.m.groups[0]
		defer s.m.Lock(&g.change)()
		before = g.outage()
		ended := &iodpb.RemoveRequest{Volumes: [][]byte{g.Config().Volumes[0].Id}, Force: true}
		if _, err := s.m.Iod.Call(t.Context(), ended); err != nil {
			t.Error(err)
		}
		if err := g.align(t.Context()); err != nil {
			t.Error(err)
		}
		after = g.outage()
	})
	if before != "" || !strings.Contains(after, "data/db") {
		t.Errorf("the outage was %q, and then %q", before, after)
	}
}
