package manager

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
)

func thinSite(t *testing.T, shared bool, disks int) *rigSite {
	c := newCountry(t)
	c.thin, c.diskSize = true, 32*mib
	return c.site("east", shared, disks)
}

func (s *rigSite) deleted() string {
	var names []string
	for _, d := range s.do(&v1.ListDeletedVolumesRequest{}).(*v1.ListDeletedVolumesResponse).Volumes {
		names = append(names, d.Name)
	}
	return strings.Join(names, " ")
}

func (s *rigSite) keeps(want string) {
	s.t.Helper()
	if got := s.deleted(); got != want {
		s.t.Fatalf("the deleted volumes are %q, want %q", got, want)
	}
}

// fillAndDelete a new volume. Its bytes are the first letter of its name.
func (s *rigSite) fillAndDelete(name string, mibs int64) {
	s.create(name, mibs)
	s.put(name, 0, mibs, name[0])
	s.do(&v1.DeleteVolumeRequest{Volume: "data/" + name})
}

// failOver cuts the power, and has the group served again.
func (s *rigSite) failOver() {
	s.reboot()
	if s.m.lookup("data") == nil {
		s.do(&v1.ImportDiskGroupRequest{Group: "data", Shared: s.shared})
	}
}

func undeleting(name string) *v1.UndeleteVolumeRequest {
	return &v1.UndeleteVolumeRequest{Volume: "data/" + name}
}

func TestDeletedVolumeFreesNameAndSpace(t *testing.T) {
	s := thinSite(t, true, 2)
	largest := &v1.LargestVolumeRequest{Group: "data"}
	before := s.do(largest)
	s.fillAndDelete("a", 4)
	if after := s.do(largest); !proto.Equal(before, after) || s.volumes() != "" {
		t.Errorf("%v fitted, now %v; volumes: %q", before, after, s.volumes())
	}
	s.create("a", 4)
	s.has("a", "....")
	s.failOver()
	s.refuses(undeleting("a"), "--as")
	s.refuses(&v1.UndeleteVolumeRequest{Volume: "data/a", NewName: "x/y"}, "x/y")
	s.do(&v1.UndeleteVolumeRequest{Volume: "data/a", NewName: "old"})
	s.has("old", "aaaa")
	s.refuses(undeleting("a"), "keeps no deleted volume")

	first := s.do(&v1.DeleteVolumeRequest{Volume: "data/old"}).(*v1.DeleteVolumeResponse).Kept
	s.fillAndDelete("old", 1)
	s.refuses(undeleting("old"), "IDENTITY")
	s.do(undeleting(first.Id))
	s.has("old", "aaaa")
}

func TestDeletedSpaceIsTakenLast(t *testing.T) {
	s := thinSite(t, false, 1)
	s.fillAndDelete("a", 6)
	s.fillAndDelete("b", 6)
	s.create("v", 2)
	s.do(&v1.ResizeVolumeRequest{Volume: "data/v", Size: 3 * mib})
	s.refuses(&v1.CreateVolumeRequest{Group: "data", Name: "huge", Size: 99 * mib}, "not enough space")
	s.do(&v1.CreateVolumeRequest{Group: "data", Name: "all", DryRun: true})
	s.keeps("a b")
	s.create("w", 5)
	s.keeps("b")
	s.has("w", ".....")
	s.do(undeleting("b"))
	s.has("b", "bbbbbb")
}

func TestDeletedVolumeThatHadSnapshots(t *testing.T) {
	s := newCountry(t).site("east", false, 2)
	s.create("a", 2)
	s.do(&v1.CreateSnapshotsRequest{Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{"a"}}, Label: "s"})
	s.put("a", 0, 2, 'a')
	s.do(&v1.DeleteVolumeRequest{Volume: "data/a.s"})
	s.do(&v1.DeleteVolumeRequest{Volume: "data/a"})
	s.keeps("a")
	s.do(undeleting("a"))
	s.has("a", "aa")
}

func TestDeletedVolumesEnd(t *testing.T) {
	for name, end := range map[string]func(*rigSite){
		"purge":   func(s *rigSite) { s.do(&v1.PurgeVolumeRequest{Volume: "data/a"}) },
		"reclaim": func(s *rigSite) { s.do(&v1.ReclaimSpaceRequest{Group: "data"}) },
		"a day":   func(s *rigSite) { s.c.skew = keepDeleted },
		"full":    func(s *rigSite) { s.m.lookup("data").noteFull(s.config().Disks[0].Id) },
	} {
		t.Run(name, func(t *testing.T) {
			s := thinSite(t, false, 1)
			s.fillAndDelete("a", 2)
			s.c.skew = keepDeleted - time.Minute
			s.c.runFor(2*calls.LookEvery, nil)
			s.keeps("a")
			end(s)
			s.c.eventually("the space is discarded", func() bool {
				return s.discards > 0 && !bytes.Contains(s.disks["/d0"].Bytes(), []byte("aaaaaaaa"))
			})
			s.keeps("")
		})
	}
}

// An older release keeps the records of deleted volumes unread, and gives their space to others.
func TestDeletedVolumeDoesNotOutliveAnOlderRelease(t *testing.T) {
	s := thinSite(t, false, 1)
	s.fillAndDelete("a", 2)
	unread := s.m.lookup("data").Config().Deleted
	s.failOver()
	s.inFiber(func() {
		g := s.m.lookup("data")
		next := proto.CloneOf(g.Config())
		next.Deleted = unread
		if err := g.Commit(t.Context(), next, nil); err != nil {
			t.Error(err)
		}
	})
	s.failOver()
	s.keeps("")
}

// Volumes come, grow, move, go and return, and the power fails at any write of the records. Whatever returns has
// exactly its own bytes. Most have no checksums that could hide a fault behind a repair.
func TestDeletedVolumesUnderPowerCuts(t *testing.T) {
	returned := 0
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c, r := newCountry(t), rand.New(rand.NewPCG(seed, 0))
			c.thin, c.diskSize = true, 14*mib
			s := c.site("east", seed%2 == 0, 2)
			written := map[string]string{}
			for step := range 50 {
				cut := r.IntN(3) == 0
				q := s.anyUseOfSpace(r, string(rune('a'+step%26))+fmt.Sprint(step))
				if cut {
					s.writes = 1 + r.IntN(8)
				}
				_, _ = s.try(q) // many do not fit
				if cut {
					s.failOver()
					for _, name := range strings.Fields(s.deleted()) {
						s.do(undeleting(name))
						returned++
					}
				}
				s.checkWritten(written)
			}
		})
	}
	if returned < 10 {
		t.Errorf("only %d volumes have returned", returned)
	}
}

func (s *rigSite) anyUseOfSpace(r *rand.Rand, newName string) proto.Message {
	all, size := s.config().Volumes, (1+r.Int64N(6))*mib
	if len(all) == 0 || r.IntN(3) == 0 {
		return &v1.CreateVolumeRequest{Group: "data", Name: newName, Size: size, NoChecksums: r.IntN(4) > 0}
	}
	v := all[r.IntN(len(all))]
	switch name := "data/" + v.Name; r.IntN(8) {
	case 0:
		return &v1.ResizeVolumeRequest{Volume: name, Size: v.Length + size}
	case 1:
		return &v1.AddMirrorRequest{Volume: name}
	case 2:
		return &v1.RelayoutRequest{Volume: name, Rules: &v1.VolumeRules{Columns: 2}}
	default:
		return &v1.DeleteVolumeRequest{Volume: name, Purge: r.IntN(8) == 0}
	}
}

// checkWritten compares all volumes with what was written to them, and fills their new space.
func (s *rigSite) checkWritten(written map[string]string) {
	for _, v := range s.config().Volumes {
		had, has := len(written[v.Name]), int(v.Length/mib)
		s.has(v.Name, written[v.Name]+zeroes(has-had))
		s.put(v.Name, int64(had), int64(has-had), v.Name[0])
		written[v.Name] = strings.Repeat(v.Name[:1], has)
	}
}

// The power fails at each write of a command that takes the space, by zeroing it or by a new table.
func TestDeletedVolumeIsWholeOrGone(t *testing.T) {
	for _, q := range []proto.Message{
		&v1.CreateVolumeRequest{Group: "data", Name: "new", Size: 3 * mib},
		&v1.AddMirrorRequest{Volume: "data/v"},
	} {
		for writes, done := 1, false; !done; writes++ {
			c := newCountry(t)
			c.thin, c.diskSize = true, 11*mib
			s := c.site("east", false, 2)
			s.create("v", 3)
			s.do(&v1.CreateVolumeRequest{Group: "data", Name: "a", Size: 6 * mib, NoChecksums: true})
			s.put("a", 0, 6, 'a')
			s.do(&v1.DeleteVolumeRequest{Volume: "data/a"})
			s.writes = writes
			_, err := s.try(q)
			if done = s.writes != 0; done && err != nil {
				t.Fatal(err)
			}
			s.failOver()
			if s.deleted() != "" {
				s.do(undeleting("a"))
				s.has("a", "aaaaaa")
			}
		}
	}
}
