//go:build linux

package clusterd

import (
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A group that writes data which other nodes can reach may be up without a process: its file system is mounted, say. Guard
// can't end that, and asks for it once it has ended all processes and nothing is started any more (guard L12).

const (
	takeDownRetryMin = 500 * time.Millisecond
	takeDownRetryMax = 10 * time.Second
)

// takesDown returns the types of a group that has to be taken down when the lease ends, nil: its processes and addresses are all that counts.
func (n *node) takesDown(g *v1.Group) map[string]*v1.ResourceType {
	all := n.engine.State().GetTypes()
	if state.Requirement(all, g) == v1.Takeover_TAKEOVER_TIME {
		return nil
	}
	types := map[string]*v1.ResourceType{}
	for _, r := range g.GetResources() {
		if t := all[r.GetType()]; t != nil {
			types[r.GetType()] = t // replaced as a whole, never changed
		}
	}
	return types
}

// takeDown groups until nothing of them is up, then guard is told.
func (n *node) takeDown(groups []string) {
	for _, group := range groups {
		if _, busy := n.guard.taking[group]; busy || n.host == nil || n.givenUp {
			continue
		}
		n.guard.taking[group] = ""
		n.log.Warn("taking down resources that have no process", "group", group)
		n.tryTakeDown(group, takeDownRetryMin)
	}
}

func (n *node) tryTakeDown(group string, retry time.Duration) {
	if n.guard.lease.GetHeld() {
		delete(n.guard.taking, group) // by a guard that knows nothing of it: what runs, runs under its lease
		return
	}
	n.background(func() {
		ctx, cancel := n.whileRunning()
		defer cancel()
		err := n.host.TakeDown(ctx, group)
		if err == nil {
			n.post(func() { n.takenDown(group) })
			return
		}
		n.log.Error("a group can't be taken down; it is tried again", "group", group, "error", err)
		n.post(func() {
			n.guard.taking[group] = err.Error()
			n.notify()
		})
		select {
		case <-time.After(retry):
			n.post(func() { n.tryTakeDown(group, backoff.Longer(retry, 0, takeDownRetryMax)) })
		case <-ctx.Done():
		}
	})
}

func (n *node) takenDown(group string) {
	delete(n.guard.taking, group)
	n.log.Warn("nothing of a group is up any more", "group", group)
	n.guard.send(&guardpb.ToGuard{Body: &guardpb.ToGuard_TakenDown{TakenDown: &guardpb.TakenDown{Groups: []string{group}}}})
	n.notify()
}

func (n *node) takingConditions() (cs []api.Condition) {
	for _, group := range state.SortedKeys(n.guard.taking) {
		if why := n.guard.taking[group]; why != "" {
			cs = append(cs, api.Condition{Code: "not-taken-down", Warning: true, Message: fmt.Sprintf(
				"this node has lost its lease and can't take group %s down: it does not act or join before, nor does the group start elsewhere. It is tried again; restarting this machine ends it, too. %s", group, why)})
		}
	}
	return cs
}
