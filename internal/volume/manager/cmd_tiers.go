package manager

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/tiering"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	mostHalfLife  = 90 * 24 * time.Hour
	usualTierRate = 64 << 20
	// leastTierRate keeps the pause between two pieces of a copy short.
	leastTierRate = 64 << 10
	always        = "always"
)

// tierService is the TierService of the API.
type tierService struct{ *Manager }

// A poolName is what a command names: a volume or a volume set of a group.
type poolName struct {
	g           *group
	volume, set string
}

func (m *Manager) findPool(volume, set string) (n poolName, err error) {
	if (volume == "") == (set == "") {
		return n, invalid("name one volume or one volume set")
	}
	if set != "" {
		n.g, n.set, err = m.groupOfSet(set)
		return n, err
	}
	g, v, err := m.find(volume)
	return poolName{g: g, volume: v.GetName()}, err
}

// in some records the name stands for a pool. policy is the place of the named object's own policy.
func (n poolName) in(c *recordpb.Group) (_ layout.Pool, policy **recordpb.TierPolicy, _ error) {
	if n.set != "" {
		set := records.FindSet(c, n.set)
		if set == nil {
			return layout.Pool{}, nil, notFound("group %s has no volume set %s; holdfast volset list shows them",
				c.Name, n.set)
		}
		return layout.PoolOfSet(c, set), &set.TierPolicy, nil
	}
	switch v := layout.Find(c, n.volume); {
	case v == nil:
		return layout.Pool{}, nil, notFound("volume %s was deleted meanwhile", n.volume)
	case !layout.Tierable(v):
		return layout.Pool{}, nil, refused("%s is a %s, which has no tiers of its own: holdfast volume move puts logs "+
			"and caches on other disks", v.Name, records.RoleOf(v))
	default:
		return layout.PoolOf(c, v), &v.TierPolicy, nil
	}
}

func (s tierService) Show(ctx context.Context, q *v1.ShowTiersRequest) (*v1.ShowTiersResponse, error) {
	name, err := s.findPool(q.Volume, q.Set)
	if err = cmp.Or(err, checkFastLimit(q.GetFastLimit())); err != nil {
		return nil, err
	}
	info, err := name.info(ctx, q.FastLimit)
	return &v1.ShowTiersResponse{Tiers: info}, err
}

func (s tierService) SetPolicy(ctx context.Context, q *v1.SetTierPolicyRequest) (*v1.SetTierPolicyResponse, error) {
	name, err := s.findPool(q.Volume, q.Set)
	if err != nil {
		return nil, err
	}
	g, action := name.g, "volume set-tiers "+name.volume
	if name.set != "" {
		action = "volset set-tiers " + name.set
	}
	err = g.Edit(ctx, records.ByCaller(ctx, action), false, func(next *recordpb.Group) error {
		before, policy, err := name.in(next)
		if err != nil {
			return err
		}
		changed, err := changedPolicy(*policy, q)
		if err != nil || proto.Equal(changed, *policy) {
			return err
		}
		*policy = changed
		for _, v := range before.Volumes { // what is under way may no longer be wanted
			if !tiering.Vacating(v) {
				layout.DropShifting(next, v.Id)
			}
		}
		pool, _, _ := name.in(next)
		g.tiers.PolicyChanged(pool)
		why := layout.Tiering{Group: next, Pool: pool, Usable: tieredGroup{g}.TakesShifts}.Plan().Impossible
		if q.FastLimit != nil && len(why) > 0 {
			return refused("this policy can't be met: %s", strings.Join(why, "; "))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	info, err := name.info(ctx, nil)
	return &v1.SetTierPolicyResponse{Tiers: info}, err
}

func newPolicy() *recordpb.TierPolicy {
	return &recordpb.TierPolicy{Rate: usualTierRate, HalfLife: int64(tiering.UsualHalfLife.Seconds())}
}

func checkFastLimit(limit int64) error {
	if limit < 0 {
		return invalid("the limit on the fast tier must be 0 or more")
	}
	return nil
}

// changedPolicy is what a request makes of a policy. Both may be nil.
func changedPolicy(old *recordpb.TierPolicy, q *v1.SetTierPolicyRequest) (_ *recordpb.TierPolicy, err error) {
	sets := q.FastLimit != nil || q.Window != nil || q.Rate != nil || q.HalfLife != nil || q.Paused != nil
	switch halfLife := q.HalfLife.AsDuration(); {
	case q.Clear && sets:
		return nil, invalid("--clear removes the policy, and takes no settings")
	case q.Clear:
		return nil, nil
	case old == nil && q.FastLimit == nil:
		return nil, invalid("a new policy needs its limit on the fast tier, such as --fast 100G")
	case q.GetRate() != 0 && q.GetRate() < leastTierRate:
		return nil, invalid("the bandwidth must be 0 (no limit), or at least 64 KiB a second")
	case q.HalfLife != nil && (halfLife < time.Second || halfLife > mostHalfLife):
		return nil, invalid("the half-life must be between 1 second and 90 days")
	}
	p := cmp.Or(proto.CloneOf(old), newPolicy())
	if q.FastLimit != nil {
		p.FastLimit = *q.FastLimit
	}
	if q.Rate != nil {
		p.Rate = *q.Rate
	}
	if q.HalfLife != nil {
		p.HalfLife = q.HalfLife.Seconds
	}
	if q.Paused != nil {
		p.Paused = *q.Paused
	}
	if q.Window != nil {
		p.WindowStart, p.WindowEnd, err = parseWindow(*q.Window)
	}
	return p, cmp.Or(err, checkFastLimit(p.FastLimit))
}

// parseWindow returns minutes after midnight.
func parseWindow(text string) (start, end uint32, _ error) {
	if text == always {
		return 0, 0, nil
	}
	first, last, _ := strings.Cut(text, "-")
	start, early := records.MinuteOf(first)
	end, late := records.MinuteOf(last)
	if early != nil || late != nil || start == end {
		return 0, 0, invalid("window %q: write two different times of day, such as 22:00-06:00, or %s", text, always)
	}
	return start, end, nil
}

// setTier of a disk by hand, or leave it to the device.
func (g *group) setTier(ctx context.Context, d *recordpb.Disk, tier string) error {
	if slices.Contains([]string{layout.Fast, layout.Slow}, tier) {
		d.Tier = tier
		return nil
	}
	if tier != "auto" {
		return invalid("tier %q: there are fast, slow, and auto for what the device says", tier)
	}
	d.Tier = ""
	if path := g.disk(d.Id).path; path != "" {
		for _, device := range g.m.set.LookAt(ctx, []string{path}) {
			if device.Err == nil {
				d.DeviceTier = cmp.Or(device.DeviceTier(), d.DeviceTier)
			}
		}
	}
	return nil
}
