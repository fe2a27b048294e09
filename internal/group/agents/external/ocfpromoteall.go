package external

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// With promoteAll there is no leader to choose. The agent decides by its score when a copy may be promoted. Galera's
// gives one only to the copy with the newest data, and to the others once that one serves.
//
//	M1  a copy is promoted only with a positive score, and with a quorum
//	M2  one copy is promoted at a time, and its agent sees the outcome of all earlier promotions. Else two copies
//	    could each begin a cluster of their own
//	M3  a copy is online only while its monitor says that it is promoted

const (
	// longestScoreWait bounds a start that gets no score. The node can't stop the group during a start.
	longestScoreWait = time.Minute
	// scorePause is the time between two monitors of a copy that waits. Agents set their scores there.
	scorePause = time.Second
	// endless is as many tries as Pacemaker makes.
	endless = ocfInfinity
)

// ServesOnlyPromoted says whether an agent is known to need promoteAll.
func ServesOnlyPromoted(agent string) bool { return agent == "galera" }

// PromoteAll changes the type of an OCF agent so that each copy is promoted. A copy may have to wait for a node that is
// away, so it keeps trying.
func PromoteAll(t *v1.ResourceType) {
	const promotion = 5 * time.Minute // what galera asks for: it may copy the whole database
	if t.Limits == nil {
		t.Limits = &v1.Limits{}
	}
	t.GetOcf().PromoteAll, t.Promotable = true, false
	t.Limits.OnlineTimeout = durationpb.New(PromotedStartTimeout(t.Limits.OnlineTimeout.AsDuration(), promotion))
	t.Limits.OnlineRetryLimit = new(uint32(endless))
}

// PromotedStartTimeout is an onlineTimeout that leaves a start and a promotion their times, whatever the copy waits
// for between them.
func PromotedStartTimeout(start, promote time.Duration) time.Duration { return start + 2*promote }

func (o ocfAgent) promotesAll() bool { return o.call.Definition.GetOcf().GetPromoteAll() }

// startPromoted starts a copy, and promotes it once its agent allows that.
func (o ocfAgent) startPromoted(ctx context.Context) agent.Result {
	if r := o.start(ctx, "start"); r.Err != "" {
		return r
	}
	patience, cancel := context.WithTimeout(ctx, min(host.TimeLeft(ctx)/2, longestScoreWait))
	defer cancel()
	for {
		action, out, err := o.tryPromotion(ctx)
		switch {
		case err != nil:
			return host.Failed(err)
		case isPromoted(out):
			return agent.Result{}
		case out.Status != ocfSuccess && out.Status != ocfDegraded:
			return agent.Result{Err: o.saying(action, out), Verdict: ocfVerdict(out.Status)}
		}
		if retry.Sleep(patience, scorePause) != nil {
			return host.Failed(fmt.Errorf("%s has not let this copy be promoted; it may wait for the copies of "+
				"other nodes (see holdfast node attribute list)", o.call.Definition.GetOcf().GetAgent()))
		}
	}
}

func isPromoted(out host.Outcome) bool {
	return out.Status == ocfPromoted || out.Status == ocfDegradedPromoted
}

// tryPromotion returns the outcome of a promotion that has failed, or else that of a monitor.
func (o ocfAgent) tryPromotion(ctx context.Context) (action string, out host.Outcome, err error) {
	monitor, err := o.prepare("monitor", host.TimeLeft(ctx), o.interval())
	if err != nil {
		return "", out, err
	}
	if o.bid(ctx).GetRefusal() == "" {
		failed := false
		out, err = o.step(ctx, state.StepPromote, host.TimeLeft(ctx), func(l host.Launch) (host.Outcome, error) {
			l.Service, l.Keep = true, true
			out, err := o.Run(ctx, l)
			if failed = err != nil || out.Status != ocfSuccess; failed {
				return out, err
			}
			// Galera's agent also reports success when it has declined. The others must not take that for a promotion.
			if seen, err := o.Run(ctx, monitor); err != nil || !isPromoted(seen) {
				return host.Outcome{Status: ocfGeneric}, err
			}
			return out, nil
		})
		if err != nil || failed {
			return state.StepPromote, out, err
		}
	}
	out, err = o.runMonitor(ctx, monitor)
	return "monitor", out, err
}

// awaitPromotions waits for those that were announced before a promotion (M2).
func (o ocfAgent) awaitPromotions(ctx context.Context, step *statepb.CloneNotification) error {
	if !o.promotesAll() || step.Operation != state.StepPromote {
		return nil
	}
	ctx, cancel := host.Half(ctx)
	defer cancel()
	earlier := o.local.awaitNone(ctx, func(k *statepb.Clone) []string {
		if step.Number == 0 { // the announcement is gone, so nobody would wait for this one
			return []string{o.Host.Node}
		}
		return state.EarlierPromotions(k, step.Number)
	})
	if earlier != nil {
		return fmt.Errorf("the promotion on %s has not ended", strings.Join(earlier, ", "))
	}
	return nil
}
