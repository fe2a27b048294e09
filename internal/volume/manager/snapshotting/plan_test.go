package snapshotting

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

func TestScheduleTurns(t *testing.T) {
	r := &recordpb.Schedule{Every: 60, Last: timestamppb.New(time.Unix(1000, 0))}
	for now, want := range map[int64]int64{1059: 0, 1061: 1060, 1610: 1600, 990: 0, 500: 500} {
		if turn, due := turnOf(r, time.Unix(now, 0)); due != (want != 0) || due && turn.Unix() != want {
			t.Errorf("at %d: turn %d, due %v", now, turn.Unix(), due)
		}
	}
}

func TestRetention(t *testing.T) {
	// Turns stand oldest first. A letter is a volume's state: ready, damaged, unavailable, filling, broken, or - none.
	for _, x := range []struct {
		turns, want string
		undecided   bool
	}{
		{"r r b", "a2 a0", false},
		{"r d b", "a2", false},
		{"r d d", "a1", false},
		{"u d d", "a1", true},
		{"u u u", "", true},
		{"f f", "", true},
		{"u r", "a0", false},
		{"rr dr dr", "b1 a1", false},
		{"rr dr rd", "a1", false},
		{"rr dr rr", "b1 a1 b0 a0", false},
		{"rr r- r-", "a1 a0", false},
	} {
		states := map[rune]string{
			'r': snapshot.Ready, 'd': snapshot.Damaged, 'u': snapshot.Unavailable, 'f': snapshot.Filling,
			'b': snapshot.Broken,
		}
		stateOf := map[string]string{}
		c := &recordpb.Group{Volumes: []*recordpb.Volume{
			{Name: "manual", Snapshot: &recordpb.Snapshot{Source: []byte("a")}},
			{Name: "daily", Snapshot: &recordpb.Snapshot{Source: []byte("a"), Schedule: "d"}},
		}}
		for i, turn := range strings.Fields(x.turns) {
			for j, letter := range strings.TrimSuffix(turn, "-") {
				s := &recordpb.Snapshot{Generation: uint64(i + 1), Source: []byte{"ab"[j]}, Schedule: "h"}
				if letter == 'b' {
					s.Broken = "the cache is full"
				}
				name := fmt.Sprintf("%s%d", s.Source, i)
				stateOf[name] = states[letter]
				c.Volumes = append(c.Volumes, &recordpb.Volume{Name: name, Snapshot: s})
			}
		}
		schedule := &recordpb.Schedule{Name: "h", Keep: 1}
		list, undecided := expired(c, schedule, func(v *recordpb.Volume) string { return stateOf[v.Name] })
		if got := strings.Join(records.VolumeNames(list), " "); got != x.want || undecided != x.undecided {
			t.Errorf("of %q expire %q, want %q; undecided: %v", x.turns, got, x.want, undecided)
		}
	}
}

func TestUnionOfRanges(t *testing.T) {
	var all []*iodpb.Range
	for _, r := range [][2]int64{{40, 99}, {0, 20}, {12, 2}, {20, 5}, {30, -8}} {
		all = append(all, &iodpb.Range{Offset: r[0], Length: r[1]})
	}
	var got []int64
	for _, r := range union(all, 10, 50) {
		got = append(got, r.Offset, r.Length)
	}
	if !slices.Equal(got, []int64{10, 15, 40, 10}) {
		t.Error(got)
	}
}

func TestUnfitForSnapshots(t *testing.T) {
	place := &recordpb.Area{Subdisks: []*recordpb.Subdisk{{Disk: []byte("d")}}}
	plexes := []*recordpb.Plex{{State: records.PlexActive, Map: place}}
	source := &recordpb.Volume{Name: "v", Id: []byte("v"), Plexes: plexes, Tracking: &recordpb.Tracking{}}
	c := &recordpb.Group{
		Disks:   []*recordpb.Disk{{Id: []byte("d"), Failing: true}},
		Volumes: []*recordpb.Volume{source, {Name: "c", Id: []byte("c"), Plexes: plexes, Cache: &recordpb.Cache{}}},
	}
	if err := new(Group).chooseCache(c, source, "c"); err == nil ||
		!strings.Contains(err.Error(), "failing") {
		t.Errorf("a cache on the source's failing disk: %v", err)
	}
	source.Relayout = &recordpb.Relayout{}
	if err := CheckSteady(c, source); err == nil || !strings.Contains(err.Error(), "being relaid") {
		t.Errorf("a volume that is being relaid: %v", err)
	}
}
