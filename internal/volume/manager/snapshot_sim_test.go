package manager

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// A snapshotSim drives the real manager and data path with commands and faults. Its model has a copy of each volume.
type snapshotSim struct {
	*rigSite
	rand    *rand.Rand
	copies  int
	content map[string][]byte
	names   int
	// harmed: the only copy of some block may be bad, so requests may fail.
	harmed bool
	// rotten: a volume other than a cache has a bad block.
	rotten bool
	// dead: a disk has failed for good.
	dead bool
}

// TestSnapshotSimulation tests the claim "ready" by reading every sector.
func TestSnapshotSimulation(t *testing.T) {
	invariant.Thorough = true
	for seed := range testkit.Seeds(0, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := newCountry(t)
			c.rand, c.diskSize = rand.New(rand.NewPCG(seed, 1)), int64(28+seed%3*8)*mib
			c.used = true
			s := &snapshotSim{rigSite: c.site("east", false, 2), rand: rand.New(rand.NewPCG(seed, 2))}
			s.copies, s.content = 1+s.rand.IntN(2), map[string][]byte{}
			for _, name := range []string{"a", "b"} {
				rules := &v1.VolumeRules{Mirrors: uint32(s.copies)}
				s.do(&v1.CreateVolumeRequest{Group: "data", Name: name, Size: mib, Rules: rules})
				s.content[name] = make([]byte, mib)
			}
			for step := 0; step < 30 && !t.Failed(); step++ {
				s.step()
				s.c.runFor(time.Duration(s.rand.IntN(3))*time.Duration(s.rand.IntN(2000))*time.Millisecond, nil)
				if s.rand.IntN(2) == 0 {
					s.judge()
				}
			}
			s.judge()
		})
	}
}

func (s *snapshotSim) attempt(q proto.Message) bool {
	_, err := s.try(q)
	s.t.Logf("%8.3f %T %[2]v: %v", s.c.now.Seconds(), q, err)
	return err == nil
}

func (s *snapshotSim) any(snapshots bool) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.content)), func(name string) bool {
		return (len(name) > 1) != snapshots
	})
	if len(names) == 0 {
		return ""
	}
	return names[s.rand.IntN(len(names))]
}

func (s *snapshotSim) step() {
	source, snap := s.any(false), s.any(true)
	switch dice := s.rand.IntN(21); {
	case source == "":
	case dice < 4:
		s.take(source)
	case dice < 9:
		s.write(source)
	case dice == 9:
		s.grow(source)
	case dice == 10:
		s.fillGroup()
	case dice == 11:
		s.t.Log("power cut")
		if s.rotten { // after a crash a mirror's checksums prove nothing in the regions that were dirty
			s.c.runFor(5*time.Second, nil)
		}
		s.reboot()
	case dice < 14:
		s.rotSome()
	case dice == 14:
		s.outage()
	case dice == 20:
		s.killDisk()
	case snap == "":
	case dice < 17:
		s.write(snap)
	case dice == 17:
		s.restore(snap)
	default:
		if s.attempt(&v1.DeleteSnapshotsRequest{Group: "data", Snapshots: []string{snap}}) {
			delete(s.content, snap)
		}
	}
}

func (s *snapshotSim) take(source string) {
	s.names++
	q := &v1.CreateSnapshotsRequest{
		Group: "data", Sources: &v1.SnapshotSources{Volumes: []string{source}},
		Names: map[string]string{source: fmt.Sprint("s", s.names)},
	}
	switch dice := s.rand.IntN(5); {
	case dice == 0:
		q.Kind = "full"
	case dice == 1 && !s.rotten && !s.dead: // it is read without checksums
		q.Kind, q.Force = "mirror", true
	}
	if s.attempt(q) {
		s.content[q.Names[source]] = slices.Clone(s.content[source])
	}
}

func (s *snapshotSim) write(name string) {
	all := s.content[name]
	at := s.rand.IntN(len(all)/block.Align) * block.Align
	data := make([]byte, min((1+s.rand.IntN(256))*block.Align, len(all)-at))
	for i := 0; i < len(data); i += 512 {
		copy(data[i:], fmt.Sprint(s.rand.Uint64()))
	}
	err := s.submit(name, block.Request{
		Op: block.Write, Flags: block.FUA, Offset: int64(at), Length: int64(len(data)), Data: data,
	})
	s.t.Logf("%8.3f write of %d bytes at %d of %s: %v", s.c.now.Seconds(), len(data), at, name, err)
	if copy(all[at:], data); err == nil {
		return
	}
	if len(name) == 1 && !s.harmed {
		s.t.Errorf("a source fails: %v", err)
	}
	delete(s.content, name) // the model can't know what it has
}

func (s *snapshotSim) grow(name string) {
	if s.attempt(&v1.ResizeVolumeRequest{Volume: "data/" + name, Size: int64(len(s.content[name])) + mib}) {
		s.content[name] = append(s.content[name], make([]byte, mib)...)
	}
}

// fillGroup with a volume that takes all free space, or delete that.
func (s *snapshotSim) fillGroup() {
	if layout.Find(s.config(), "filler") == nil {
		s.attempt(&v1.CreateVolumeRequest{Group: "data", Name: "filler"})
	} else {
		s.attempt(&v1.DeleteVolumeRequest{Volume: "data/filler"})
	}
}

func (s *snapshotSim) restore(name string) {
	source := layout.SourceOf(s.config(), layout.Find(s.config(), name)).Name
	q := &v1.RestoreSnapshotsRequest{Group: "data", Snapshots: []string{name}, NoUndo: true}
	if s.harmed || s.content[source] == nil || !s.attempt(q) {
		return
	}
	copy(s.content[source], s.content[name])
	s.idles()
}

// rotSome pages of a cache or a source, on the first disk. So a mirror keeps a good copy.
func (s *snapshotSim) rotSome() {
	s.c.runFor(5*time.Second, nil) // a mirror's checksums prove nothing in regions that are dirty
	for _, v := range s.config().Volumes {
		if v.Log || len(v.Plexes) == 0 || s.rand.IntN(2) == 0 {
			continue
		}
		for i, p := range v.Plexes {
			disk, at, b := s.plexBytes(v.Name, i)
			for n := 0; n < 20 && disk == "/d0" && !layout.Lent(s.config(), v, p); n++ {
				page := s.rand.IntN(min(len(b), 2*mib)/block.Align) * block.Align
				if b[page] != 0 && (v.Cache != nil || n == 0) {
					s.disks[disk].Put([]byte{b[page+600] + 1}, at+int64(page)+600)
					s.harmed = s.harmed || layout.Copies(s.config(), v) < 2
					s.rotten = s.rotten || v.Cache == nil
					s.t.Logf("rot at %d of %s", page, v.Name)
				}
			}
		}
	}
}

// outage of a disk: it fails all reads while the snapshots are judged.
func (s *snapshotSim) outage() {
	if s.dead {
		return
	}
	s.t.Log("a disk fails its reads")
	s.c.runFor(5*time.Second, nil)
	d, harmed := s.disks[fmt.Sprint("/d", s.rand.IntN(2))], s.harmed
	d.Fault = func(r *block.Request) error {
		if r.Op == block.Read {
			return block.ErrIO
		}
		return nil
	}
	s.harmed = true
	s.judge()
	d.Fault, s.harmed = nil, harmed
}

// killDisk for good: the one that rots, so that a mirror keeps a good copy.
func (s *snapshotSim) killDisk() {
	s.t.Log("a disk dies")
	s.disks["/d0"].Fault = func(*block.Request) error { return block.ErrIO }
	s.dead = true
	s.harmed = s.harmed || slices.ContainsFunc(s.config().Volumes, func(v *recordpb.Volume) bool {
		return len(v.Plexes) > 0 && v.Name != "filler" && layout.Copies(s.config(), v) < 2
	})
}

func (s *snapshotSim) states() map[string]string {
	states := map[string]string{}
	for _, info := range s.do(&v1.ListSnapshotsRequest{Group: "data"}).(*v1.ListSnapshotsResponse).Snapshots {
		states[info.Name] = strings.TrimSuffix(info.State+": "+info.Reason, ": ")
	}
	return states
}

// judge reads everything. Wrong data is never allowed. An error is, if the snapshot was not called ready, or if nobody
// could know. But then it is not called ready afterwards.
func (s *snapshotSim) judge() {
	read := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(s.content)) {
		before, got := s.states()[name], make([]byte, len(s.content[name]))
		err := s.submit(name, block.Request{Op: block.Read, Length: int64(len(got)), Data: got})
		after := s.states()[name]
		switch read[name] = err == nil; {
		case err == nil && !bytes.Equal(got, s.content[name]):
			at := 0
			for got[at] == s.content[name][at] {
				at++
			}
			s.t.Errorf("%s (%s) has wrong data at %d", name, before, at)
		case err == nil:
		case len(name) == 1 && !s.harmed:
			s.t.Errorf("source %s fails: %v", name, err)
		case after == snapshot.Ready, before == snapshot.Ready && !s.harmed:
			s.t.Errorf("%s is %q, can't be read (%v), and is %q then", name, before, err, after)
		}
	}
	if name := s.any(true); read[name] {
		s.judgeDiff(name)
	}
}

// judgeDiff: all that it does not name is equal.
func (s *snapshotSim) judgeDiff(name string) {
	now := s.content[layout.SourceOf(s.config(), layout.Find(s.config(), name)).Name]
	answer, err := s.try(&v1.DiffSnapshotsRequest{Group: "data", From: name})
	if err != nil || now == nil {
		return
	}
	image := make([]byte, len(now))
	copy(image, s.content[name])
	for _, r := range answer.(*v1.DiffSnapshotsResponse).Ranges {
		copy(image[r.Offset:][:r.Length], now[r.Offset:])
	}
	if !bytes.Equal(image, now) {
		s.t.Errorf("the difference since %s lacks a change", name)
	}
}
