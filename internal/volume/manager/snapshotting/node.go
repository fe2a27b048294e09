// Package snapshotting is the part of the volume manager that decides on snapshots, caches, schedules, restores and
// diffs. Package snapshot, in iod, keeps the data.
//
// A [Node] answers the commands, and a [Group] does the background work of one disk group. Most changes are a [Plan].
// They reach the rest of the manager only through package core and [Replicas]. Package manager lists the invariants
// (V14, V15 and V19 are about snapshots), and tests the commands.
package snapshotting

import (
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
)

// A Node has the snapshots of all groups of this machine.
type Node struct {
	*core.Node
	groups core.Groups[*Group]
}

// NewNode for a manager.
func NewNode(n *core.Node, groups core.Groups[*Group]) *Node { return &Node{Node: n, groups: groups} }

// NewGroup for a disk group that was imported. It needs [Group.Consult] before it is used.
func (s *Node) NewGroup(g *core.Group) *Group {
	return &Group{
		Group: g, m: s,
		failures: map[string]scheduleFailure{}, undecided: map[string]bool{}, sparse: map[string]time.Duration{},
	}
}

func notFound(format string, args ...any) error { return calls.NotFound.Errorf(format, args...) }
func refused(format string, args ...any) error  { return calls.Refused.Errorf(format, args...) }
func stale(format string, args ...any) error    { return calls.Stale.Errorf(format, args...) }
func invalid(format string, args ...any) error  { return calls.Invalid.Errorf(format, args...) }
