package health

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestBackupPromise(t *testing.T) {
	type plan = schedule.Schedule
	now := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	night, lastWeek := now.Add(-10*time.Hour), now.AddDate(0, 0, -7)
	origin := &v1.ServiceOrigin{Name: "shop", Parameters: map[string]string{"storage": "files"}}
	f := &Facts{State: &statepb.State{Groups: map[string]*v1.Group{"shop": {Name: "shop", Service: origin}}}, Now: now}
	with := func(change func(*plan)) *v1.ShowVolumeClusterResponse {
		s := plan{Subjects: []string{"shop"}, Address: "/b", DrillDays: 1, Since: lastWeek, Good: night, Drilled: night}
		change(&s)
		volumes := []*v1.SharedVolume{{Name: "data", Tags: s.Tags()}}
		return &v1.ShowVolumeClusterResponse{Groups: []*v1.SharedGroup{{Name: "shop", Volumes: volumes}}}
	}
	sound := with(func(*plan) {})
	for why, c := range map[string]struct {
		shared *v1.ShowVolumeClusterResponse
		want   v1.Assurance
	}{
		"all is well":        {sound, proven},
		"no answer":          {nil, unproven},
		"no backup":          {with(func(s *plan) { s.Good = time.Time{} }), broken},
		"an old backup":      {with(func(s *plan) { s.Good = lastWeek }), broken},
		"a wrong clock":      {with(func(s *plan) { s.Good = now.AddDate(1, 0, 0) }), unproven},
		"a takeover":         {with(func(s *plan) { s.Good, s.Other.Good = lastWeek, night }), unproven},
		"no drills":          {with(func(s *plan) { s.DrillDays = 0 }), unproven},
		"an old drill":       {with(func(s *plan) { s.Drilled = lastWeek }), unproven},
		"a drill that fails": {with(func(s *plan) { s.DrillFailure = "it does not start" }), broken},
		"a turn that fails":  {with(func(s *plan) { s.Failure = "the repository has gone" }), unproven},
	} {
		if got := BackupPromises(f, c.shared); len(got) != 1 || got[0].State != c.want || got[0].Group != "shop" {
			t.Errorf("with %s, it says %v", why, got)
		}
	}
	if got := BackupPromises(f, sound)[0].Message; got != "shop can be restored as it was 10 hours ago" {
		t.Errorf("it says %q", got)
	}
	f.GlobalGroups = []*v1.GlobalGroup{{Name: "shop", Holder: "west"}}
	if got := BackupPromises(f, sound); len(got) > 0 {
		t.Errorf("a standby says %v", got)
	}
}
