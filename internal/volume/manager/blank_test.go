package manager

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// slowCountry has disks with old contents that need a second to zero 10 MiB.
func slowCountry(t *testing.T) *country {
	c := newCountry(t)
	c.diskSize, c.used, c.slow = 112*mib, true, 10*mib
	return c
}

func zeroes(mibs int) string { return strings.Repeat(".", mibs) }

// beginZeroing starts a command, and returns when a piece is zeroed. wait returns the command's outcome.
func (s *rigSite) beginZeroing(ctx context.Context, q proto.Message) (wait func() error) {
	s.t.Helper()
	var err error
	m, done := s.m, false
	s.Go(func() {
		_, err = m.Do(ctx, Caller{}, q)
		done = true
	})
	s.c.eventually("a piece is zeroed", func() bool {
		tasks := s.do(&v1.ListTasksRequest{}).(*v1.ListTasksResponse).Tasks
		return len(tasks) > 0 && tasks[0].Kind == "zero" && tasks[0].Done > 0 && tasks[0].Left != nil
	})
	return func() error {
		s.c.eventually("the command ends", func() bool { return done })
		return err
	}
}

func TestSlowDisksAreZeroed(t *testing.T) {
	s := slowCountry(t).site("east", false, 2)
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 20 * mib, Rules: &v1.VolumeRules{Mirrors: 2}})
	s.has("v", zeroes(20))
	s.put("v", 19, 1, 'a')
	s.do(&v1.SetPlexRequest{Volume: "data/v", Plex: 1})
	s.do(&v1.ResizeVolumeRequest{Volume: "data/v", Size: 60 * mib})
	s.reboot()
	s.has("v", zeroes(19)+"a"+zeroes(40))

	s.do(&v1.SetPlexRequest{Volume: "data/v", Plex: 1, Online: true})
	s.c.eventually("the copy is complete", func() bool {
		_, err := s.try(&v1.RemoveMirrorRequest{Volume: "data/v", Plex: 0})
		return err == nil
	})
	s.has("v", zeroes(19)+"a"+zeroes(40))
}

func TestZeroingCanBeLeftOut(t *testing.T) {
	s := slowCountry(t).site("east", false, 1)
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 40 * mib, NoZero: true})
	s.do(&v1.ResizeVolumeRequest{Volume: "data/v", Size: 80 * mib, NoZero: true})
	s.has("v", "."+strings.Repeat("?", 38)+"."+strings.Repeat("?", 39)+".")
}

// TestChangesWhileZeroing: another volume takes zeroed space, writes there, and gives it back.
func TestChangesWhileZeroing(t *testing.T) {
	s := slowCountry(t).site("east", false, 1)
	ctx, interrupt := s.m.WithTimeout(context.Background(), time.Hour)
	wait := s.beginZeroing(ctx, &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 90 * mib})
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "other", Size: 12 * mib, NoChecksums: true})
	s.put("other", 0, 12, 'x')
	interrupt()
	if err := wait(); err == nil || s.volumes() != "other" {
		t.Fatalf("the interrupted command says %v, and there are %q", err, s.volumes())
	}
	s.has("other", strings.Repeat("x", 12))
	s.do(&v1.ResizeVolumeRequest{Volume: "data/other", Size: mib, Force: true})

	began := s.c.now
	s.create("v", 90)
	if took := s.c.now - began; took > 5*time.Second {
		t.Errorf("the second try takes %v: it has begun anew", took)
	}
	s.has("v", zeroes(90))
}

// TestZeroingSparesWhatIsTaken: a volume gets space that another command has yet to zero.
func TestZeroingSparesWhatIsTaken(t *testing.T) {
	s := slowCountry(t).site("east", false, 1)
	wait := s.beginZeroing(context.Background(), &v1.CreateVolumeRequest{Group: "data", Name: "v", Size: 90 * mib})
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "other", Size: 80 * mib, NoZero: true})
	s.put("other", 79, 1, 'x')
	if err := wait(); err == nil {
		t.Error("both volumes are made, and the disk has room for one")
	}
	if got := s.content("other"); got[79] != 'x' {
		t.Errorf("the other volume has %q", got)
	}
}

func TestCrashWhileZeroing(t *testing.T) {
	s := slowCountry(t).site("east", false, 1)
	s.create("v", 2)
	grow := &v1.ResizeVolumeRequest{Volume: "data/v", Size: 80 * mib}
	s.beginZeroing(context.Background(), grow)
	s.reboot()
	s.has("v", zeroes(2))
	s.do(grow)
	s.has("v", zeroes(80))
}

func TestSecondaryOnSlowDisks(t *testing.T) {
	for name, away := range map[string]bool{"connected": false, "away during the growth": true} {
		t.Run(name, func(t *testing.T) {
			c := slowCountry(t)
			east, west := c.site("east", false, 1), c.site("west", false, 1)
			east.pair(west)
			east.create("db", 36)
			east.put("db", 1, 1, 'a')
			east.replicate(&v1.NewSecondary{})
			west.has("db", ".a"+zeroes(34))

			west.cut = away
			c.runFor(time.Second, nil)
			east.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 72 * mib})
			west.cut = false
			c.eventually("the Secondary has grown", func() bool { return west.replica().Bound()[0].Length == 72*mib })
			east.cut = true // the Primary has not copied the new space yet
			west.has("db", ".a"+zeroes(70))
		})
	}
}
