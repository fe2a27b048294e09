package manager

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/tiering"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// info of a pool, by the plan that the mover would follow. limit stands for its policy's, unless it is nil.
func (n poolName) info(ctx context.Context, limit *int64) (*v1.TiersInfo, error) {
	g := n.g
	pool, _, err := n.in(g.Config())
	if err != nil {
		return nil, err
	}
	heat, err := tieredGroup{g}.Heat(ctx, pool)
	if err != nil {
		return nil, err
	}
	c := g.Config()
	if pool, _, err = n.in(c); err != nil {
		return nil, err
	}
	if limit != nil {
		pool.Policy = cmp.Or(proto.CloneOf(pool.Policy), newPolicy())
		pool.Policy.FastLimit = *limit
	}
	plan := layout.Tiering{Group: c, Pool: pool, Heat: heat, Usable: tieredGroup{g}.TakesShifts}.Plan()
	info := &v1.TiersInfo{
		Name: c.Name + "/" + pool.Name, Set: pool.Set, Policy: policyInfo(pool.Policy),
		Obstacles: slices.Concat(plan.Impossible, plan.Obstacles), Waits: plan.Waits,
	}
	if why := tiering.WhyNotNow(pool.Policy, g.m.Date()); why != "" && pool.Policy != nil {
		info.Waits = append(info.Waits, why)
	}
	for _, v := range plan.Volumes {
		info.Volumes = append(info.Volumes, &v1.VolumeTiers{
			Volume: c.Name + "/" + v.Volume.Name, Size: v.Volume.Length, Fast: v.Fast, Region: v.RegionLength(),
			Watched: durationpb.New(v.Watched.Truncate(time.Second)), Ranges: heatRanges(v),
		})
		if why, _ := g.tiers.Failure(v.Volume.Id); why != "" && len(plan.Moves) > 0 {
			info.Obstacles = append(info.Obstacles, why)
		}
	}
	for _, m := range plan.Moves {
		info.Moves = append(info.Moves, &v1.TierMove{
			Volume: c.Name + "/" + m.Volume.Volume.Name, Offset: m.Offset, Length: m.Length,
			To: layout.TierName(m.Fast), Heat: m.Rate,
		})
	}
	return info, nil
}

func policyInfo(p *recordpb.TierPolicy) *v1.TierPolicy {
	if p == nil {
		return nil
	}
	info := &v1.TierPolicy{
		FastLimit: p.FastLimit, Window: always, Rate: p.Rate,
		HalfLife: durationpb.New(tiering.HalfLifeOf(p)), Paused: p.Paused,
	}
	if p.WindowStart != p.WindowEnd {
		info.Window = records.Clock(p.WindowStart) + "-" + records.Clock(p.WindowEnd)
	}
	return info
}

func heatRanges(v *layout.VolumeHeat) (all []*v1.HeatRange) {
	for _, r := range v.Regions {
		tier := layout.TierName(r.AllFast)
		if r.Fast > 0 && !r.AllFast {
			tier = "mixed"
		}
		if n := len(all) - 1; n >= 0 && all[n].Tier == tier && all[n].Heat == 0 && r.Rate == 0 {
			all[n].Length += r.Length
		} else {
			all = append(all, &v1.HeatRange{Offset: r.Offset, Length: r.Length, Tier: tier, Heat: r.Rate})
		}
	}
	return all
}

// shiftTask of a volume; nil: it has none. One between tiers lasts for one shifting.
func shiftTask(c *recordpb.Group, v *recordpb.Volume, live *iodpb.VolumeState) *v1.TaskInfo {
	s := layout.ShiftingOf(c, v.Id)
	t := &v1.TaskInfo{
		Kind: "tier", Volume: c.Name + "/" + v.Name, Started: s.GetStarted(), Total: layout.ShiftedBytes(s),
		Done: live.GetShifting().GetCopied(), Rate: live.GetShifting().GetRate(),
	}
	switch {
	case tiering.Vacating(v):
		t.Kind, t.Total, t.Paused = "vacate", max(layout.Unvacated(v), t.Done), v.CopyPaused
	case s == nil:
		return nil
	}
	t.Id, t.Left = t.Kind+":"+t.Volume, timeLeft(t)
	return t
}

// checkShiftTask refuses what a shifting can't do.
func checkShiftTask(t *v1.TaskInfo, q *v1.SetTaskRequest) error {
	switch {
	case t.Kind == "tier":
		return refused("moves between tiers follow their policy: holdfast volume set-tiers and holdfast volset " +
			"set-tiers have --pause and --bandwidth")
	case t.Kind == "vacate" && q.Abort:
		return refused("volume %s is leaving a disk piece by piece: you can only pause that", t.Volume)
	}
	return nil
}

// judgeVacating returns why a volume does not get off the disks that it is leaving, or "".
func (g *group) judgeVacating(j *core.Verdict, v *recordpb.Volume) (obstacle string) {
	if !tiering.Vacating(v) {
		return ""
	}
	j.Syncing = true
	j.Say("%s of it lie on disks that it is leaving", layout.Bytes(layout.Unvacated(v)))
	why, lasts := g.tiers.Failure(v.Id)
	if !lasts {
		return ""
	}
	j.Say("%s", why)
	return why
}
