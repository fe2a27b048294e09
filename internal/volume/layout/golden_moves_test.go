package layout

import (
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// TestGoldenMoves: a later release goes on with the moves that this one has begun.
func TestGoldenMoves(t *testing.T) {
	stored, _ := hex.DecodeString("5a0e" + "e2030b" + "0a030a016e" + "1001" + "1802" + "2001" + "e00301" +
		"ea0319" + "0a0101" + "120102" + "1a0103" + "220161" + "2a0162" + "32024002" + "3801" + "4001" + "4801")
	relayout := &recordpb.Relayout{To: &recordpb.Volume{Name: "n"}, Border: 1, Step: 2, Reverse: true}
	got, want := &recordpb.Group{}, &recordpb.Group{
		Volumes: []*recordpb.Volume{{Relayout: relayout}}, EvacuateFailing: true,
		Transfer: &recordpb.Transfer{
			Id: []byte{1}, Source: []byte{2}, Target: []byte{3}, SourceName: "a", TargetName: "b",
			Cargo: &recordpb.Group{Level: 2}, Split: true, Join: true, Released: true,
		},
	}
	if err := proto.Unmarshal(stored, got); err != nil || !proto.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}
