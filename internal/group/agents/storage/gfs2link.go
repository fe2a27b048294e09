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

// awaitFirstLink waits until this node reaches the dlmd of each node that is in a lockspace, or is ahead of this one
// on the way there. A mount without that link would stall the others, and end in a reset. This node has announced its
// mount already, so of two nodes that mount at once, the later one sees the other.
func (m gfs2Mount) awaitFirstLink(ctx context.Context, lockspace string) error {
	for {
		var addresses map[string]string
		read := func(s *statepb.State) { addresses = nodesAhead(s, lockspace, m.Host.Node) }
		if err := m.Host.Cluster.Read(ctx, read); err != nil {
			return err
		}
		unreached := reachLockDaemons(ctx, addresses)
		if unreached == nil {
			return nil
		}
		m.Progress(unreached.Error())
		if !host.Rest(ctx, 250*time.Millisecond) {
			return unreached
		}
	}
}

// nodesAhead returns the addresses of the members that have entered a lockspace, or have announced that before a node.
func nodesAhead(s *statepb.State, lockspace, node string) map[string]string {
	addresses := map[string]string{}
	space := s.GetLockspaces().GetSpaces()[lockspace]
	own := state.MemberOn(space, node)
	for _, member := range space.GetMembers() {
		isAhead := member.GetPhase() == state.Entered ||
			member.GetPhase() == state.Announced && member.GetNumber() < own.GetNumber()
		if other := member.GetNode(); isAhead && other != node && state.MemberOf(s, other) != nil {
			addresses[other] = s.GetLockspaces().GetNodes()[other].GetAddress()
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
