package storage

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// awaitFirstLink waits until this node reaches the dlmd of each node that has a GFS2 mounted. A mount without that link
// would stall the others, and end in this node's reset.
func (m gfs2Mount) awaitFirstLink(ctx context.Context) error {
	if m.Host.Cluster == nil {
		return nil // the announcement says so
	}
	for {
		var addresses map[string]string
		if err := m.Host.Cluster.Read(ctx, func(s *statepb.State) { addresses = lockingNodes(s) }); err != nil {
			return err
		}
		delete(addresses, m.Host.Node)
		unreached := reachLockDaemons(ctx, addresses)
		if unreached == nil {
			return nil
		}
		m.Progress(unreached.Error())
		if !host.Rest(ctx, time.Second) {
			return unreached
		}
	}
}

// lockingNodes returns the addresses of the cluster's members that have entered a lockspace.
func lockingNodes(s *statepb.State) map[string]string {
	addresses := map[string]string{}
	for _, space := range s.GetLockspaces().GetSpaces() {
		for _, member := range space.GetMembers() {
			if node := member.GetNode(); member.GetPhase() == state.Entered && state.MemberOf(s, node) != nil {
				addresses[node] = s.GetLockspaces().GetNodes()[node].GetAddress()
			}
		}
	}
	return addresses
}

func reachLockDaemons(ctx context.Context, addresses map[string]string) error {
	dialer := net.Dialer{Timeout: 3 * time.Second}
	for _, node := range state.SortedKeys(addresses) {
		conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(addresses[node], strconv.Itoa(gfs2.Port)))
		if err != nil {
			return fmt.Errorf("this node does not reach %s on the first link, which GFS2 needs for its locks: "+
				"repair the link, or open TCP port %d", node, gfs2.Port)
		}
		conn.Close()
	}
	return nil
}
