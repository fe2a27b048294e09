package manager

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

var forcedStart = &v1.StartVolumeRequest{Volume: "data/v", Force: true}

// halfCopied has a volume of 48 MiB that is all "a", and a second copy that is about half done.
func halfCopied(t *testing.T, columns uint32) *rigSite {
	s := slowCountry(t).site("east", false, 2*int(columns))
	first := []string{"data01", "data02"}[:columns]
	second := []string{"data01", "data02", "data03", "data04"}[columns : 2*columns]
	rules := &v1.VolumeRules{Disks: first, Columns: columns}
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 48 * mib, Rules: rules})
	s.put("v", 0, 48, 'a')
	s.do(&v1.SetVolumeRequest{Volume: "data/v", CopyRate: new(int64(mib))})
	s.do(&v1.AddMirrorRequest{Volume: "data/v", Disks: second})
	s.c.runFor(24*time.Second, nil)
	return s
}

// lose the first disk, and with it the complete copy.
func (s *rigSite) loseFirstDisk() {
	s.kill("/d0")
	s.do(&v1.SetDiskRequest{Group: "data", Disk: "data02", Reserve: new(true)}) // a change finds the disk dead
	s.c.runFor(time.Minute, nil)
}

func TestForcedStartShowsNoEarlierVolume(t *testing.T) {
	half := regexp.MustCompile(`^a{8,40}\.+$`)
	for _, scene := range []string{"served", "reboot", "stripe", "detached", "grown while detached", "interrupted"} {
		t.Run(scene, func(t *testing.T) {
			columns := uint32(1)
			if scene == "stripe" {
				columns = 2
			}
			s := halfCopied(t, columns)
			if strings.Contains(scene, "detached") {
				s.do(&v1.SetPlexRequest{Volume: "data/v", Plex: 1})
			}
			if scene == "grown while detached" {
				s.do(&v1.ResizeVolumeRequest{Volume: "data/v", Size: 60 * mib})
			}
			s.loseFirstDisk()
			if scene == "interrupted" {
				s.beginUnfilled()
			}
			if scene == "interrupted" || scene == "reboot" {
				s.reboot()
			}
			s.do(forcedStart)
			if got := s.content("v"); !half.MatchString(got) {
				t.Errorf("UNSAFE: the volume has %q", got)
			}
		})
	}
}

// beginUnfilled starts by force, and returns when something is zeroed.
func (s *rigSite) beginUnfilled() {
	m := s.m
	s.Go(func() { _, _ = m.Do(context.Background(), Caller{}, forcedStart) })
	zeroed := func() bool { z := m.lookup("data").zeroings; return len(z) > 0 && z[0].done > 0 }
	if !s.c.runFor(time.Minute, zeroed) {
		s.t.Fatal("nothing is zeroed")
	}
}

// The complete copy returns after a forced start was interrupted.
func TestZeroedPlacesAreCopiedAgain(t *testing.T) {
	s := halfCopied(t, 1)
	medium := s.media["/d0"]
	s.loseFirstDisk()
	s.beginUnfilled()
	s.media["/d0"], s.disks["/d0"].Fault = medium, nil
	s.reboot()
	s.idles()
	s.do(&v1.RemoveMirrorRequest{Volume: "data/v", Plex: 0})
	s.has("v", strings.Repeat("a", 48))
}

func TestForcedStartOfACopyThatMissedAGrowth(t *testing.T) {
	for _, size := range []int64{4, 20} { // the larger one shrinks first
		s := slowCountry(t).site("east", false, 2)
		rules := rulesOnDisks("data01", "data02")
		s.do(&v1.CreateVolumeRequest{Group: "data", Name: "v", Size: size * mib, Rules: rules})
		s.put("v", 0, size, 'a')
		s.idles()
		s.do(&v1.SetPlexRequest{Volume: "data/v", Plex: 1})
		s.do(&v1.ResizeVolumeRequest{Volume: "data/v", Size: 4 * mib, Force: true})
		s.do(&v1.ResizeVolumeRequest{Volume: "data/v", Size: 44 * mib})
		s.loseFirstDisk()
		s.do(forcedStart)
		s.has("v", "aaaa"+zeroes(40))
	}
}

// What lies on the other disk of the only copy stays.
func TestForcedStartOnAReplacedDisk(t *testing.T) {
	s := slowCountry(t).site("east", false, 3)
	rules := &v1.VolumeRules{Disks: []string{"data01", "data02"}, Columns: 2, StripeUnit: mib}
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 4 * mib, Rules: rules})
	s.put("v", 0, 4, 'a')
	s.loseFirstDisk()
	s.plug("/new")
	s.do(&v1.ReplaceDiskRequest{Group: "data", Disk: "data01", Path: "/new", Force: true})
	s.do(forcedStart)
	s.has("v", ".a.a")
}
