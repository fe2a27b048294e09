package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

func (s replicaService) Delete(ctx context.Context, q *v1.DeleteReplicaRequest) (*v1.DeleteReplicaResponse, error) {
	if q.Abandon && !q.Force {
		return nil, invalid("--abandon gives up writes, and needs --force")
	}
	m := &v1.DeleteReplicaResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		why := records.ByCaller(ctx, "replica delete "+r.name)
		live, err := r.state(ctx)
		switch record := r.Record(); {
		case record.GetSponsor() != "" && q.Force:
			return r.edit(ctx, why, func(next *recordpb.Group, log *recordpb.Volume) error {
				dropUnconfirmed(next, log)
				return nil
			})
		case record.GetLeaving(), q.Abandon:
		case q.Force && (err != nil || live.Error != ""):
			return refused("the volumes of replica %s may lack writes that only its log has, and %s. Bring the log's "+
				"disks back, keep the replica with holdfast replica repair %[1]s, or give those writes up "+
				"with --force --abandon", r, r.fault(live))
		case q.Force:
		case err != nil:
			return err
		case live.Role != rolePrimary:
			return fmt.Errorf("%w; --force deletes only this site's part", r.checkPrimary(live))
		default:
			if m.Notes, err = r.removeMembers(ctx, why, r.others(), false); err != nil {
				return err
			}
		}
		if others := r.others(); len(others) > 0 && !r.Record().GetLeaving() {
			m.Notes = append(m.Notes, fmt.Sprintf("Only this site's part is deleted. Run holdfast replica show at "+
				"site %s to see what is left there.", others[0].Name))
		}
		notes, err := r.leave(ctx, why, live, q.Abandon)
		m.Notes = append(m.Notes, notes...)
		return err
	})
}

func (s replicaService) RemoveSecondary(
	ctx context.Context, q *v1.RemoveSecondaryRequest,
) (*v1.RemoveSecondaryResponse, error) {
	m := &v1.RemoveSecondaryResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		member, err := r.other(q.Site)
		if err == nil {
			why := records.ByCaller(ctx, "replica remove "+member.Name+" from "+r.name)
			m.Notes, err = r.removeMembers(ctx, why, []*replicapb.Member{member}, q.Force)
		}
		return err
	})
}

// removeMembers takes Secondaries out of the replica. They keep their volumes.
func (r Replica) removeMembers(
	ctx context.Context, why records.Cause, all []*replicapb.Member, force bool,
) (notes []string, _ error) {
	if _, err := r.primaryState(ctx); err != nil {
		return nil, err
	}
	var mismatches []string
	if !force {
		fiber.Each(r.g.m.Scheduler, all, calls.AtOnce, func(m *replicapb.Member) {
			if err := r.g.greet(ctx, r.contact(m), nil); err != nil {
				mismatches = append(mismatches, err.Error()+"; --force goes on without it")
			}
		})
	}
	if len(mismatches) > 0 {
		return nil, refuseAll(mismatches)
	}
	// What is on its way should still arrive, so that the copies of idle volumes end equal.
	live, _ := r.await(ctx, calls.DefaultTimeout, func(s *replicapb.State) bool {
		return !slices.ContainsFunc(all, func(m *replicapb.Member) bool {
			l := LinkTo(s, m.Name)
			return l.GetPhase() == phaseReplicating && l.LagBytes+l.Unapplied > 0
		})
	})
	id := r.Config().GetId()
	err := r.reconfigure(ctx, why, func(_ *recordpb.Group, log *recordpb.Volume) error {
		for _, m := range all {
			c, record := log.Replica.Config, log.Replica
			c.Members = slices.DeleteFunc(c.Members, func(x *replicapb.Member) bool { return x.Name == m.Name })
			record.Verifications = slices.DeleteFunc(record.Verifications, func(v *recordpb.Verification) bool {
				return v.Member == m.Name
			})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	fiber.Each(r.g.m.Scheduler, all, calls.AtOnce, func(m *replicapb.Member) {
		if l := LinkTo(live, m.Name); l.GetUsable() && l.LagBytes > 0 && !isBunker(m) {
			notes = append(notes, fmt.Sprintf("Site %s lacks the last %s of writes.", m.Name, layout.Bytes(l.LagBytes)))
		}
		theirs, err := r.g.review(ctx, id, r.contact(m))
		notes = append(notes, theirs...)
		if err != nil {
			notes = append(notes, fmt.Sprintf("%v. If it keeps its part, holdfast replica delete %s --force there "+
				"ends that.", err, r))
		}
	})
	return notes, nil
}

// proposeChange asks Secondaries whether they could follow a change, and makes it.
func (r Replica) proposeChange(
	ctx context.Context, why records.Cause, q *sitepb.FitRequest, skipSilent bool, rehearse, apply replicaEdit,
) error {
	live, err := r.primaryState(ctx)
	if err != nil {
		return err
	}
	rehearsed, err := r.g.Draft(r.revised(live, rehearse))
	if rehearsed == nil {
		return err
	}
	q.Config = layout.ByID(rehearsed.Next, r.id).Replica.Config
	added := slices.DeleteFunc(slices.Clone(q.Config.Volumes), func(x *replicapb.Volume) bool {
		return layout.Configured(r.Config(), x.Number) != nil
	})
	keys, err := r.g.keysToSend(ctx, added, false)
	if err != nil {
		return err
	}
	var mismatches []string
	zeroing := 0
	fiber.Each(r.g.m.Scheduler, r.others(), calls.AtOnce, func(m *replicapb.Member) {
		if len(q.Added) == 0 && !LinkTo(live, m.Name).GetConnected() {
			return // a full file system can't wait for it
		}
		q := proto.CloneOf(q)
		if !isBunker(m) {
			q.Keys = keys
		}
		answer, err := askMember[*sitepb.FitResponse](ctx, r, m, q)
		switch silent := errors.Is(err, errUnreachable); {
		case len(keys) > 0 && err != nil:
			mismatches = append(mismatches, err.Error()+"; all sites must answer before an encrypted volume is added")
		case len(keys) > 0 && !answer.KnowsEncryption:
			mismatches = append(mismatches, withoutEncryption(m.Name))
		case silent && !skipSilent:
			mismatches = append(mismatches, err.Error()+"; with --force it creates the volumes when it is back")
		case err != nil && !skipSilent:
			mismatches = append(mismatches, err.Error())
		}
		mismatches = append(mismatches, atSite(m.Name, answer.GetMismatches())...)
		if answer.GetZeroing() {
			zeroing++
		}
	})
	if len(mismatches) > 0 {
		return refuseOrAwait(mismatches, zeroing)
	}
	return r.reconfigure(ctx, why, apply)
}

func (s replicaService) AddVolumes(
	ctx context.Context, q *v1.AddReplicaVolumesRequest,
) (*v1.AddReplicaVolumesResponse, error) {
	m := &v1.AddReplicaVolumesResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		volumes, err := records.VolumesNamed(r.g.Config(), q.Volumes)
		if err != nil {
			return err
		}
		described := r.g.describeAll(r.Config(), volumes)
		add := func(next *recordpb.Group, log *recordpb.Volume) error {
			layout.Configure(log.Replica.Config, proto.CloneOf(&replicapb.Config{Volumes: described}).Volumes...)
			return bind(next, log, described)
		}
		why := records.ByCaller(ctx, "replica add "+records.ShortList(q.Volumes)+" to "+r.name)
		err = r.proposeChange(ctx, why, &sitepb.FitRequest{Added: q.Volumes, Existing: q.Existing}, q.Force, add, add)
		if err == nil {
			m.Replica = r.info(ctx)
		}
		return err
	})
}

func (s replicaService) RemoveVolumes(
	ctx context.Context, q *v1.RemoveReplicaVolumesRequest,
) (*v1.RemoveReplicaVolumesResponse, error) {
	m := &v1.RemoveReplicaVolumesResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		volumes, err := records.VolumesNamed(r.g.Config(), q.Volumes)
		if err != nil {
			return err
		}
		live := r.peek(ctx)
		why := records.ByCaller(ctx, "replica remove "+records.ShortList(q.Volumes)+" from "+r.name)
		err = r.reconfigure(ctx, why, func(next *recordpb.Group, log *recordpb.Volume) error {
			c := log.Replica.Config
			for _, v := range volumes {
				i := slices.IndexFunc(c.Volumes, func(x *replicapb.Volume) bool { return x.Name == v.Name })
				if i < 0 {
					return notFound("replica %s has no volume %s; holdfast replica show %[1]s lists them", r, v.Name)
				}
				c.Volumes = slices.Delete(c.Volumes, i, i+1)
				if own := layout.ByID(next, v.Id); own != nil { // the log forgets its bad blocks with the volume
					own.Torn = torn.Marked(own, live)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		s.Within(ctx, calls.IodTimeout, func() bool { return len(r.Bound()) <= len(r.Config().GetVolumes()) })
		m.Replica = r.info(ctx)
		return nil
	})
}

func (s replicaService) Resize(ctx context.Context, q *v1.ResizeReplicaRequest) (*v1.ResizeReplicaResponse, error) {
	m := &v1.ResizeReplicaResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		v, size := r.Log(), q.Size
		if q.Volume != "" {
			v = layout.Find(r.g.Config(), q.Volume)
			if layout.LogOf(r.g.Config(), v) != r.Log() {
				return notFound("replica %s has no volume %q; holdfast replica show %[1]s lists them", r, q.Volume)
			}
		}
		if q.Relative {
			size += v.Length
		}
		if err := r.grow(ctx, v, size); err != nil {
			return err
		}
		m.Replica = r.info(ctx)
		return nil
	})
}

// GrowVolume does holdfast volume resize for a replicated volume or a log. The caller must not hold the lock for
// changes.
func (g *Group) GrowVolume(ctx context.Context, v *recordpb.Volume, size int64) error {
	r := g.replicaOf(layout.LogOf(g.Config(), v))
	defer g.m.Lock(&g.busy)()
	return r.grow(ctx, v, size)
}

// grow a volume or the log. Secondaries follow when the log brings them the change.
func (r Replica) grow(ctx context.Context, was *recordpb.Volume, size int64) error {
	resize := func(blank bool) replicaEdit {
		return func(next *recordpb.Group, _ *recordpb.Volume) error {
			return records.EditEach([]*recordpb.Volume{was}, func(next *recordpb.Group, v *recordpb.Volume) error {
				grown, err := layout.Resize(r.g.Space.Allocatable(next, v), v.Name, size)
				if err == nil && blank {
					err = r.g.Space.Blank(ctx, next, v, grown)
				}
				if err == nil {
					records.Overwrite(v, grown)
				}
				return err
			})(next)
		}
	}
	why := records.ByCaller(ctx, "volume resize "+was.Name)
	return r.proposeChange(ctx, why, &sitepb.FitRequest{}, true, resize(false), resize(true))
}
