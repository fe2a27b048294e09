package replication

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// compareVolume hashes all but the holes that both sites have.
func (v *verification) compareVolume(ctx context.Context, source, snapshot *recordpb.Volume) error {
	for at := int64(0); at < snapshot.Length; {
		holes, end := v.commonHoles(ctx, source, snapshot, at)
		v.Done += holes.Bytes()
		for _, x := range holes.Gaps(at, end) {
			for from := x.From; from < x.To; from += digestAtOnce {
				if err := v.compareRange(ctx, source, snapshot, from, min(digestAtOnce, x.To-from)); err != nil {
					return err
				}
			}
		}
		at = end
	}
	return nil
}

// commonHoles from an offset on, in whole units of a digest, and the offset up to which there are no others. A site
// that can't tell has none: hashing finds out why.
func (v *verification) commonHoles(ctx context.Context, source, s *recordpb.Volume, at int64) (block.Spans, int64) {
	rounded := func(end int64) int64 { return min((end+digestUnit-1)/digestUnit*digestUnit, s.Length) }
	here, err := calls.Ask[*iodpb.HolesResponse](ctx, v.r.g.m.Iod, &iodpb.HolesRequest{Volume: s.Id, Offset: at})
	if err != nil || here.End <= at {
		return nil, rounded(at + block.Unsure)
	}
	holes := records.SpansOf(here.Bounds).Whole(digestUnit)
	if len(holes) == 0 {
		return nil, rounded(here.End)
	}
	there, err := v.askDigest(ctx, &sitepb.DigestRequest{
		Volume: source.Binding.Number, Offset: at, Length: min(digestUnit, s.Length-at), Holes: true,
	})
	switch {
	case err != nil:
		return nil, rounded(at + block.Unsure)
	case there.HolesEnd <= at: // an older release has answered with a hash
		return nil, rounded(here.End)
	}
	end := rounded(min(here.End, there.HolesEnd))
	return holes.Intersect(records.SpansOf(there.HoleBounds)).Within(at, end).Whole(digestUnit), end
}

// holesForSite answers a request for the holes of a snapshot.
func (r Replica) holesForSite(ctx context.Context, s *recordpb.Volume, at int64) (*sitepb.DigestResponse, error) {
	m, err := calls.Ask[*iodpb.HolesResponse](ctx, r.g.m.Iod, &iodpb.HolesRequest{Volume: s.Id, Offset: at})
	return &sitepb.DigestResponse{HoleBounds: m.GetBounds(), HolesEnd: m.GetEnd()}, err
}
