package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// revertPatience is how long a takeover waits for its volumes to go back to their kept state.
const revertPatience = time.Minute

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
func (r replica) migrate(ctx context.Context, site string, ifUnused bool) (int64, error) {
	defer r.g.m.Lock(&r.g.replicas.busy)()
	if _, err := r.leading(ctx); err != nil {
		return 0, err
	}
	if site == r.site() {
		return 0, refused("site %s is the Primary of replica %s already", site, r)
	}
	to, err := r.other(site)
	if err != nil {
		return 0, err
	}
	if ifUnused {
		if uses := r.g.uses(ctx, r.bound()); len(uses) > 0 {
			return 0, refused("site %s is the Primary, and %s: take the application offline there first",
				r.site(), few(uses))
		}
	}
	answer, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Migrate{Migrate: to.Name}})
	return answer.GetHeld(), err
}

func (r replica) askToMigrate(ctx context.Context, live *replicapb.State, to string, ifUnused bool) (int64, error) {
	primary := layout.MemberNamed(r.config(), live.Primary)
	if primary == nil {
		return 0, refused("replica %s has not heard of its Primary yet: see holdfast replica show %[1]s", r)
	}
	answer, err := askMember[*sitepb.MigrateResponse](ctx, r, primary,
		&sitepb.MigrateRequest{Replica: r.config().GetId(), To: to, IfUnused: ifUnused})
	if errors.Is(err, errSilent) {
		return 0, fmt.Errorf("%w. If it is lost, holdfast replica takeover %s goes on without it", err, r)
	}
	if err == nil {
		r.await(ctx, patience, func(s *replicapb.State) bool { return s.GetPrimary() == to })
	}
	return answer.GetHeld(), err
}

func (v visit) Migrate(ctx context.Context, q *sitepb.MigrateRequest) (*sitepb.MigrateResponse, error) {
	r, _, err := v.replica(q.Replica)
	if err != nil {
		return nil, err
	}
	held, err := r.migrate(ctx, q.To, q.IfUnused)
	return &sitepb.MigrateResponse{Held: held}, err
}

// Takeover does not take replicaWork.busy: who has that may be waiting for the site that is lost.
func (s replicaService) Takeover(
	ctx context.Context, q *v1.TakeoverReplicaRequest,
) (*v1.TakeoverReplicaResponse, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	before, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	if before.Role == rolePrimary && before.Offered == "" && !q.Force {
		return nil, refused("site %s is the Primary of replica %s already", r.site(), r)
	}
	if err := r.revertible(ctx, before); err != nil {
		return nil, err
	}
	var answer *replicapb.Answer
	if q.DryRun {
		answer, err = r.foresee(before, q.Force)
	} else {
		answer, err = r.order(ctx,
			&replicapb.Order{Kind: &replicapb.Order_Takeover{Takeover: &replicapb.Takeover{Force: q.Force}}})
	}
	if err != nil {
		return nil, err
	}
	m := &v1.TakeoverReplicaResponse{
		LastWrite: timeOf(answer.GetTime()), Synchronous: answer.GetListed(), Reverted: answer.GetReverting(),
		Notes: r.losses(before, answer),
	}
	if !q.DryRun {
		after, ok := r.await(ctx, revertPatience, func(s *replicapb.State) bool { return s.GetRole() == rolePrimary })
		if !ok {
			return nil, refused("the takeover is decided, and waits: %s; see holdfast replica show %s",
				cmp.Or(r.work().obstacle, after.GetError(), "the volumes go back to their kept state"), r)
		}
		for _, old := range r.others() {
			if stopsWrites(old) && !linkTo(after, old.Name).GetConnected() {
				m.Notes = append(m.Notes, fmt.Sprintf("Writes may fail while site %s is away, because its link is set "+
					"so: holdfast replica stop %s --site %[1]s lets them go on.", old.Name, r))
			}
		}
	}
	m.Replica = r.info(ctx)
	return m, nil
}

// stopsWrites when it is far behind. A synchronous link can't, before it has been up to date under this Primary.
func stopsWrites(m *replicapb.Member) bool {
	return m.Activity != replicapb.Activity_ACTIVITY_STOPPED &&
		(m.Settings.GetLatencyProtection() == replicapb.Protection_PROTECTION_FAIL ||
			m.Settings.GetLogProtection() == replicapb.LogProtection_LOG_PROTECTION_FAIL)
}

// foresee the answer to a takeover.
func (r replica) foresee(live *replicapb.State, force bool) (*replicapb.Answer, error) {
	link := linkTo(live, live.Primary)
	switch {
	case !force && link.GetConnected() && link.Role == rolePrimary:
		return nil, refused("the Primary, site %s, answers: holdfast replica migrate %s loses nothing", live.Primary, r)
	case !live.Usable && live.Kept != "":
		return &replicapb.Answer{Reverting: true, Time: live.KeptTime}, nil
	case !live.Usable && !force:
		return nil, refused("the volumes of replica %s are no state that the Primary ever had: take over at another "+
			"site, or accept that with --force", r)
	}
	return &replicapb.Answer{Time: live.Time, Listed: link.GetListed()}, nil
}

// losses says what a takeover may cost.
func (r replica) losses(before *replicapb.State, a *replicapb.Answer) (notes []string) {
	if before.Role == rolePrimary {
		return []string{"The other Primary becomes a Secondary, and keeps what only it has in snapshots."}
	}
	old, when := cmp.Or(before.Primary, "unknown"), "the beginning"
	if a.GetTime() != 0 {
		when = time.Unix(0, a.Time).UTC().Format("2006-01-02 15:04:05.000 UTC")
	}
	switch {
	case a.GetReverting():
		notes = append(notes, fmt.Sprintf("A resynchronisation was under way, so the volumes go back to %s. They lack "+
			"all that site %s has written since.", when, old))
	case !before.Usable:
		notes = append(notes, "The volumes are no state that the Primary ever had. Check them before you use them.")
	case a.GetListed():
		notes = append(notes, fmt.Sprintf("The link was synchronous when it ended, so this site has every flush that "+
			"site %s had answered by then. Its last write is of %s. If that site went on alone, its later writes "+
			"are not here.", old, when))
	default:
		notes = append(notes, fmt.Sprintf("The link is not known to have been synchronous. This site has the writes "+
			"up to %s, and lacks all that site %s has acknowledged since.", when, old))
	}
	if lag := linkTo(before, before.Primary).GetLagBytes(); lag > 0 {
		notes = append(notes, fmt.Sprintf("When it was last heard, site %s was %s ahead.", old, layout.Bytes(lag)))
	}
	return append(notes, fmt.Sprintf("When site %s returns, it becomes a Secondary, and keeps what only it has in "+
		"snapshots.", old))
}
