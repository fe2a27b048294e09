package replication

import (
	"context"
	"errors"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

const maxCheckpoints = 64

// onReplica runs a command, and describes the replica after it.
func (m *Node) onReplica(
	ctx context.Context, q replicaRequest, f func(r Replica) error,
) (info *v1.ReplicaInfo, _ error) {
	err := m.withReplica(q, func(r Replica) error {
		err := f(r)
		if err == nil {
			info = r.info(ctx)
		}
		return err
	})
	return info, err
}

// secondaries that a command on the Primary means; "" stands for all.
func (r Replica) secondaries(site string) ([]*replicapb.Member, error) {
	if site == "" {
		return r.others(), nil
	}
	m, err := r.other(site)
	return []*replicapb.Member{m}, err
}

// changeMembers of the configuration.
func (r Replica) changeMembers(
	ctx context.Context, verb string, members []*replicapb.Member, f func(*replicapb.Member) error,
) error {
	why := records.ByCaller(ctx, "replica "+verb+" "+r.name)
	return r.reconfigure(ctx, why, func(_ *recordpb.Group, log *recordpb.Volume) error {
		for _, was := range members {
			if m := layout.MemberNamed(log.Replica.Config, was.Name); m != nil {
				if err := f(m); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (s replicaService) Set(ctx context.Context, q *v1.SetReplicaRequest) (*v1.SetReplicaResponse, error) {
	info, err := s.onReplica(ctx, q, func(r Replica) (err error) {
		members := withoutBunkers(r.Config().Members) // a bunker's link is of another kind
		switch {
		case q.Site == r.site():
			members = []*replicapb.Member{layout.MemberNamed(r.Config(), q.Site)}
		case q.Site != "" && len(members) == 2 && !layout.IsBunker(r.Config(), q.Site):
			// both directions of the only link
			_, err = r.other(q.Site)
		case q.Site != "":
			members, err = r.secondaries(q.Site)
		}
		if err != nil {
			return err
		}
		return r.changeMembers(ctx, "set", members, func(m *replicapb.Member) (err error) {
			m.Settings, err = withSettings(m.Settings, q.Settings)
			return err
		})
	})
	return &v1.SetReplicaResponse{Replica: info}, err
}

// setActivity of the links that a command on the Primary names.
func (r Replica) setActivity(ctx context.Context, verb, site string, to replicapb.Activity) error {
	members, err := r.secondaries(site)
	if err != nil {
		return err
	}
	return r.changeMembers(ctx, verb, members, func(m *replicapb.Member) error {
		m.Activity = to
		return nil
	})
}

// pauseSelf as a Secondary, or end that.
func (r Replica) pauseSelf(ctx context.Context, verb string, paused bool) error {
	why := records.ByCaller(ctx, "replica "+verb+" "+r.name)
	return r.edit(ctx, why, func(_ *recordpb.Group, log *recordpb.Volume) error {
		log.Replica.Paused = paused
		return nil
	})
}

// ownLink reports whether a command runs on a Secondary, and means its link with the Primary.
func (r Replica) ownLink(live *replicapb.State, site string) bool {
	return live.Role == roleSecondary && (site == "" || site == r.site() || site == live.Primary)
}

func (s replicaService) Pause(ctx context.Context, q *v1.PauseReplicaRequest) (*v1.PauseReplicaResponse, error) {
	info, err := s.onReplica(ctx, q, func(r Replica) error {
		live, err := r.state(ctx)
		if err != nil {
			return err
		}
		if r.ownLink(live, q.Site) {
			return r.pauseSelf(ctx, "pause", true)
		}
		return r.setActivity(ctx, "pause", q.Site, replicapb.Activity_ACTIVITY_PAUSED)
	})
	return &v1.PauseReplicaResponse{Replica: info}, err
}

func (s replicaService) Stop(ctx context.Context, q *v1.StopReplicaRequest) (*v1.StopReplicaResponse, error) {
	info, err := s.onReplica(ctx, q, func(r Replica) error {
		return r.setActivity(ctx, "stop", q.Site, replicapb.Activity_ACTIVITY_STOPPED)
	})
	return &v1.StopReplicaResponse{Replica: info}, err
}

// Resume ends the pauses at both ends of a link. The other end is asked last, without Group.busy, since it may
// be asking this one. If it is silent, the link's state shows what is left.
func (s replicaService) Resume(ctx context.Context, q *v1.ResumeReplicaRequest) (*v1.ResumeReplicaResponse, error) {
	var r Replica
	var ends []*replicapb.Member
	err := s.withReplica(q, func(found Replica) (err error) {
		r = found
		ends, err = r.resume(ctx, q.Site)
		return err
	})
	if err != nil {
		return nil, err
	}
	var faults []error
	brief, cancel := s.WithTimeout(ctx, calls.DefaultTimeout)
	defer cancel()
	fiber.Each(s.Scheduler, ends, calls.AtOnce, func(m *replicapb.Member) {
		_, err := askMember[*sitepb.ResumeResponse](brief, r, m, &sitepb.ResumeRequest{Replica: r.Config().GetId()})
		if err != nil && !errors.Is(err, errUnreachable) {
			faults = append(faults, refused("this end of the link is resumed, but not the other: %v", err))
		}
	})
	return &v1.ResumeReplicaResponse{Replica: r.info(ctx)}, errors.Join(faults...)
}

// resume this end of some links, and return the other ends.
func (r Replica) resume(ctx context.Context, site string) (ends []*replicapb.Member, _ error) {
	live, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	if r.ownLink(live, site) {
		if m := layout.MemberNamed(r.Config(), live.Primary); m != nil {
			ends = append(ends, m)
		}
		return ends, r.pauseSelf(ctx, "resume", false)
	}
	if err := r.setActivity(ctx, "resume", site, 0); err != nil {
		return nil, err
	}
	ends, _ = r.secondaries(site)
	live = r.peek(ctx)
	for _, m := range ends {
		if LinkTo(live, m.Name).GetPhase() == phaseStale {
			if _, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Resume{Resume: m.Name}}); err != nil {
				return nil, err
			}
		}
	}
	return ends, nil
}

func (v siteCall) Resume(ctx context.Context, q *sitepb.ResumeRequest) (*sitepb.ResumeResponse, error) {
	r, caller, err := v.replica(q.Replica)
	if err != nil {
		return nil, err
	}
	defer r.g.m.Lock(&r.g.busy)()
	live, err := r.state(ctx)
	if err == nil && (live.Role == rolePrimary || live.Primary == caller) {
		_, err = r.resume(ctx, caller)
	}
	return &sitepb.ResumeResponse{}, err
}

func checkpointNamed(c *replicapb.Config, name string) *replicapb.Checkpoint {
	for _, p := range c.GetCheckpoints() {
		if p.Name == name {
			return p
		}
	}
	return nil
}

func (s replicaService) CreateCheckpoint(
	ctx context.Context, q *v1.CreateCheckpointRequest,
) (*v1.CreateCheckpointResponse, error) {
	m := &v1.CreateCheckpointResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		if _, err := r.primaryState(ctx); err != nil {
			return err
		}
		if checkpointNamed(r.Config(), q.Checkpoint) != nil || len(r.Config().GetCheckpoints()) >= maxCheckpoints {
			return refused("replica %s has a checkpoint %s already, or %d of them: delete one", r, q.Checkpoint,
				maxCheckpoints)
		}
		answer, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Position{Position: true}})
		if err != nil {
			return err
		}
		point := &replicapb.Checkpoint{Name: q.Checkpoint, Position: answer.GetPosition(), Time: s.Date().UnixNano()}
		m.Checkpoint = checkpointInfo(point, nil)
		why := records.ByCaller(ctx, "replica checkpoint create "+q.Checkpoint)
		return r.reconfigure(ctx, why, func(_ *recordpb.Group, log *recordpb.Volume) error {
			log.Replica.Config.Checkpoints = append(log.Replica.Config.Checkpoints, point)
			return nil
		})
	})
}

func (s replicaService) DeleteCheckpoint(
	ctx context.Context, q *v1.DeleteCheckpointRequest,
) (*v1.DeleteCheckpointResponse, error) {
	return &v1.DeleteCheckpointResponse{}, s.withReplica(q, func(r Replica) error {
		why := records.ByCaller(ctx, "replica checkpoint delete "+q.Checkpoint)
		return r.reconfigure(ctx, why, func(_ *recordpb.Group, log *recordpb.Volume) error {
			c := log.Replica.Config
			i := slices.Index(c.Checkpoints, checkpointNamed(c, q.Checkpoint))
			if i < 0 {
				return notFound("replica %s has no checkpoint %q; holdfast replica show %[1]s lists them",
					r, q.Checkpoint)
			}
			c.Checkpoints = slices.Delete(c.Checkpoints, i, i+1)
			return nil
		})
	})
}
