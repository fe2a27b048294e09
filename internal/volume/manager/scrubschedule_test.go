package manager

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func (s *rigSite) scrubs() []*recordpb.Task { return s.m.lookup("data").Config().Tasks }

func (s *rigSite) scrubbed(volume string) time.Time {
	return s.do(&v1.ShowVolumeRequest{Volume: volume}).(*v1.ShowVolumeResponse).Volume.Scrub.Last.AsTime()
}

func TestScheduledScrubsTakeTurnsAndFindRot(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	for _, name := range []string{"a", "b"} {
		s.do(&v1.CreateVolumeRequest{Group: "data", Name: name, Size: 8 * mib, Rules: &v1.VolumeRules{Mirrors: 2}})
		s.put(name, 0, 1, name[0])
	}
	s.do(&v1.SetVolumeRequest{Volume: "a", CopyRate: new(int64(mib / 4))})
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "off", Size: mib, ScrubEvery: durationpb.New(0)})
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "plain", Size: mib, NoChecksums: true})
	s.refuses(&v1.SetVolumeRequest{Volume: "plain", ScrubEvery: durationpb.New(time.Hour)}, "checksums or mirrors")
	s.refuses(&v1.SetVolumeRequest{Volume: "a", ScrubEvery: durationpb.New(-time.Hour)}, "a minute")
	s.c.skew = scrub.UsualEvery - time.Hour
	if s.c.runFor(time.Minute, func() bool { return len(s.scrubs()) > 0 }) {
		t.Fatal("a scrub is early")
	}
	const years = 10 * 365 * 24 * time.Hour
	disk, block := s.disks["/d0"], bytes.Repeat([]byte("b"), mib)
	for _, jump := range []time.Duration{time.Hour, years, -years} {
		disk.Rot(int64(bytes.Index(disk.Bytes(), block)))
		s.c.skew += jump
		s.events = nil
		s.c.eventually("both are scrubbed", func() bool {
			if len(s.scrubs()) > 1 {
				t.Fatalf("scrubs run together: %v", s.scrubs())
			}
			lately := func(volume string) bool { return s.c.date().Sub(s.scrubbed(volume)).Abs() < time.Hour }
			return lately("a") && lately("b")
		})
		if !bytes.Contains(disk.Bytes(), block) || !slices.Contains(s.events, "volume.bad-blocks") {
			t.Fatalf("after %v the rot is not repaired, or not reported: %v", jump, s.events)
		}
	}
	if s.scrubbed("off").Unix() != 0 {
		t.Error("a volume without a schedule was scrubbed")
	}
}

// scrubbingSite has just begun a scheduled scrub of volume v.
func scrubbingSite(t *testing.T, rate int64) *rigSite {
	s := newCountry(t).site("east", true, 2)
	s.create("v", 16)
	s.do(&v1.SetVolumeRequest{Volume: "v", CopyRate: &rate})
	s.c.skew = scrub.UsualEvery
	if !s.c.runFor(time.Minute, func() bool { return len(s.scrubs()) > 0 }) {
		t.Fatal("no scrub begins")
	}
	return s
}

func (s *rigSite) scrubProgress() scrub.Progress {
	v := layout.Find(s.config(), "v")
	return scrub.ProgressOf(v, s.iodState().Volume(v.Id))
}

func TestScheduledScrubIsThrottled(t *testing.T) {
	s := scrubbingSite(t, 0)
	s.c.runFor(time.Second/8, nil)
	if done := s.scrubProgress().Done; done == 0 || done > scrub.ScheduledRate/6 {
		t.Errorf("%d bytes in an eighth of a second", done)
	}
}

func TestScheduledScrubGoesOnAfterFailover(t *testing.T) {
	s := scrubbingSite(t, mib/8)
	s.c.eventually("progress is recorded", func() bool { return s.scrubs()[0].Checkpoint >= 4*mib })
	s.failOver()
	s.c.eventually("it goes on", func() bool { return s.scrubProgress().Running })
	if done := s.scrubProgress().Done; done < 4*mib {
		t.Errorf("it goes on at %d", done)
	}
	s.c.eventually("it ends", func() bool { return s.scrubbed("v").Unix() != 0 })
}

func TestScheduledScrubYieldsToPeople(t *testing.T) {
	for _, q := range []proto.Message{
		&v1.SetTaskRequest{Id: "scrub:data/v", Abort: true},
		&v1.ScrubVolumeRequest{Volume: "v"},
		&v1.RelayoutRequest{Volume: "v", Rules: &v1.VolumeRules{Columns: 2}},
	} {
		s := scrubbingSite(t, mib/8)
		s.do(q)
		s.c.runFor(3*calls.LookEvery, nil)
		if slices.ContainsFunc(s.scrubs(), (*recordpb.Task).GetScheduled) || s.scrubbed("v").Unix() != 0 {
			t.Errorf("after %T: %v, scrubbed at %v", q, s.scrubs(), s.scrubbed("v"))
		}
	}
}

func TestInterruptedScrubTellsWhatItHasFound(t *testing.T) {
	for event, checksums := range map[string]bool{"volume.bad-blocks": true, "volume.copies-differ": false} {
		for _, how := range []string{"failover", "pause"} {
			t.Run(event+" "+how, func(t *testing.T) {
				s := newCountry(t).site("east", true, 2)
				s.do(&v1.CreateVolumeRequest{
					Group: "data", Name: "v", Size: 16 * mib, NoChecksums: !checksums,
					Rules: &v1.VolumeRules{Mirrors: 2},
				})
				s.put("v", 1, 1, 'a')
				s.idles()
				s.rot("v", 0)
				s.do(&v1.SetVolumeRequest{Volume: "v", CopyRate: new(int64(mib / 8))})
				s.do(&v1.ScrubVolumeRequest{Volume: "v"})
				s.c.runFor(scrub.CheckpointEvery+3*calls.LookEvery, nil)
				if how == "failover" {
					s.failOver()
				} else {
					s.do(&v1.SetTaskRequest{Id: "scrub:data/v", Paused: new(true)})
					s.c.eventually("it rests", func() bool { return !s.scrubProgress().Running })
					s.do(&v1.SetTaskRequest{Id: "scrub:data/v", Paused: new(false)})
				}
				s.do(&v1.SetVolumeRequest{Volume: "v", CopyRate: new(int64(0))})
				s.c.eventually("it ends", func() bool { return len(s.scrubs()) == 0 })
				if !slices.Contains(s.events, event) {
					t.Errorf("events: %v", s.events)
				}
				info := s.do(&v1.ShowVolumeRequest{Volume: "v"}).(*v1.ShowVolumeResponse).Volume
				if healthy := info.State == v1.VolumeState_VOLUME_STATE_HEALTHY; healthy != checksums {
					t.Errorf("the volume is %v", info.State)
				}
			})
		}
	}
}
