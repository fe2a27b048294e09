package records

import (
	"bytes"
	"cmp"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// LostBlocks counts those of a volume that no plex has right.
func LostBlocks(v *recordpb.Volume, state *iodpb.StateResponse) (n int64) {
	for _, part := range layout.Parts(v) {
		n += state.Volume(v.Id).Mirror(part.Id).GetLost()
	}
	return n
}

// FillProgress counts the bytes of a volume's fill. All are left until iod has begun it.
func FillProgress(v *recordpb.Volume, live *iodpb.VolumeState) (left, total int64) {
	if f := live.GetSnapshots().GetFill(); f.GetId() == v.Tracking.Fill.Id {
		return f.Left, f.Total
	}
	return v.Length, v.Length
}

// ReplacesContent says whether the records give a volume other content than the table in force does.
func ReplacesContent(v *recordpb.Volume, live *tablepb.Table) bool {
	if view := live.GetRoot().GetView(); view != nil && view.Moment != v.Snapshot.GetMoment() {
		return true
	}
	f := v.Tracking.GetFill()
	return live != nil && f.GetFrom() != nil && !bytes.Equal(f.From.Volume, v.Id) &&
		f.Id != cmp.Or(live.Snapshots.GetFill(), live.Snapshots.GetRewrite()).GetId()
}

// SpansOf the pairs of offsets that iod or another site has named.
func SpansOf(bounds []int64) block.Spans {
	var all []block.Span
	for i := 0; i+1 < len(bounds); i += 2 {
		all = append(all, block.Span{From: bounds[i], To: bounds[i+1]})
	}
	return block.Joined(all)
}
