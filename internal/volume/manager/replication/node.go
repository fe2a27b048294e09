// Package replication is the part of the volume manager that decides on sites and replicas: pairing, members, roles,
// repairs and verification. Package replica, in iod, moves the data.
//
// A [Node] answers the commands of people and of other sites. A [Group] does the background work of one disk group, and
// a [Replica] is that group's part in one replica. They reach the rest of the manager only through packages core and
// snapshotting. Package manager lists the invariants (V16 to V19 are about replicas), and tests whole sites.
package replication

import (
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
)

// A Node has the sites of all groups of this machine.
type Node struct {
	*core.Node
	groups    core.Groups[*Group]
	snapshots *snapshotting.Node
	// sites is nil where no other site can be reached.
	sites Sites
	// listening is held during a call of Sites.Listen, so that an older list of sites cannot overtake a newer one.
	listening fiber.Lock
}

// NewNode that does not listen before [Node.Run].
func NewNode(n *core.Node, groups core.Groups[*Group], snapshots *snapshotting.Node, sites Sites) *Node {
	return &Node{Node: n, groups: groups, snapshots: snapshots, sites: sites}
}

// NewGroup for a disk group that was imported.
func (m *Node) NewGroup(g *core.Group, snapshots *snapshotting.Group) *Group {
	return &Group{Group: g, m: m, snapshots: snapshots}
}

// Commands are those on sites, replicas and messages, and the request by which a master sets the read-only flags of
// another node's devices.
func (m *Node) Commands() []calls.Command {
	s := replicaService{m}
	return append(s.commands(), calls.Once(s.Protect))
}

func notFound(format string, args ...any) error { return calls.NotFound.Errorf(format, args...) }
func refused(format string, args ...any) error  { return calls.Refused.Errorf(format, args...) }
func stale(format string, args ...any) error    { return calls.Stale.Errorf(format, args...) }
func invalid(format string, args ...any) error  { return calls.Invalid.Errorf(format, args...) }
