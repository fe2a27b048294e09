package layout

import (
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// TestGoldenOptionalFields has the bytes of the fields that docs/formats/volume-disk.md lists as optional.
func TestGoldenOptionalFields(t *testing.T) {
	renewal := &replicapb.Renewal{Reason: "r", Unique: true, Rescue: 7, Emptied: []uint32{2}}
	for golden, want := range map[string]*recordpb.Volume{
		"e00501":                   {Incomplete: true},
		"b80105":                   {DirtyLimit: 5},
		"e80501":                   {Torn: true},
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
