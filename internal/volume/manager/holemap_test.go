package manager

import (
	"fmt"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// written returns the bytes that all disks of a site have got while something was done.
func (s *rigSite) written(do func()) (n int64) {
	for _, d := range s.disks {
		n -= d.Written
	}
	do()
	for _, d := range s.disks {
		n += d.Written
	}
	return n
}

func (s *rigSite) keepOnly(volume string, plex uint32) {
	s.c.eventually("the copy is complete", func() bool {
		_, err := s.try(&v1.RemoveMirrorRequest{Volume: volume, Plex: 1 - plex})
		return err == nil
	})
}

func TestNewVolumeIsReadyAtOnce(t *testing.T) {
	c := slowCountry(t)
	c.level = 3
	s := c.site("east", false, 2)
	for _, name := range []string{"former", "v"} {
		began := c.now
		n := s.written(func() { s.create(name, 90) })
		if took := c.now - began; took > time.Second || n > 4*mib {
			t.Errorf("volume %s takes %v and %d bytes", name, took, n)
		}
		s.has(name, zeroes(90))
		if name == "former" {
			s.put(name, 0, 90, 'x')
			s.do(&v1.DeleteVolumeRequest{Volume: name, Force: true})
			s.do(&v1.ReclaimSpaceRequest{Group: "data"})
		}
	}
	s.put("v", 3, 2, 'a')
	discard := block.Request{Op: block.Zero, Flags: block.Unmap, Offset: 3 * mib, Length: mib}
	if err := s.submit("v", discard); err != nil {
		t.Fatal(err)
	}
	want := zeroes(4) + "a" + zeroes(85)

	n := s.written(func() {
		s.do(&v1.AddMirrorRequest{Volume: "v"})
		s.keepOnly("v", 1)
	})
	if n > 8*mib {
		t.Errorf("the copy of 1 MiB of data writes %d bytes", n)
	}
	s.reboot()
	s.has("v", want)
}

// TestRaisingTheLevelKeepsAllData, wherever the power fails.
func TestRaisingTheLevelKeepsAllData(t *testing.T) {
	for writes, raised := 0, false; !raised; writes++ {
		t.Run(fmt.Sprint(writes), func(t *testing.T) {
			s := slowCountry(t).site("east", false, 2)
			s.do(&v1.CreateVolumeRequest{Group: "data", Name: "old", Size: 4 * mib, Rules: &v1.VolumeRules{Mirrors: 2}})
			s.put("old", 1, 2, 'a')
			upgrade := &v1.SetDiskGroupRequest{Name: "data", Level: 3}
			s.writes = writes + 1
			_, err := s.try(upgrade)
			raised = err == nil || writes > 50
			s.reboot()
			s.has("old", ".aa.")

			s.do(upgrade)
			if n := s.written(func() { s.create("new", 40) }); n > 4*mib {
				t.Errorf("a new volume takes %d bytes", n)
			}
			s.reboot()
			s.has("old", ".aa.")
			s.has("new", zeroes(40))
		})
	}
}

func TestOlderIodGetsNoHoleMaps(t *testing.T) {
	s := slowCountry(t).site("east", false, 1)
	s.create("v", 2)
	s.oldIod = true
	s.refuses(&v1.SetDiskGroupRequest{Name: "data", Level: 3}, "older release", "holdfast upgrade")
}

// TestChangeRightAfterTheLevel: a disk counts only when its header agrees with the records.
func TestChangeRightAfterTheLevel(t *testing.T) {
	s := slowCountry(t).site("east", false, 1)
	s.do(&v1.SetDiskGroupRequest{Name: "data", Level: 3})
	s.create("v", 2)
}
