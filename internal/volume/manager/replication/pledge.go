package replication

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// replayNews is how often clusterd, which repeats its call, hears how far a replay is.
	replayNews = 2 * time.Second
	// catchUpSeconds is how long a group that moves may be offline only because its replica is behind.
	catchUpSeconds = 10
	// harmlessLag is in bytes. A link that was idle has no rate yet, and sends so much in a moment.
	harmlessLag = 1 << 20
)

// Pledge does not take Group.busy: who has that may wait for a flush, and the flush for the ticket.
func (s replicaService) Pledge(ctx context.Context, q *v1.PledgeReplicaRequest) (*v1.PledgeReplicaResponse, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	live, err := r.stateForTicket(ctx)
	if err == nil && q.TakeOver && live.Role != rolePrimary {
		live, err = r.takeOverByTicket(ctx)
	}
	if err != nil {
		return nil, err
	}
	m := &v1.PledgeReplicaResponse{
		Identity: hex.EncodeToString(r.Config().GetId()), Site: r.site(), Primary: live.Role == rolePrimary,
		Unready: r.whyUnreadyForMove(live),
	}
	for _, v := range live.Config.GetVolumes() {
		m.Volumes = append(m.Volumes, v.Name)
	}
	m.Unattached = r.unattached()
	if !m.Primary {
		if live.GetFitness().GetVerdict() != replicapb.Fitness_VERDICT_FIT {
			m.Unfit = cmp.Or(records.ShortList(live.GetFitness().GetReasons()), "it is not usable")
		}
		m.Unfit = cmp.Or(m.Unfit, live.BunkerObstacle) // B2
		return m, nil
	}
	m.Behind = r.sitesBehind(live)
	order := &replicapb.PledgeOrder{Wanted: q.Wanted, Confirmed: q.Confirmed, Ticket: q.Ticket}
	answer, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Pledge{Pledge: order}})
	if err != nil {
		return nil, err
	}
	m.Pledge, m.Sites = answer.GetPledge().GetId(), answer.GetPledge().GetMembers()
	return m, nil
}

// stateForTicket tells a member that has failed from one that is slow. It does not wait for a log without disks.
func (r Replica) stateForTicket(ctx context.Context) (*replicapb.State, error) {
	if log := r.Log(); log != nil && (r.g.Tables.Unservable(r.id) != nil || !records.Startable(log)) {
		if state, err := r.g.m.Iod.State(ctx); err == nil && r.StateIn(state) == nil {
			return nil, errtag.ReplicaDown.Errorf("%w", refused("replica %s does not work now: %s", r, r.fault(nil)))
		}
	}
	live, err := r.state(ctx)
	if err != nil && live.GetError() != "" {
		return nil, errtag.ReplicaDown.Errorf("%w", err)
	}
	return live, err
}

// unattached are the volumes that get no block device by themselves, or one that refuses writes.
func (r Replica) unattached() (names []string) {
	for _, v := range r.Bound() {
		if len(v.Users) == 0 && (!v.Attached || v.AttachedReadOnly && !v.ReadOnly) {
			names = append(names, v.Name)
		}
	}
	return names
}

// whyUnreadyForMove has no figures, since the cluster commits each change of it.
func (r Replica) whyUnreadyForMove(live *replicapb.State) string {
	hasRole := live.Role == rolePrimary || live.Primary == r.site() && live.Usable // or is handing it over
	for _, l := range live.Links {
		if l.Phase == phaseConflict {
			return "two sites are its Primary"
		}
		if isHeard := l.Connected && l.Role != 0; hasRole && !isHeard && !layout.IsBunker(r.Config(), l.Member) {
			return "it is a Primary, and can't ask site " + l.Member + " for newer writes"
		}
	}
	switch toPrimary := LinkTo(live, live.Primary); {
	case hasRole:
		return ""
	case !toPrimary.GetConnected():
		return "it is not connected to its Primary"
	case toPrimary.Role == 0:
		return "its Primary does not work"
	case live.GetFitness().GetVerdict() != replicapb.Fitness_VERDICT_FIT:
		return "this copy is not usable"
	case live.Frozen != "":
		return "it is frozen at a message"
	case r.work().obstacle != "":
		return "it applies nothing"
	case toPrimary.Phase != phaseReplicating && toPrimary.Phase != phaseIdle: // idle: they have just met
		return "its link is " + phaseNames[toPrimary.Phase]
	default:
		return whyBehind(toPrimary)
	}
}

// whyBehind says why the Secondary of a link will not have all writes soon; empty: it will.
func whyBehind(l *replicapb.LinkState) string {
	switch {
	case l.Phase == phaseResync:
		return "it is being resynchronised"
	case l.Phase == phaseReplicating && !l.Listed && l.LagBytes > max(harmlessLag, catchUpSeconds*l.Rate):
		return fmt.Sprintf("it needs more than %d s to catch up", catchUpSeconds)
	}
	return ""
}

// sitesBehind is the Primary's view. On a slow link, a Secondary hears of its backlog only after much of it.
func (r Replica) sitesBehind(live *replicapb.State) map[string]string {
	behind := map[string]string{}
	for _, l := range live.Links {
		if why := whyBehind(l); why != "" && !layout.IsBunker(r.Config(), l.Member) {
			behind[l.Member] = why
		}
	}
	return behind
}

// takeOverByTicket returns when the volumes can be used.
func (r Replica) takeOverByTicket(ctx context.Context) (*replicapb.State, error) {
	r.g.m.surveyedState(ctx, r.g) // the replica judges by what the manager knows now
	answer, err := r.takeOver(ctx, &replicapb.Takeover{ByTicket: true})
	if err == nil && answer.GetReplay() != nil {
		err = r.awaitReplay(ctx, replayNews)
	}
	if err != nil {
		return nil, err
	}
	live, ok := r.await(ctx, revertTimeout, func(s *replicapb.State) bool {
		return s.GetRole() == rolePrimary && len(r.awaitedVolumes(s)) == 0
	})
	if !ok {
		return nil, refused("replica %s has yet to take the role; see holdfast replica show %[1]s", r)
	}
	r.g.AwaitChange()
	return live, nil
}
