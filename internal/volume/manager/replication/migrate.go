package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

func (s replicaService) Migrate(ctx context.Context, q *v1.MigrateReplicaRequest) (*v1.MigrateReplicaResponse, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	live, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	var held int64
	if live.Role == rolePrimary {
		held, err = r.migrate(ctx, q.Site, q.IfUnused)
	} else {
		held, err = r.askToMigrate(ctx, live, cmp.Or(q.Site, r.site()), q.IfUnused)
	}
	if err != nil {
		return nil, err
	}
	return &v1.MigrateReplicaResponse{Replica: r.info(ctx), Held: durationpb.New(time.Duration(held))}, nil
}

// migrate from this Primary, and return for how many nanoseconds writes were held.
func (r Replica) migrate(ctx context.Context, site string, ifUnused bool) (int64, error) {
	defer r.g.m.Lock(&r.g.busy)()
	if _, err := r.primaryState(ctx); err != nil {
		return 0, err
	}
	if site == r.site() {
		return 0, refused("site %s is the Primary of replica %s already", site, r)
	}
	to, err := r.other(site)
	if err != nil {
		return 0, err
	}
	if isBunker(to) {
		return 0, refused("site %s is a bunker of replica %s, and has no volumes", to.Name, r)
	}
	if ifUnused {
		if uses := r.g.Users.OpenUses(ctx, r.Bound()); len(uses) > 0 {
			return 0, refused("site %s is the Primary, and %s: take the application offline there first",
				r.site(), records.ShortList(uses))
		}
	}
	if rehearsal.Active(ctx) {
		return 0, r.rehearseHandOver(ctx, to)
	}
	return r.handOver(ctx, to, false)
}

func (r Replica) rehearseHandOver(ctx context.Context, to *replicapb.Member) error {
	if _, err := r.handOver(rehearsal.ForUpkeep(ctx), to, true); err != nil {
		return err
	}
	foresee := &replicapb.Order_ForeseeMigration{ForeseeMigration: to.Name}
	if _, err := r.order(ctx, &replicapb.Order{Kind: foresee}); err != nil {
		return err
	}
	return foreseenHandOver(ctx, r.site(), to.Name)
}

func foreseenHandOver(ctx context.Context, from, to string) error {
	rehearsal.Of(ctx).Say("Site %s would become the Primary, with all writes.", to)
	rehearsal.Of(ctx).Say("Site %s would follow it, and refuse writes.", from)
	return rehearsal.ErrEnded
}

// handOver is the only way by which a Primary gives its role away. It returns for how many nanoseconds writes were
// held. The caller has Group.busy.
func (r Replica) handOver(ctx context.Context, to *replicapb.Member, dryRun bool) (int64, error) {
	if err := snapshotting.RestoreEnded(r.g.Config(), r.Bound()); err != nil {
		return 0, err
	}
	if err := r.awaitReach(ctx, to); err != nil {
		return 0, err
	}
	if users := r.mountsAt(ctx, to); users != "" {
		return 0, refused("replica %s keeps its Primary, or site %s could damage the data with what it has cached: "+
			"%s. Unmount there first", r, to.Name, users)
	}
	if err := r.openKeysAt(ctx, to); err != nil {
		return 0, err
	}
	release, err := r.claimDevices(ctx, to)
	if err != nil {
		return 0, err
	}
	defer release()
	if dryRun {
		return 0, nil
	}
	answer, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Migrate{Migrate: to.Name}})
	return answer.GetHeld(), err
}

// awaitReach refuses a new Primary whose writes would fail at once, since it does not reach a member that must have
// them.
func (r Replica) awaitReach(ctx context.Context, to *replicapb.Member) error {
	unreached := func(live *replicapb.State) string {
		target := LinkTo(live, to.Name)
		for _, m := range withoutBunkers(r.others()) {
			strict := m.Settings.GetSynchronous() == replicapb.Protection_PROTECTION_FAIL
			if strict && LinkTo(live, m.Name).GetListed() && target.GetConnected() &&
				slices.Contains(target.Unreached, m.Name) {
				return m.Name
			}
		}
		return ""
	}
	if bunker := r.strictBunker(to.Name); bunker != nil {
		reaches := func(s *replicapb.State) bool {
			return !slices.Contains(LinkTo(s, to.Name).GetUnreached(), bunker.Name)
		}
		if _, ok := r.await(ctx, calls.DefaultTimeout, reaches); !ok {
			return refused("%s", r.unreachedBunkerText(to.Name, bunker.Name))
		}
	}
	live, reached := r.await(ctx, calls.DefaultTimeout, func(s *replicapb.State) bool { return unreached(s) == "" })
	if reached {
		return nil
	}
	return refused("site %s does not reach site %s, whose setting is synchronous fail, so writes would fail there: "+
		"repair that link, or run holdfast replica stop %s --site %[2]s first", to.Name, unreached(live), r)
}

func (r Replica) askToMigrate(ctx context.Context, live *replicapb.State, to string, ifUnused bool) (int64, error) {
	primary := layout.MemberNamed(r.Config(), live.Primary)
	if primary == nil {
		return 0, refused("replica %s has not heard of its Primary yet: see holdfast replica show %[1]s", r)
	}
	var q proto.Message = &sitepb.MigrateRequest{Replica: r.Config().GetId(), To: to, IfUnused: ifUnused}
	if rehearsal.Active(ctx) {
		q = &sitepb.RehearseMigrateRequest{Migrate: q.(*sitepb.MigrateRequest)}
	}
	answer, err := askMember[*sitepb.MigrateResponse](ctx, r, primary, q)
	if err == nil && rehearsal.Active(ctx) {
		return 0, foreseenHandOver(ctx, primary.Name, to)
	}
	if errors.Is(err, errUnreachable) {
		return 0, fmt.Errorf("%w. If it is lost, holdfast replica takeover %s goes on without it", err, r)
	}
	if err == nil {
		r.await(ctx, calls.DefaultTimeout, func(s *replicapb.State) bool { return s.GetPrimary() == to })
	}
	return answer.GetHeld(), err
}

func (v siteCall) Migrate(ctx context.Context, q *sitepb.MigrateRequest) (*sitepb.MigrateResponse, error) {
	r, _, err := v.replica(q.Replica)
	if err != nil {
		return nil, err
	}
	held, err := r.migrate(ctx, q.To, q.IfUnused)
	return &sitepb.MigrateResponse{Held: held}, err
}

func (v siteCall) RehearseMigrate(
	ctx context.Context, q *sitepb.RehearseMigrateRequest,
) (*sitepb.MigrateResponse, error) {
	_, err := v.Migrate(rehearsal.With(ctx, &rehearsal.Run{}), cmp.Or(q.Migrate, &sitepb.MigrateRequest{}))
	if errors.Is(err, rehearsal.ErrEnded) {
		err = nil
	}
	return &sitepb.MigrateResponse{}, err
}
