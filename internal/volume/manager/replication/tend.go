package replication

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/zeroing"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Run does what the group's replicas in iod wait for, until the group ends. It goes by iod's state and the records, so
// any master ends what another one has begun: V14.
func (g *Group) Run() {
	g.m.Go(g.keepInquiring)
	g.m.Go(g.keepTellingKey)
	news := func() [3]uint64 { return [3]uint64{g.wakeups, g.Config().Generation, g.Tables.AlignedWith()} }
	calls.Keep(g.Life, g.m.Scheduler, calls.LookEvery, news, func() error {
		maps.DeleteFunc(g.members, func(id string, _ *memberWork) bool {
			return layout.ByID(g.Config(), []byte(id)) == nil
		})
		var faults []error
		for _, r := range g.AllReplicas() {
			err := r.tend(g.Life)
			if g.Life.Err() == nil {
				faults = append(faults, g.m.WarnOnce(err, "work on a replica waits", "replica", r.String()))
			}
		}
		return errors.Join(faults...)
	})
}

func (r Replica) tend(ctx context.Context) error {
	if r.Record() == nil || r.Record().Sponsor != "" {
		return nil
	}
	state, err := r.g.m.Iod.State(ctx)
	if err != nil {
		return err
	}
	live := r.StateIn(state)
	_, unsurveyed := r.survey(ctx, state)
	unmet := r.meetNeed(ctx, state)
	switch work := r.work(); {
	case unmet == nil:
		work.obstacle = ""
	case r.g.Life.Err() == nil:
		work.obstacle = calls.ForCaller(unmet).Error()
		if !calls.IsTransient(unmet) && work.announced != live.Need.Id {
			work.announced = live.Need.Id
			r.g.m.Announce("replica.waiting", "replica %s applies nothing: %s", r, work.obstacle)
		}
	}
	return errors.Join(unsurveyed, unmet, r.sweep(ctx, live), r.release(ctx, state), r.tendSets(ctx, live),
		r.updateRecord(ctx, live), r.mendDamage(ctx, state), r.replaceFailedLog(ctx, state))
}

// meetNeed does what the replica in iod waits for, if anything.
func (r Replica) meetNeed(ctx context.Context, state *iodpb.StateResponse) (err error) {
	live := r.StateIn(state)
	need := live.GetNeed()
	switch k := need.GetKind().(type) {
	case *replicapb.Need_Config:
		return r.follow(ctx, k.Config)
	case *replicapb.Need_Room:
		return r.makeRoom(ctx, live.Kept, k.Room, state)
	case *replicapb.Need_Snapshot:
		err = r.keepState(ctx, k.Snapshot, need.Purpose)
	case *replicapb.Need_Restore:
		err = r.revert(ctx, k.Restore)
	default:
		return nil
	}
	if err == nil {
		_, err = r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Proceed{Proceed: need.Id}})
		r.g.Wake()
		if err != nil { // the need has changed, or the next round repeats this
			return calls.Transient(err)
		}
	}
	return err
}

// follow a configuration that the log has reached.
func (r Replica) follow(ctx context.Context, want *replicapb.Config) error {
	if versionOf(want) == versionOf(r.Config()) { // iod is about to get the table
		return nil
	}
	if err := layout.CheckReplica(want); err != nil {
		return err
	}
	var o *provisioning
	mixed := r.peek(ctx).GetMixed()
	take := r.editing(func(next *recordpb.Group, log *recordpb.Volume) error {
		torn.MarkLeftHalfWritten(next, log, want, mixed)
		o = r.provisionFor(next, want, true)
		record, c := log.Replica, forRecords(want)
		history := versionOf(want).compare(joinedVersion(record)) < 0
		if absent := layout.MemberNamed(c, r.site()) == nil; absent || history {
			c.Members = record.Config.Members
			record.Leaving = record.Leaving || !history
		}
		r.g.adoptSets(next, log, record.Config, c)
		record.Config = c
		record.Offered = slices.DeleteFunc(record.Offered, func(id []byte) bool {
			return layout.ByID(next, id) == nil || layout.ByID(next, id).Binding != nil
		})
		return refuseAll(o.withAdvice())
	})
	if _, err := r.g.Draft(take); err != nil {
		return err
	}
	err := r.g.EditOnce(ctx, records.ByVold("replica "+r.name+" follows its Primary"), false,
		func(next *recordpb.Group) error {
			if err := take(next); err != nil {
				return err
			}
			return o.blank(ctx)
		})
	if slow, ok := errors.AsType[*zeroing.Pending](err); ok { // the group's other replicas can't wait for that
		r.g.Zeroes.Aside(slow)
		return calls.Transient(err)
	}
	if err != nil {
		return err
	}
	for _, text := range o.aside {
		r.g.m.Announce("replica.volume-renamed", "replica %s: %s", r, text)
	}
	return nil
}

// release the volumes that the log no longer needs, and at last the log of a member that leaves.
func (r Replica) release(ctx context.Context, state *iodpb.StateResponse) error {
	live, record := r.StateIn(state), r.Record()
	if record == nil || !record.Leaving && versionOf(record.Config).compare(joinedVersion(record)) < 0 {
		return nil // a later configuration has them again
	}
	var free, stuck []*recordpb.Volume
	for _, v := range r.Bound() {
		switch n := v.Binding.Number; {
		case record.Abandoned && records.ContainsVolume(r.FailedParts(state), v.Id):
			free, stuck = append(free, v), append(stuck, v)
		case slices.Contains(live.GetReleased(), n) && (record.Leaving || layout.Configured(record.Config, n) == nil):
			free = append(free, v)
		case record.Abandoned && (live == nil || state.Volume(v.Id) == nil):
			free, stuck = append(free, v), append(stuck, v)
		}
	}
	// Without a log nobody releases them, and a volume on a dead disk takes no new table. So iod begins them anew.
	if err := r.g.Tables.Abandon(ctx, stuck); err != nil {
		return err
	}
	if len(free) > 0 {
		return r.g.Upkeep(ctx, "replica "+r.name+" releases "+records.ShortList(records.VolumeNames(free)),
			records.EditEach(free, func(next *recordpb.Group, v *recordpb.Volume) error {
				if log := layout.LogOf(next, v); log != nil {
					gone := func(id []byte) bool { return layout.ByID(next, id) == nil || bytes.Equal(id, v.Id) }
					log.Replica.Former = append(slices.DeleteFunc(log.Replica.Former, gone), v.Id)
				}
				v.Incomplete = slices.Contains(live.GetUnfinished(), v.Binding.GetNumber())
				v.Torn = torn.Marked(v, live) || torn.Differed(next, v, live) ||
					!v.Incomplete && torn.HalfWritten(next, v, live, false)
				v.Binding = nil
				for _, s := range layout.SnapshotsOf(next, v) {
					s.Snapshot.Use = 0 // it may be the only usable state
				}
				return nil
			}))
	}
	if log := r.Log(); record.Leaving && len(r.Bound()) == 0 {
		defer r.g.m.Go(func() { r.g.Space.ReclaimDeleted(r.g.Life, log) })
		return r.edit(ctx, records.ByVold("replica "+r.name+" has ended"),
			func(next *recordpb.Group, log *recordpb.Volume) error { records.DropVolume(next, log); return nil })
	}
	return nil
}

// updateRecord keeps the record of a Primary true: it has begun, nothing pauses it, and it has the real lengths and
// addresses.
func (r Replica) updateRecord(ctx context.Context, live *replicapb.State) error {
	if r.Record() == nil || r.Record().Leaving || live.GetRole() == 0 {
		return nil
	}
	err := r.g.Upkeep(ctx, "replica "+r.name+" has its role", r.editing(
		func(next *recordpb.Group, log *recordpb.Volume) error {
			torn.Record(next, log, live)
			follows := LinkTo(live, live.Primary).GetPhase() == phaseReplicating && !live.Diverged
			log.Replica.Led = live.Role == rolePrimary || log.Replica.Led && !follows
			if follows && live.Role == roleSecondary {
				log.Replica.FollowedTerm = live.Term
			}
			if live.Usable && log.Replica.Renewal != nil {
				log.Replica.Renewal.Emptied = nil
			}
			log.Replica.Founding = false
			log.Replica.Paused = log.Replica.Paused && live.Role != rolePrimary
			return nil
		}))
	if err != nil || r.checkPrimary(live) != nil || r.g.busy.Held() {
		return err
	}
	update := func(next *recordpb.Group, log *recordpb.Volume) error {
		passOnDifference(log.Replica.Config, next.Site.Name)
		for _, m := range log.Replica.Config.Members {
			if p := layout.PeerWith(next, m.Key); p != nil {
				m.Addresses = layout.Shifted(p.Addresses, 1)
			} else if m.Name == next.Site.Name {
				m.Addresses = layout.Shifted(next.Site.Addresses, 1)
				m.Activity = 0
				m.Seed = nil
			}
		}
		return nil
	}
	next := proto.CloneOf(r.g.Config())
	if err := r.revised(live, update)(next); err != nil || proto.Equal(next, r.g.Config()) {
		return err
	}
	defer r.g.m.Lock(&r.g.busy)()
	return r.reconfigure(ctx, records.ByVold("replica "+r.name+" gets the Primary's lengths and addresses"), update)
}

// Obstacle says why the replica's need is not met. It is empty if there is none, or it is met.
func (r Replica) Obstacle() string { return r.work().obstacle }
