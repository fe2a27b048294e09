package snapshotting

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// Diff joins the change maps of all that lies between two states: the source since the older one, and what was written
// to the snapshots themselves.
func (s *Node) Diff(ctx context.Context, q *v1.DiffSnapshotsRequest) (*v1.DiffSnapshotsResponse, error) {
	g, err := s.groups.Named(q.Group)
	if err != nil {
		return nil, err
	}
	c := g.Config()
	from, to, points, err := diffEndpoints(c, q)
	if err != nil {
		return nil, err
	}
	// What a damaged snapshot has lost may lie elsewhere, and its maps are right all the same.
	state := s.groups.Observe(ctx, g)
	for _, v := range []*recordpb.Volume{from, to} {
		if v.Snapshot == nil {
			continue
		}
		if verdict := g.JudgeSnapshot(v, state); !verdict.Readable() && verdict.State != snapshot.Damaged {
			return nil, unfitSnapshot(v, verdict)
		}
	}
	if q.Offset < 0 || q.Offset >= to.Length {
		return nil, invalid("offset %d lies outside of %s", q.Offset, to.Name)
	}
	// What it has grown by differs from zeroes, unless the source's map knows better.
	source := layout.SourceOf(c, from)
	zeroedFrom := source.Tracking.GetZeroedFrom()
	zeroedTo := source.Tracking.GetZeroedTo()
	all := []*iodpb.Range{
		{Offset: from.Length, Length: zeroedFrom - from.Length},
		{Offset: max(from.Length, zeroedTo), Length: to.Length - max(from.Length, zeroedTo)},
	}
	end := to.Length
	for _, p := range points {
		if q.Offset >= layout.ByID(c, p.Volume).Length {
			continue
		}
		changes := &iodpb.ChangesRequest{Volume: p.Volume, Since: p.Moment, Offset: q.Offset}
		if bytes.Equal(p.Volume, source.Id) {
			changes.Tracked = &iodpb.Range{Offset: zeroedFrom, Length: zeroedTo - zeroedFrom}
		}
		r, err := calls.Ask[*iodpb.ChangesResponse](ctx, s.Iod, changes)
		if err != nil {
			return nil, err
		}
		all = append(all, r.Ranges...)
		end = min(end, cmp.Or(r.Next, end))
	}
	return &v1.DiffSnapshotsResponse{Ranges: union(all, q.Offset, end), Next: end % to.Length, Size: to.Length}, nil
}

// DifferingBytes counts those of a snapshot in which its source may differ. It is all of them if iod can't tell.
func (s *Node) DifferingBytes(ctx context.Context, group string, v *recordpb.Volume) (total int64) {
	q := &v1.DiffSnapshotsRequest{Group: group, From: v.Name}
	for {
		m, err := s.Diff(ctx, q)
		if err != nil {
			return v.Length
		}
		for _, r := range m.Ranges {
			total += max(0, min(r.Length, v.Length-r.Offset))
		}
		if q.Offset = m.Next; m.Next == 0 {
			return total
		}
	}
}

// TrackGrowth keeps the zeroed space that a volume gains out of diffs, as a step of an edit. The caller holds
// the lock for changes. If iod can't, they name all of it.
func (g *Group) TrackGrowth(ctx context.Context, old, grown *recordpb.Volume) {
	t := grown.Tracking
	if t == nil || grown.Length <= old.Length || rehearsal.Active(ctx) {
		return
	}
	if err := calls.Tell(ctx, g.m.Iod, &iodpb.TrackRequest{Volume: grown.Id, Length: grown.Length}); err != nil {
		g.m.Log.Info("diffs will name all that a volume grows by", "volume", grown.Name, "error", err)
		return
	}
	if t.ZeroedTo != old.Length {
		t.ZeroedFrom = old.Length
	}
	t.ZeroedTo = grown.Length
}

func diffEndpoints(
	c *recordpb.Group, q *v1.DiffSnapshotsRequest,
) (from, to *recordpb.Volume, points []*recordpb.Point, _ error) {
	list, err := namedSnapshots(c, []string{q.From})
	if err != nil {
		return nil, nil, nil, err
	}
	from, to = list[0], layout.SourceOf(c, list[0])
	if q.To == "" || q.To == to.Name {
		return from, to, divergence(from), nil
	}
	if list, err = namedSnapshots(c, []string{q.From, q.To}); err != nil {
		return nil, nil, nil, err
	}
	to = list[1]
	if !bytes.Equal(from.Snapshot.Source, to.Snapshot.Source) {
		return nil, nil, nil, invalid("%s and %s are snapshots of different volumes", from.Name, to.Name)
	}
	return from, to, append(divergence(from), divergence(to)...), nil
}

// union of ranges, in order, as far as they lie between begin and end.
func union(all []*iodpb.Range, begin, end int64) (list []*v1.ChangedRange) {
	slices.SortFunc(all, func(a, b *iodpb.Range) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, r := range all {
		from := max(r.Offset, begin)
		to := min(r.Offset+r.Length, end)
		switch {
		case from >= to:
			continue
		case from == begin && len(list) > 0:
			list[len(list)-1].Length += to - from
		default:
			list = append(list, &v1.ChangedRange{Offset: from, Length: to - from})
		}
		begin = to
	}
	return list
}
