//go:build linux

package clusterd

import (
	"context"
	"os"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// logSweep deletes the logs of resources that the configuration no longer has.
type logSweep struct {
	// revision for which it was last woken.
	revision uint64
	wake     chan struct{}
}

// sweepOn wakes it once for each revision. A node that has not caught up with the log would miss the newest resources.
func (n *node) sweepOn() {
	revision := n.engine.State().GetConfigRevision()
	if revision == n.sweep.revision || !n.engine.MayAct() {
		return
	}
	n.sweep.revision = revision
	select {
	case n.sweep.wake <- struct{}{}:
	default:
	}
}

func (n *node) sweepLogs(ctx context.Context, h *host.Host) {
	for {
		select {
		case <-n.done:
			return
		case <-n.sweep.wake:
		}
		logs := h.Logged() // before the state is read, so that the state knows each resource that has made one
		if (&backend{n}).ask(ctx, func() { logs = n.removed(logs) }) != nil {
			return
		}
		for _, k := range logs {
			if err := os.Remove(h.Place(k).LogFile()); err != nil {
				n.log.Warn("the log of a removed resource stays", "error", err)
			}
		}
	}
}

// removed are those of some resources that the configuration is known to lack.
func (n *node) removed(resources []host.Key) []host.Key {
	if !n.engine.MayAct() {
		n.sweep.revision = 0
		return nil
	}
	groups := n.engine.State().GetGroups()
	return slices.DeleteFunc(resources, func(k host.Key) bool {
		isIt := func(r *v1.Resource) bool { return r.GetName() == k.Resource }
		return slices.ContainsFunc(groups[k.Group].GetResources(), isIt)
	})
}
