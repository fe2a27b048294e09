package manager

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
)

// mirroredSite has a volume db of 2 MiB on the first two of three disks.
func mirroredSite(t *testing.T, checksums bool) *rigSite {
	c := newCountry(t)
	c.diskSize = 32 * mib
	s := c.site("east", false, 3)
	s.do(&v1.CreateVolumeRequest{
		Group: "data", Name: "db", Size: 2 * mib, NoChecksums: !checksums,
		Rules: &v1.VolumeRules{Mirrors: 2, Disks: []string{"data01", "data02"}},
	})
	return s
}

func (s *rigSite) snapshot(volume, name string) {
	s.t.Helper()
	s.do(&v1.CreateSnapshotsRequest{
		Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{volume}}, Names: map[string]string{volume: name},
	})
}

func (s *rigSite) idles() {
	s.t.Helper()
	s.c.eventually("no task is left", func() bool {
		return len(s.do(&v1.ListTasksRequest{}).(*v1.ListTasksResponse).Tasks) == 0 && !layout.Moving(s.config())
	})
	s.c.runFor(5*time.Second, nil)
}

func (s *rigSite) scrub(volume string) *v1.VolumeInfo {
	s.t.Helper()
	s.do(&v1.ScrubVolumeRequest{Volume: "data/" + volume})
	s.idles()
	return s.do(&v1.ShowVolumeRequest{Volume: "data/" + volume}).(*v1.ShowVolumeResponse).Volume
}

// plexBytes are the disks' own bytes of a copy of a volume that lies in one piece.
func (s *rigSite) plexBytes(volume string, plex int) (disk string, at int64, b []byte) {
	c := s.config()
	place := layout.Parts(layout.Find(c, volume))[0].Plexes[plex].Columns[0].Pieces[0].GetSubdisk()
	disk = layout.DiskByID(c, place.Disk).LastPath
	return disk, place.Offset, s.disks[disk].Bytes()[place.Offset:][:place.Length]
}

// rot flips a bit in each page of one copy that is not all zeroes.
func (s *rigSite) rot(volume string, plex int) {
	s.t.Helper()
	disk, at, b := s.plexBytes(volume, plex)
	rotten := 0
	for p := range slices.Chunk(b, block.Align) {
		if bytes.Count(p, []byte{0}) < len(p) {
			s.disks[disk].Put([]byte{p[21] ^ 1}, at+21)
			rotten++
		}
		at += block.Align
	}
	if rotten == 0 {
		s.t.Fatalf("%s has nothing to damage", volume)
	}
}

// TestCacheSurvivesOneBadCopy of its headers, bitmaps, index and blocks, whoever meets the damage first.
func TestCacheSurvivesOneBadCopy(t *testing.T) {
	for name, meet := range map[string]func(s *rigSite, good int){
		"read":    func(*rigSite, int) {},
		"restart": func(s *rigSite, _ int) { s.reboot() },
		"scrub": func(s *rigSite, good int) {
			if info := s.scrub("data.cache"); len(info.Conditions) > 0 {
				s.t.Error(info.Conditions)
			}
			s.rot("data.cache", good)
			s.reboot()
		},
		"evacuation": func(s *rigSite, good int) {
			disk := layout.Find(s.config(), "data.cache").Plexes[good].Columns[0].Pieces[0].GetSubdisk().Disk
			s.do(&v1.EvacuateRequest{
				Group: "data", From: []string{layout.DiskByID(s.config(), disk).Name}, Volumes: []string{"data.cache"},
			})
			s.idles()
			s.reboot()
		},
		"relayout": func(s *rigSite, _ int) {
			rules := &v1.VolumeRules{Layout: "stripe", Columns: 2}
			s.do(&v1.RelayoutRequest{Volume: "data/data.cache", Rules: rules})
			s.idles()
			s.reboot()
		},
	} {
		for bad := range 2 {
			t.Run(fmt.Sprint(name, bad), func(t *testing.T) {
				s := mirroredSite(t, true)
				s.put("db", 0, 2, 'a')
				s.snapshot("db", "monday")
				s.put("db", 0, 1, 'b')
				s.idles()
				s.rot("data.cache", bad)
				meet(s, 1-bad)
				s.has("monday", "aa")
				s.has("db", "ba")
			})
		}
	}
}

// TestSnapshotLogSurvivesOneBadCopy of a flushed write that it alone has, while its mirror recovers from a crash.
func TestSnapshotLogSurvivesOneBadCopy(t *testing.T) {
	for i := range 4 {
		s := mirroredSite(t, i < 2)
		s.put("db", 0, 2, 'a')
		s.snapshot("db", "monday")
		want, got := bytes.Repeat([]byte{'b'}, block.Align), make([]byte, block.Align)
		write := block.Request{Op: block.Write, Flags: block.FUA, Length: block.Align, Data: want}
		if err := s.submit("db", write); err != nil {
			t.Fatal(err)
		}
		s.rot("db.snaplog", i%2)
		s.reboot()
		err := s.submit("db", block.Request{Op: block.Read, Length: block.Align, Data: got})
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("case %d: the write is lost: %q, %v", i, got[:1], err)
		}
		s.has("monday", "aa")
	}
}

// TestReplicaLogSurvivesOneBadCopy of its header, its change map and of batches that a Secondary still needs.
func TestReplicaLogSurvivesOneBadCopy(t *testing.T) {
	for name, meet := range map[string]func(s *rigSite, log string, bad int){
		"crash": func(s *rigSite, log string, bad int) { s.rot(log, bad) },
		"restart": func(s *rigSite, log string, bad int) {
			s.idles()
			s.rot(log, bad)
		},
		"scrub": func(s *rigSite, log string, bad int) {
			s.idles()
			s.rot(log, bad)
			if info := s.scrub(log); len(info.Conditions) > 0 {
				s.t.Error(info.Conditions)
			}
			s.rot(log, 1-bad)
		},
	} {
		for bad := range 2 {
			t.Run(fmt.Sprint(name, bad), func(t *testing.T) {
				east := mirroredSite(t, true)
				west := east.c.site("west", false, 1)
				east.pair(west)
				east.replicate(&v1.NewSecondary{})
				west.cut = true
				east.put("db", 0, 1, 'a')
				meet(east, layout.ReplicaLogs(east.config())[0].Name, bad)
				east.events, west.events = nil, nil
				east.reboot()
				west.cut = false
				east.settles()
				east.has("db", "a.")
				west.has("db", "a.")
				events := fmt.Sprint(east.events, west.events)
				if strings.Contains(events, "damaged") || strings.Contains(events, "resync") {
					t.Errorf("the log was not enough: %s", events)
				}
			})
		}
	}
}

func TestScrubSaysWhatItCannotDecide(t *testing.T) {
	s := mirroredSite(t, false)
	s.put("db", 1, 1, 'a')
	s.idles()
	s.rot("db", 0)
	info := s.scrub("db")
	if _, _, good := s.plexBytes("db", 1); bytes.Count(good, []byte{'a'}) != mib {
		t.Error("the good copy was overwritten")
	}
	if info.State != v1.VolumeState_VOLUME_STATE_DEGRADED || !slices.Contains(s.events, "volume.copies-differ") ||
		!strings.Contains(fmt.Sprint(info.Conditions), "256 blocks, the first at byte 1048576") {
		t.Errorf("%v; events: %v", info, s.events)
	}
	s.put("db", 1, 1, 'b')
	if info := s.scrub("db"); info.State != v1.VolumeState_VOLUME_STATE_HEALTHY {
		t.Errorf("after a write: %v", info)
	}
}

// TestUnwrittenBlocksStayZero on disks that were in use before.
func TestUnwrittenBlocksStayZero(t *testing.T) {
	c := newCountry(t)
	s := c.site("east", false, 4)
	for _, d := range s.disks {
		d.Put(bytes.Repeat([]byte{'x'}, 48*mib), 16*mib)
	}
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "filler", Size: 16 * mib, Rules: &v1.VolumeRules{Mirrors: 4}})
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "db", Size: 3 * mib, Rules: &v1.VolumeRules{Mirrors: 2}})
	s.put("db", 0, 1, 'a')
	s.do(&v1.SetPlexRequest{Volume: "data/db", Plex: 1})
	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 5 * mib})
	s.do(&v1.SetPlexRequest{Volume: "data/db", Plex: 1, Online: true})
	s.idles()
	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 9 * mib})
	s.do(&v1.AddMirrorRequest{Volume: "data/db"})
	s.idles()
	for _, p := range layout.Find(s.config(), "db").Plexes {
		var all []byte
		for _, piece := range p.Columns[0].Pieces {
			place := piece.GetSubdisk()
			disk := s.disks[layout.DiskByID(s.config(), place.Disk).LastPath]
			all = append(all, disk.Bytes()[place.Offset:][:place.Length]...)
		}
		if n := bytes.Count(all, []byte{0}); n != 8*mib {
			t.Errorf("plex %d has %d zeroes", p.Number, n)
		}
	}
	s.do(&v1.RelayoutRequest{Volume: "data/db", Rules: &v1.VolumeRules{Layout: "stripe", Columns: 2}})
	s.idles()
	s.do(&v1.ResizeVolumeRequest{Volume: "data/db", Size: 12 * mib})
	s.has("db", "a...........")
}
