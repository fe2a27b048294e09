package storage

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// What a mount of GFS2 waits for. It waits outside the kernel, which joins and leaves one lockspace at a time: a mount
// that waits in there holds up the node's other mounts and unmounts.

const obstaclePoll = 250 * time.Millisecond

// awaitClearWay waits until nothing is known that would hold an announced mount up.
func (m gfs2Mount) awaitClearWay(ctx context.Context, lockspace string) error {
	for {
		if err := m.awaitDaemon(ctx, lockspace); err != nil {
			return err
		}
		obstacle := m.obstacle(ctx, lockspace)
		if obstacle == nil {
			return nil
		}
		m.Progress(obstacle.Error())
		if !host.Rest(ctx, obstaclePoll) {
			return obstacle
		}
	}
}

// obstacle is a lost member, or one whose dlmd this node does not reach. A mount without that link would stall the
// others, and end in a reset. This node has announced its mount already, so of two nodes that mount at once, the later
// one sees the other.
func (m gfs2Mount) obstacle(ctx context.Context, lockspace string) error {
	var trouble string
	var addresses map[string]string
	err := m.Host.Cluster.Read(ctx, func(s *statepb.State) {
		trouble = state.LockspaceTrouble(s.GetLockspaces().GetSpaces()[lockspace])
		addresses = nodesAhead(s, lockspace, m.Host.Node)
	})
	switch {
	case err != nil:
		return err
	case trouble != "":
		return errors.New(trouble)
	}
	return reachLockDaemons(ctx, addresses)
}

// reportKernelWait says what the kernel may wait for, until ctx ends: a node can be lost during the mount.
func (m gfs2Mount) reportKernelWait(ctx context.Context) {
	for told := ""; ; {
		text := "the kernel mounts it"
		err := m.Host.Cluster.Read(ctx, func(s *statepb.State) {
			spaces := s.GetLockspaces().GetSpaces()
			for _, name := range state.SortedKeys(spaces) {
				trouble := state.LockspaceTrouble(spaces[name])
				if trouble != "" && state.MemberOn(spaces[name], m.Host.Node).GetPhase() == state.Entered {
					text += fmt.Sprintf("; it may wait for the GFS2 on %s: %s", spaces[name].GetDevice(), trouble)
				}
			}
		})
		if err == nil && text != told {
			told = text
			m.Progress(text)
		}
		if !host.Rest(ctx, obstaclePoll) {
			return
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
		conn, _, err := gfs2.DaemonPorts.Dial(ctx, dialer, addresses[node])
		if err != nil {
			return fmt.Errorf("this node does not reach %s on the first link, which GFS2 needs for its locks: "+
				"repair the link, or open TCP port %d (%d if that node runs an older release)",
				node, gfs2.DaemonPorts.Own, gfs2.DaemonPorts.Former)
		}
		conn.Close()
	}
	return nil
}
