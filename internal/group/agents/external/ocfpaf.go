package external

import (
	"context"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Pacemaker's notifications list all steps of a plan, and Holdfast's only one. The agent of PostgreSQL Automatic
// Failover (PAF) tells a switch and a recovery by those lists. This file completes them for it.

func (o ocfAgent) isPAF() bool {
	return o.local != nil && o.call.Definition.GetOcf().GetAgent() == "pgsqlms"
}

func (o ocfAgent) countsAsLeader(ctx context.Context) bool {
	record, _ := o.local.current(ctx)
	return record.GetCopies()[o.Host.Node].GetRole() == statepb.Copy_ROLE_LEADER
}

// addDemotion shows a promotion together with the demotion before it. PAF then refuses a successor that lacks the old
// leader's last record, and lets the old leader return without an election.
func (o ocfAgent) addDemotion(ctx context.Context, n *statepb.CloneNotification, lists map[string][]string) {
	if !o.isPAF() || n.Operation != state.StepPromote || len(n.Leaders) > 0 {
		return
	}
	record, _ := o.local.current(ctx)
	i := slices.Index(n.Followers, record.GetDemoted())
	if i < 0 {
		return
	}
	old, others := n.Followers[i:i+1], slices.Delete(slices.Clone(n.Followers), i, i+1)
	lists["master"], lists["promoted"], lists[state.StepDemote] = old, old, old
	lists["slave"], lists["unpromoted"] = others, others
}

// recoverPAF lets a crashed server replay its log before a step: PAF can neither demote nor stop it otherwise. It does
// that when it is told that the copy will get its role back.
//
// A primary accepts commits while it recovers. So only the cluster's present leader may, and only with a quorum.
func (o ocfAgent) recoverPAF(ctx context.Context, n *statepb.CloneNotification) {
	var lists []string
	switch committed := n.Number != 0; {
	case !o.isPAF():
		return
	case n.Operation == state.StepDemote && committed && slices.Equal(n.Leaders, []string{n.Node}):
		lists = []string{"master", state.StepDemote, state.StepPromote}
	case n.Operation == state.StepStop && o.call.Entry == agent.Clean:
		lists = []string{"slave", state.StepStop, state.StepStart}
	default:
		return
	}
	_, _ = o.inTurn(ctx, true, func() (host.Outcome, error) { // the step tells whether it has worked
		l, err := o.prepare("notify", host.TimeLeft(ctx), 0)
		if err != nil {
			return host.Outcome{}, err
		}
		l.Service, l.Keep = true, true
		l.Env = append(l.Env, notifyVariable+"type=pre", notifyVariable+"operation="+n.Operation)
		for _, list := range lists {
			l.Env = append(l.Env, notifyVariable+list+"_resource="+o.Resource, notifyVariable+list+"_uname="+n.Node)
		}
		return o.Run(ctx, l)
	})
}

// isCrashedPAF says whether the copy is a primary that has crashed. Its stop fails, though no server runs. Its start
// fails too, until somebody has made it a standby.
func (o ocfAgent) isCrashedPAF(ctx context.Context) bool {
	if !o.isPAF() {
		return false
	}
	l, err := o.prepare("monitor", host.TimeLeft(ctx), 0)
	if err != nil {
		return false
	}
	out, err := o.runMonitor(ctx, l)
	if err != nil || out.Status != ocfFailedPromoted {
		return false
	}
	_ = o.tellRole(ctx, statepb.Copy_ROLE_STOPPED) // without a quorum, the loss of the node tells it
	return true
}
