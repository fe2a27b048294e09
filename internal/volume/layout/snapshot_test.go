package layout

import (
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// These bytes stand on disks, and change only together with docs/formats/volume-disk.md.
func TestGoldenSnapshotRecords(t *testing.T) {
	const golden = "5a12" + "92030f" + "0a0173" + "1003" + "3005" + "3a0168" + "420178" + "5002" +
		"5a09" + "9a0306" + "080910011801" +
		"5a03" + "a00301" +
		"5a19" + "aa0316" + "0a016c" + "120163" + "1a0e" + "090700000000000000" + "12030a0173" +
		"920307" + "0a0168" + "203c" + "2818"
	source := []byte("s")
	fill := &recordpb.Fill{Id: 7, From: &recordpb.Point{Volume: source}}
	g := &recordpb.Group{Schedules: []*recordpb.Schedule{{Name: "h", Every: 60, Keep: 24}}, Volumes: []*recordpb.Volume{
		{Snapshot: &recordpb.Snapshot{
			Source: source, Kind: BrokenOff, Generation: 5, Schedule: "h", Broken: "x", Phase: Reattaching,
		}},
		{Cache: &recordpb.Cache{Limit: 9, Automatic: true, Stuck: true}},
		{Log: true},
		{Tracking: &recordpb.Tracking{Log: []byte("l"), Cache: []byte("c"), Fill: fill}},
	}}
	if raw, err := proto.Marshal(g); err != nil || hex.EncodeToString(raw) != golden {
		t.Errorf("%x, %v", raw, err)
	}
}
