package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
)

func TestBackupConditions(t *testing.T) {
	start := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		days                  int
		failure, drillFailure string
		want                  []string
	}{
		{days: 2},
		{days: 3, want: []string{"backup-old", "backup-unproven"}},
		{days: -1, want: []string{"backup-old", "backup-unproven"}},
		{failure: "it is full", want: []string{"backup-failed"}},
		{drillFailure: "it does not start", want: []string{"backup-unproven"}},
	} {
		s := schedule.Schedule{Subjects: []string{"shop"}, Address: "/b", DrillDays: 1, Good: start, Drilled: start,
			Failure: c.failure, DrillFailure: c.drillFailure}
		volume := &v1.VolumeInfo{Group: "shop", Name: "data", State: v1.VolumeState_VOLUME_STATE_HEALTHY,
			Tags: s.Tags()}
		var got []string
		for _, found := range (Storage{Volumes: []*v1.VolumeInfo{volume}}).Raw(start.AddDate(0, 0, c.days)) {
			got = append(got, found.GetCode())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v gives %v", c, got)
		}
	}
}

func TestAStandbyMissesNoBackup(t *testing.T) {
	start := time.Date(2027, 1, 4, 2, 0, 0, 0, time.UTC)
	s := schedule.Schedule{Subjects: []string{"shop"}, Address: "/b", DrillDays: 1, Since: start, Failure: "no room"}
	storage := Storage{
		Volumes:  []*v1.VolumeInfo{{Group: "shop", Name: "data", Tags: s.Tags()}},
		Replicas: []*v1.ReplicaInfo{{Group: "shop", Name: "data", Role: "secondary"}},
	}
	for _, found := range storage.Raw(start.AddDate(0, 1, 0)) {
		if strings.HasPrefix(found.GetCode(), "backup-") {
			t.Errorf("it has %s", found.GetCode())
		}
	}
}
