//go:build linux

package clusterd

import (
	"context"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/linux/firewall"
	"github.com/holdfast-ha/holdfast/internal/linux/firmware"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// inspectFirewallEvery is rare, since each look wakes firewalld and polkit.
const inspectFirewallEvery = time.Minute

// inspectFirewall lets status warn of what keeps clients away, before a failover shows it. It has a goroutine of its
// own, since firewalld may hang.
func (n *node) inspectFirewall() {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-n.done; cancel() }()
	cloud := firmware.Read().Cloud()
	for {
		select {
		case <-n.done:
			return
		case <-time.After(inspectFirewallEvery):
		}
		s, err := (&backend{n}).State(ctx)
		if err != nil { // it has not joined yet
			continue
		}
		var groups []*v1.Group
		for _, name := range state.SortedKeys(s.GetGroups()) {
			groups = append(groups, s.GetGroups()[name])
		}
		var nodes []*v1.Node
		for _, node := range s.GetNodes() {
			nodes = append(nodes, node)
		}
		trouble := closedPorts(ctx, recipe.OpeningsOn(n.id.Node, groups, nodes))
		unmovable := unmovableAddress(cloud, n.id.Node, groups)
		n.post(func() {
			n.setTrouble(health.PortClosed, trouble)
			n.setTrouble(health.AddressUnmovable, unmovable)
		})
	}
}

// closedPorts is short, since the commands that open them would not fit into a line of status.
func closedPorts(ctx context.Context, openings []*v1.Opening) string {
	switch j, err := firewall.Check(ctx, openings); {
	case err != nil:
		return "its firewall can't be checked: " + err.Error()
	case len(j.Gaps) > 0:
		return "firewalld closes a port of a service, now or at its next reload: run holdfast doctor there"
	}
	return ""
}
