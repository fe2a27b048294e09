package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// checksumBlock is the unit in which blocks are damaged.
const checksumBlock = 4096

// mend has the replica read a range, and get its bad blocks from other sites. That goes on in the background.
func (r Replica) mend(ctx context.Context, x *replicapb.Range) error {
	_, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Mend{Mend: x}})
	return err
}

// damagedRanges are those of a replicated volume that no copy here has right, as far as iod names them.
func damagedRanges(v *recordpb.Volume, live *iodpb.VolumeState) (all []*replicapb.Range) {
	parts := layout.Parts(v)
	for column, part := range parts {
		for _, d := range live.Mirror(part.Id).GetDamaged() {
			from, last := d.Offset, d.Offset+d.Length-1
			if unit := int64(v.Plexes[0].StripeUnit); part != v && unit > 0 {
				inVolume := func(at int64) int64 { return (at/unit*int64(len(parts))+int64(column))*unit + at%unit }
				from, last = inVolume(from), inVolume(last)
			}
			all = append(all, &replicapb.Range{Volume: v.Binding.Number, Offset: from, Length: last + 1 - from})
		}
	}
	return all
}

func overlapsAny(x *replicapb.Range, others []*replicapb.Range) bool {
	return slices.ContainsFunc(others, func(y *replicapb.Range) bool {
		return x.Volume == y.Volume && x.Offset < y.Offset+y.Length && y.Offset < x.Offset+x.Length
	})
}

// badBlockAdvice tells the administrator of a Primary how to get rid of bad blocks.
func (r Replica) badBlockAdvice(volume string, bad *replicapb.Range) string {
	return fmt.Sprintf("no site has the %s at byte %d of volume %s. Restore the file that lies there, or give them "+
		"up: holdfast volume attach %s/%[3]s, and then dd if=/dev/zero of=/dev/holdfast/%[4]s/%[3]s bs=%[5]d seek=%d "+
		"count=%d oflag=direct conv=nocreat,fsync", layout.Bytes(bad.Length), bad.Offset, volume, r.g.Config().Name,
		checksumBlock, bad.Offset/checksumBlock, bad.Length/checksumBlock)
}

// copyObstacle says why the Primary can't copy the rest of a volume that was added or grown, or returns "".
func (r Replica) copyObstacle(live *replicapb.State, v *replicapb.Volume) string {
	bad := torn.FirstBad(live, v, v.GetLength()-v.GetUncopied())
	if live.GetRole() != rolePrimary || v.GetUncopied() == 0 || bad == nil {
		return ""
	}
	return r.badBlockAdvice(v.Name, bad)
}

// mendDamage tells the replica of bad blocks that it has not met itself: a scrub, a snapshot or an earlier process has.
func (r Replica) mendDamage(ctx context.Context, state *iodpb.StateResponse) error {
	live := r.StateIn(state)
	hasState := live.GetUsable() || live.GetKept() != ""
	if !hasState || live.Mending || r.Record() == nil {
		return nil
	}
	var faults []error
	for _, v := range r.Bound() {
		for _, x := range damagedRanges(v, state.Volume(v.Id)) {
			if !overlapsAny(x, live.Bad) {
				faults = append(faults, r.mend(ctx, x))
			}
		}
	}
	return errors.Join(faults...)
}

// MendsAfterScrub asks other sites for the blocks that a finished scrub has found damaged. It reports whether that is
// still under way. The caller holds the scrubs.
func (g *Group) MendsAfterScrub(ctx context.Context, v *recordpb.Volume, state *iodpb.StateResponse) bool {
	live := state.Volume(v.Id)
	wrong := scrub.ProgressOf(v, live).Mismatches
	if v.Binding == nil || wrong == 0 {
		return false
	}
	r := g.replicaOf(layout.LogOf(g.Config(), v))
	work := r.work()
	if work.mending[v.Binding.Number] {
		work.mending[v.Binding.Number] = r.StateIn(state).GetMending()
		return r.StateIn(state).GetMending()
	}
	ranges := damagedRanges(v, live)
	var named int64
	for _, part := range layout.Parts(v) {
		for _, d := range live.Mirror(part.Id).GetDamaged() {
			named += d.Length / checksumBlock
		}
	}
	if named < wrong { // iod does not say where a disk has refused a read
		ranges = []*replicapb.Range{{Volume: v.Binding.Number, Length: v.Length}}
	}
	for _, x := range ranges {
		if r.mend(ctx, x) != nil {
			return false
		}
	}
	work.mending[v.Binding.Number] = true
	return true
}

// digest hashes a range of a snapshot. Bad blocks come from other sites. A MiB that can't be read even then gets an
// empty hash.
func (r Replica) digest(ctx context.Context, snapshot *recordpb.Volume, at, length int64) ([][]byte, error) {
	hash := func(at, length int64) ([][]byte, error) {
		m, err := calls.Ask[*iodpb.DigestResponse](ctx, r.g.m.Iod,
			&iodpb.DigestRequest{Volume: snapshot.Id, Offset: at, Length: length})
		return m.GetSums(), err
	}
	sums, err := hash(at, length)
	source := layout.SourceOf(r.g.Config(), snapshot)
	if calls.KindOf(err) != calls.Refused || source.GetBinding() == nil ||
		r.mend(ctx, &replicapb.Range{Volume: source.Binding.Number, Offset: at, Length: length}) != nil {
		return sums, err
	}
	r.await(ctx, usualTimeout, func(s *replicapb.State) bool { return !s.GetMending() })
	if r.g.snapshots.BrokenBy(snapshot, r.g.m.groups.Observe(ctx, r.g)) != "" {
		return nil, err
	}
	for end := min(at+length, snapshot.Length); at < end; at += digestUnit {
		one, err := hash(at, min(digestUnit, end-at))
		if calls.KindOf(err) == calls.Refused {
			one = [][]byte{{}}
		} else if err != nil {
			return nil, err
		}
		sums = append(sums, one...)
	}
	return sums, nil
}
