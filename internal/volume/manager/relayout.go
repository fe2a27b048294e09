package manager

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// moveService is the MoveService of the API.
type moveService struct{ *Manager }

func (s moveService) Relayout(ctx context.Context, q *v1.RelayoutRequest) (*v1.RelayoutResponse, error) {
	g, v, err := s.find(q.Volume)
	switch {
	case err != nil:
		return nil, err
	case q.GetRate() < 0:
		return nil, invalid("the rate must be 0 (no limit) or more")
	case q.Reverse && (proto.Size(q.Rules) > 0 || q.Step != 0):
		return nil, invalid("--reverse returns to the layout that the volume had, and takes no other")
	}
	action, step := "relayout", g.relayoutStep(ctx, v, q)
	plan := func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
		if q.Rate != nil {
			v.CopyRate = *q.Rate
		}
		if q.Reverse {
			return v, setDirection(v, !v.Relayout.GetReverse())
		}
		v, err := g.planRelayout(next, v, q.Rules, step)
		if err != nil || q.DryRun {
			return v, err
		}
		if err := g.scrubs.Yield(ctx, next, v); err != nil {
			return nil, err
		}
		return v, g.zeroes.Now(ctx, next, v.Name, layout.Slack(v.Relayout.To))
	}
	if q.DryRun {
		if v, err = plan(g.Config(), proto.CloneOf(v)); err != nil {
			return nil, err
		}
		info := describe(g.Config(), v, nil)
		info.Conditions = []string{"nothing was changed: --dry-run"}
		return &v1.RelayoutResponse{Volume: info}, nil
	}
	if q.Reverse {
		action += " --reverse"
	}
	defer g.scrubs.Hold()()
	info, err := volumeService(s).change(ctx, q.Volume, action, false, plan)
	g.tendWakeups++
	return &v1.RelayoutResponse{Volume: info}, err
}

func (g *group) planRelayout(
	c *recordpb.Group, v *recordpb.Volume, rules *v1.VolumeRules, step int64,
) (*recordpb.Volume, error) {
	if err := records.NeedLevel(c, 2, "relayout"); err != nil {
		return nil, err
	}
	switch name := c.Name + "/" + v.Name; {
	case !g.runs(v):
		return nil, refused("volume %s is not served: holdfast volume start %s", v.Name, name)
	case scrub.TaskOf(c, v.Name) != nil && !scrub.TaskOf(c, v.Name).Scheduled:
		return nil, refused("volume %s is being scrubbed: wait, or holdfast task abort scrub:%s", v.Name, name)
	}
	v, err := layout.Relayout(g.Allocatable(c, nil), v, records.RulesOf(rules), step, g.m.newID)
	if err != nil {
		return nil, err
	}
	v.Relayout.Started = timestamppb.New(g.m.Date())
	v.CopyPaused = false
	return v, nil
}

// setDirection sets the direction of a volume's relayout, and ends its pause.
func setDirection(v *recordpb.Volume, reverse bool) error {
	if v.Relayout == nil || layout.Goal(v) == v.Relayout.Border {
		return refused("no relayout of volume %s is under way: start one to the layout that you want", v.Name)
	}
	v.Relayout.Reverse = reverse
	v.CopyPaused = false
	return nil
}

// tendRelayouts records the steps that iod has copied.
func (g *group) tendRelayouts(ctx context.Context) error {
	var faults []error
	for _, v := range g.Config().Volumes {
		if v.Relayout != nil {
			faults = append(faults, g.advance(ctx, v.Id))
		}
	}
	return errors.Join(faults...)
}

func (g *group) advance(ctx context.Context, volume []byte) error {
	defer g.m.Lock(&g.change)()
	state, err := g.m.iod.State(ctx)
	c := g.Config()
	v := layout.ByID(c, volume)
	live := state.Volume(volume)
	if err != nil || v.GetRelayout() == nil {
		return err
	}
	decided, err := layout.Table(c, v)
	last := layout.Goal(v) == v.Relayout.Border
	ready := err == nil && live.GetRelayout().GetReady() && sameTable(live.Table, decided)
	if !ready && (!last || live != nil) { // the last step copies nothing, and so needs no data path
		return err
	}
	if layout.Weakens(v) || last && layout.ByID(c, v.Tracking.GetLog()).GetRelayout() != nil {
		return nil
	}
	why := records.ByVold(records.Progress)
	if last {
		why.Action = "relayout of " + v.Name + " has ended"
		g.alignWakeups++ // the volume may have waited for disks that it needs no more
		g.tendWakeups++  // and another one for this, its log
	}
	return g.amend(ctx, why, state, func(next *recordpb.Group) {
		v := layout.ByID(next, volume)
		layout.Advance(v)
		if v.Relayout.GetBorder() == v.Length && g.staleTables == nil {
			plan := layout.RelayoutLog(g.Allocatable(next, nil), v, g.m.newID)
			if plan != nil {
				layout.ByID(next, v.Tracking.Log).Relayout = plan
			}
		}
	})
}

// relaid is how many bytes of a volume are where its relayout takes them.
func relaid(v *recordpb.Volume, live *iodpb.VolumeState) int64 {
	done := v.Relayout.Border
	if v.Relayout.Reverse {
		done = v.Length - done
	}
	return min(done+live.GetRelayout().GetCopied(), v.Length)
}

func relayoutInfo(v *recordpb.Volume) *v1.RelayoutInfo {
	r := v.Relayout
	if r == nil {
		return nil
	}
	rules := func(r *recordpb.Rules) *v1.VolumeRules {
		return &v1.VolumeRules{
			Layout: r.GetLayout(), Mirrors: r.GetMirrors(), Columns: r.GetColumns(), StripeUnit: r.GetStripeUnit(),
			Disks: r.GetDisks(), Apart: r.GetApart(),
		}
	}
	return &v1.RelayoutInfo{From: rules(v.Rules), To: rules(r.To.Rules), Moved: r.Border, Reverse: r.Reverse}
}

func judgeRelayout(j *core.Verdict, v *recordpb.Volume, live *iodpb.VolumeState) {
	r := v.Relayout
	if r == nil {
		return
	}
	way := fmt.Sprintf("from %s to %s", layout.Describe(v.Rules), layout.Describe(r.To.Rules))
	if r.Reverse {
		way = "back to " + layout.Describe(v.Rules)
	}
	j.Syncing = true
	j.Say("relayout %s: %d %% done", way, 100*relaid(v, live)/v.Length)
	if layout.Weakens(v) {
		j.Say("the relayout waits until the new layout has its copies again; --reverse goes back")
	}
	if why := live.GetRelayout().GetError(); why != "" {
		j.Degraded = true
		j.Say("the relayout repeats a step that has failed: %s. Repair the disk, overwrite damaged blocks, or go "+
			"back with --reverse", why)
	}
}
