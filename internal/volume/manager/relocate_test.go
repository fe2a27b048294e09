package manager

import (
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// TestAbsences: what answers with errors is relieved at once, what is missing after a while, and what was back in
// between from the beginning.
func TestAbsences(t *testing.T) {
	p := &recordpb.Plex{Number: 1, State: recordpb.PlexState_PLEX_STATE_STALE}
	v := &recordpb.Volume{Id: []byte{1}, Plexes: []*recordpb.Plex{{State: recordpb.PlexState_PLEX_STATE_ACTIVE}, p}}
	g := &recordpb.Group{Volumes: []*recordpb.Volume{v}}
	a := absences{}
	at := func(now time.Duration, state recordpb.PlexState, want bool) {
		t.Helper()
		p.State = state
		if due := a.look(now, g); due(v, p) != want || due(v, v.Plexes[0]) {
			t.Errorf("after %v: %v", now, due(v, p))
		}
	}
	const stale, failed, active = records.PlexStale, records.PlexIOFail, records.PlexActive
	at(time.Second, stale, false)
	at(spareAfter, stale, false)
	at(spareAfter+time.Second, stale, true)
	at(time.Minute, active, false)
	at(time.Minute+time.Second, stale, false)
	at(time.Minute+2*time.Second, failed, true)
}

func TestVolumeSaysWhyNoSpareFits(t *testing.T) {
	c := newCountry(t)
	c.diskSize = 32 * mib
	s := c.site("east", false, 3)
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 8 * mib,
		Rules: &v1.VolumeRules{Mirrors: 2, Disks: []string{"!data03"}}})
	s.do(&v1.SetDiskRequest{Group: "data", Disk: "data03", Spare: new(true)})
	dead, _ := diskNamed(s.config(), "data01")
	s.kill(dead.LastPath)
	s.put("db", 0, 1, 'a')
	s.c.eventually("the volume names the cause", func() bool {
		v := s.do(&v1.ShowVolumeRequest{Volume: "data/db"}).(*v1.ShowVolumeResponse).Volume
		return strings.Contains(strings.Join(v.Conditions, "\n"), "no spare can take plex")
	})
}

func TestScrubOfAFailedVolumeSaysSo(t *testing.T) {
	s := newCountry(t).site("east", false, 3)
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: mib,
		Rules: &v1.VolumeRules{Mirrors: 1, Disks: []string{"data01"}}})
	dead, _ := diskNamed(s.config(), "data01")
	s.kill(dead.LastPath)
	s.reboot()
	s.refuses(&v1.ScrubVolumeRequest{Volume: "data/db"}, "is not served")
}
