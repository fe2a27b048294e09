package monitoring

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestDoctorNamesVolumesThatLackAScrub(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	soon, past := timestamppb.New(now.Add(time.Hour)), timestamppb.New(now.Add(-2*scrubPatience))
	s, e := &survey{}, &examination{}
	for name, scrub := range map[string]*v1.ScrubInfo{
		"plain": nil, "old": {}, "new": {Due: soon}, "late": {Last: past, Due: past}, "well": {Last: past, Due: soon},
	} {
		s.volumes = append(s.volumes, &v1.VolumeInfo{Group: "g", Name: name, Scrub: scrub})
	}
	s.checkScrubs(e, now)
	got := ""
	for _, f := range e.findings {
		_, names, _ := strings.Cut(f.Message, ":")
		got += f.Result + names + "; "
	}
	if got != "warning g/old; warning g/late; ok g/new; " {
		t.Error(got)
	}
}
