package layout

import (
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// TestGoldenOptionalFields has the bytes of the fields that docs/formats/volume-disk.md lists as optional.
func TestGoldenOptionalFields(t *testing.T) {
	renewal := &replicapb.Renewal{Reason: "r", Unique: true, Rescue: 7, Emptied: []uint32{2}}
	for golden, want := range map[string]*recordpb.Volume{
		"e00501": {Incomplete: true},
		"b80105": {DirtyLimit: 5},
		"c00101": {Priority: -1},
		"e80501": {Torn: true},
		"c20706" + "083c" + "12020801" + "ca07020802": {
			ScrubSchedule: &recordpb.ScrubSchedule{Every: 60, From: &timestamppb.Timestamp{Seconds: 1}},
			Scrubbed:      &timestamppb.Timestamp{Seconds: 2},
		},
		"9a0304" + "2003" + "2804": {Cache: &recordpb.Cache{Grown: 3, Goal: 4}},
		"aa0309" + "1a032a0173" + "2001" + "2802": {
			Tracking: &recordpb.Tracking{Fill: &recordpb.Fill{Logged: []byte("s")}, ZeroedFrom: 1, ZeroedTo: 2},
		},
		"d2051e" + "e20314" + "0a0172" + "1001" + "190700000000000000" + "220402000000" + "ea030166" + "f00301": {
			Replica: &recordpb.Replica{Renewal: renewal, Former: [][]byte{[]byte("f")}, Led: true},
		},
	} {
		stored, _ := hex.DecodeString(golden)
		got := &recordpb.Volume{}
		if err := proto.Unmarshal(stored, got); err != nil || !proto.Equal(got, want) {
			t.Errorf("%s is %v, %v; want %v", golden, got, err, want)
		}
	}
}

func TestGoldenHoleMapRecord(t *testing.T) {
	stored, _ := hex.DecodeString("920811" + "090700000000000000" + "1001" + "1802" + "2003" + "2801")
	want := &recordpb.Disk{HoleMap: &recordpb.HoleMap{Id: 7, Offset: 1, Length: 2, Chunk: 3, Empty: true}}
	got := &recordpb.Disk{}
	if err := proto.Unmarshal(stored, got); err != nil || !proto.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestGoldenOptionalFieldsOfGroups(t *testing.T) {
	stored, _ := hex.DecodeString("6a03c00701" + "c2070d" + "0a030a0176" + "1203120161" + "1a0169")
	want := &recordpb.Group{Tasks: []*recordpb.Task{{Scheduled: true}}, Deleted: []*recordpb.DeletedVolume{
		{Volume: &recordpb.Volume{Name: "v"}, Cause: &recordpb.Cause{Actor: "a"}, Import: []byte("i")},
	}}
	got := &recordpb.Group{}
	if err := proto.Unmarshal(stored, got); err != nil || !proto.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}
