package external

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// notifyFor is how long an agent may take for a notification. Those for databases ask for 90 s.
func (o ocfAgent) notifyFor() time.Duration {
	return max(90*time.Second, o.call.Definition.GetLimits().GetActionTimeout().AsDuration())
}

// roleAfter each step that has succeeded.
var roleAfter = map[string]statepb.Copy_Role{
	state.StepStart: statepb.Copy_ROLE_FOLLOWER, state.StepPromote: statepb.Copy_ROLE_LEADER,
	state.StepDemote: statepb.Copy_ROLE_FOLLOWER, state.StepStop: statepb.Copy_ROLE_STOPPED,
}

// step runs start, stop, promote or demote. Of a promotable resource, all copies are notified before and after.
func (o ocfAgent) step(ctx context.Context, action string, timeout time.Duration,
	run func(host.Launch) (host.Outcome, error)) (
	host.Outcome, error,
) {
	role, notified := roleAfter[action]
	var env []string
	if notified = notified && o.local != nil; notified {
		n, err := o.announce(ctx, action)
		if err != nil {
			return host.Outcome{Status: -1}, err
		}
		if err := o.awaitPromotions(ctx, n); err != nil {
			return host.Outcome{Status: -1}, err
		}
		o.recoverPAF(ctx, n)
		env = o.notifyEnv(ctx, n)
		if action == state.StepDemote && !slices.Contains(slices.Concat(n.Leaders, n.Followers), o.Host.Node) {
			role = statepb.Copy_ROLE_STOPPED // agents also demote what does not run
		}
	}
	told := false
	out, err := o.inTurn(ctx, true, func() (host.Outcome, error) {
		if notified {
			timeout = host.TimeLeft(ctx)
		}
		l, err := o.prepare(action, timeout, 0)
		if err != nil {
			return host.Outcome{Status: -1}, err
		}
		l.Env = append(l.Env, env...)
		out, err := run(l)
		// If this fails, the next monitor tells it.
		told = notified && err == nil && out.Status == ocfSuccess && o.tellRole(ctx, role) == nil
		return out, err
	})
	if told {
		o.awaitCopies(ctx, "after "+action)
	}
	return out, err
}

// inTurn runs a program of the agent while no notification does.
func (o ocfAgent) inTurn(ctx context.Context, urgent bool, run func() (host.Outcome, error)) (host.Outcome, error) {
	if o.local != nil {
		release, err := o.local.take(ctx, urgent)
		if err != nil {
			return host.Outcome{Status: -1}, err
		}
		defer release()
	}
	return run()
}

// announce a step, and wait for the copies. A node without a quorum must still be able to stop. Then only its own
// agent is notified, since some do the work of a demotion there.
func (o ocfAgent) announce(ctx context.Context, action string) (*statepb.CloneNotification, error) {
	briefly, cancel := host.Half(ctx)
	defer cancel()
	err := o.local.tell(briefly, &statepb.TellClone{What: &statepb.TellClone_Announce{Announce: action}})
	record, _ := o.local.current(ctx)
	switch n := record.GetCopies()[o.Host.Node].GetAnnounced(); {
	case err == nil:
		o.awaitCopies(ctx, "before "+action)
		return cmp.Or(n, state.Step(record, action, o.Host.Node)), nil
	case action == state.StepStart || action == state.StepPromote:
		return nil, fmt.Errorf("the other copies can't be notified of the %s: %w", action, err)
	}
	n := state.Step(record, action, o.Host.Node)
	o.local.notify(briefly, func() *statepb.CloneNotification { return n })
	return n, nil
}

// awaitCopies leaves half of the call's time for the rest. As in Pacemaker, a notification can't prevent a step.
func (o ocfAgent) awaitCopies(ctx context.Context, when string) {
	ctx, cancel := context.WithTimeout(ctx, min(host.TimeLeft(ctx)/2, o.notifyFor()+tellFor))
	defer cancel()
	if missing := o.local.awaitOthers(ctx); missing != nil {
		o.Note("notify", fmt.Sprintf("the notification %s has not ended on %s", when, strings.Join(missing, ", ")))
	}
}

func (o ocfAgent) tellRole(ctx context.Context, role statepb.Copy_Role) error {
	return o.local.tell(ctx, &statepb.TellClone{What: &statepb.TellClone_Role{Role: role}})
}

// runMonitor also corrects what the other copies know of this one.
func (o ocfAgent) runMonitor(ctx context.Context, l host.Launch) (host.Outcome, error) {
	return o.inTurn(ctx, false, func() (host.Outcome, error) {
		out, err := o.Run(ctx, l)
		role, sure := map[int]statepb.Copy_Role{
			ocfSuccess: statepb.Copy_ROLE_FOLLOWER, ocfDegraded: statepb.Copy_ROLE_FOLLOWER,
			ocfPromoted: statepb.Copy_ROLE_LEADER, ocfDegradedPromoted: statepb.Copy_ROLE_LEADER,
			ocfNotRunning: statepb.Copy_ROLE_STOPPED,
		}[out.Status]
		if o.local == nil || err != nil || !sure {
			return out, err
		}
		record, _ := o.local.current(ctx)
		if own := record.GetCopies()[o.Host.Node]; own.GetRole() != role || own.GetAnnounced() != nil || own.GetAway() {
			briefly, cancel := host.Half(ctx)
			defer cancel()
			_ = o.tellRole(briefly, role) // the next monitor tries again
		}
		return out, nil
	})
}

// notify runs the agent for the notification that is due once it has the turn, and returns that.
func (c *localCopy) notify(ctx context.Context, due func() *statepb.CloneNotification) *statepb.CloneNotification {
	release, err := c.take(ctx, false)
	if err != nil {
		return nil
	}
	defer release()
	n := due()
	if n == nil {
		return nil
	}
	c.mu.Lock()
	o := ocfAgentFor(c.h, c.call, c)
	ctx, cancel := context.WithTimeout(ctx, o.notifyFor())
	defer cancel()
	c.cutOff = cancel
	c.mu.Unlock()

	kind := map[bool]string{false: "pre", true: "post"}[n.Post]
	what := fmt.Sprintf("notify %s-%s of %s", kind, n.Operation, n.Node)
	l, err := o.prepare("notify", host.TimeLeft(ctx), 0)
	out := host.Outcome{Status: -1}
	if err == nil {
		l.Env = append(append(l.Env, o.notifyEnv(ctx, n)...),
			notifyVariable+"type="+kind, notifyVariable+"operation="+n.Operation)
		out, err = o.Run(ctx, l)
	}
	switch {
	case err != nil:
		o.Note(what, err.Error())
	case out.Status == ocfUnimplemented:
	case out.Status != ocfSuccess:
		o.Note(what, o.saying("notify", out))
	case out.Output != "":
		o.Note(what, out.Output)
	}
	return n
}

const notifyVariable = "OCF_RESKEY_CRM_meta_notify_"

// notifyEnv has Pacemaker's lists of copies. They tell how it was before the step, also in the notification after it.
func (o ocfAgent) notifyEnv(ctx context.Context, n *statepb.CloneNotification) (env []string) {
	nodes, _ := read(ctx, o.Host, func(s *statepb.State) []string {
		return slices.Clone(s.GetGroups()[o.Group].GetSystemList())
	})
	set := func(name string, words []string) {
		if len(words) == 0 {
			words = []string{" "} // agents test for exactly that
		}
		env = append(env, notifyVariable+name+"="+strings.Join(words, " "))
	}
	active := slices.Concat(n.Leaders, n.Followers)
	lists := map[string][]string{
		"active": active, "promoted": n.Leaders, "master": n.Leaders, "unpromoted": n.Followers, "slave": n.Followers,
		state.StepStart: nil, state.StepStop: nil, state.StepPromote: nil, state.StepDemote: nil,
	}
	lists["inactive"] = slices.DeleteFunc(slices.Clone(nodes), func(x string) bool {
		return slices.Contains(active, x)
	})
	lists[n.Operation] = []string{n.Node}
	o.addDemotion(ctx, n, lists)
	for _, name := range slices.Sorted(maps.Keys(lists)) {
		var resources, hosts []string
		for i, node := range nodes {
			if slices.Contains(lists[name], node) {
				resources, hosts = append(resources, fmt.Sprintf("%s:%d", o.Resource, i)), append(hosts, node)
			}
		}
		if set(name+"_resource", resources); name != "inactive" {
			set(name+"_uname", hosts)
		}
	}
	set("available_uname", nodes)
	set("all_uname", nodes)
	return env
}
