//go:build linux

package clusterd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// Copies of a node's machine (docs/design/copies.md). The peers' guards keep a copy out. The coordination points can't
// tell it from the original, so a machine that may be a copy does not ask them.

// nameInUseFor outlasts the pause between two attempts to connect.
const nameInUseFor = 2 * time.Second

// machineUUID is the firmware's. Hypervisors give a clone another one.
var machineUUID = "/sys/class/dmi/id/product_uuid"

type copies struct {
	// What guard has said last, for the transport's goroutines.
	own   atomic.Uint64
	peers atomic.Pointer[guardpb.Peers]

	// newcomer: this boot has not had a lease yet.
	newcomer atomic.Bool
	// otherMachine: the node has last run on a machine with another UUID.
	otherMachine atomic.Bool
	// nameInUseUntil: a peer hears another boot of this node.
	nameInUseUntil time.Duration
	machineNoted   bool
}

// Own implements peer.Boots.
func (f fromPeers) Own() uint64 { return f.n.copies.own.Load() }

// Of implements peer.Boots.
func (f fromPeers) Of(node string) (speaker, duplicate uint64) {
	return bootsOf(f.n.copies.peers.Load(), node)
}

// MayMeet implements peer.Boots. A machine that may be a copy joins a quorum, but never helps to make one: the original
// may have gone on without this peer.
func (f fromPeers) MayMeet(node string) bool {
	c := &f.n.copies
	if !c.newcomer.Load() || !c.otherMachine.Load() {
		return true
	}
	return slices.ContainsFunc(c.peers.Load().GetPeers(), func(p *guardpb.PeerState) bool {
		return p.GetNode() == node && heard(p.GetState()) && p.GetHoldsLease()
	})
}

// NameInUse implements peer.Boots.
func (f fromPeers) NameInUse(peer string, duplicate bool) {
	n := f.n
	n.post(func() {
		n.copies.nameInUseUntil = n.now() + nameInUseFor
		if duplicate && n.copies.newcomer.Load() {
			n.giveUp(fmt.Sprintf("another machine runs as node %s already, says %s: switch the copy off; "+
				"if this machine is the original, reboot it afterwards", n.id.Node, peer))
		}
	})
}

func bootsOf(table *guardpb.Peers, node string) (speaker, duplicate uint64) {
	for _, p := range table.GetPeers() {
		if p.GetNode() == node {
			return p.GetBoot(), p.GetDuplicate()
		}
	}
	return 0, 0
}

func (n *node) bootIs(w *guardpb.Welcome) {
	n.copies.newcomer.Store(w.GetRebooted()) // first: the transport meets peers once it has a boot
	// A guard of an older release names no boot, also not in its heartbeats. So peers accept any.
	n.copies.own.Store(max(w.GetBoot(), 1))
}

// bootsOn ends the connections of boots that guard no longer hears as their nodes.
func (n *node) bootsOn(now *guardpb.Peers) {
	before := n.copies.peers.Swap(now)
	changed := false
	for _, p := range now.GetPeers() {
		speaker, duplicate := bootsOf(before, p.GetNode())
		changed = changed || p.GetBoot() != speaker || p.GetDuplicate() != duplicate
		if p.GetDuplicate() != 0 && p.GetDuplicate() != duplicate {
			n.note(&v1.Event{Severity: v1.Severity_SEVERITY_CRITICAL, Code: "node.duplicate", Node: p.GetNode(),
				Message: fmt.Sprintf("%s hears two machines that run as node %s", n.id.Node, p.GetNode())})
		}
	}
	if changed && n.peers != nil {
		n.peers.Recheck()
	}
}

// mayBeCopy says why this machine must not ask the coordination points; empty: it may.
func (n *node) mayBeCopy() string {
	switch c := &n.copies; {
	case !c.newcomer.Load():
	case n.now() < c.nameInUseUntil:
		return "other nodes still hear this node from before its reboot, or from another machine"
	case c.otherMachine.Load():
		return fmt.Sprintf("this node has last run on another machine, so it waits for a node with a quorum; "+
			"if that machine is off for good, delete %s", n.machineFile())
	}
	return ""
}

func (n *node) copyConditions() []api.Condition {
	if why := n.mayBeCopy(); why != "" {
		return []api.Condition{{Code: "may-be-copy", Warning: true, Message: why}}
	}
	return nil
}

func (n *node) machineFile() string { return filepath.Join(n.id.Dir, identity.FileMachine) }

func (n *node) isOtherMachine() bool {
	last, _ := os.ReadFile(n.machineFile()) // without either file, nothing speaks against this machine
	this, _ := os.ReadFile(machineUUID)
	return len(last) > 0 && len(this) > 0 && !bytes.EqualFold(last, this)
}

// acceptedAsNode: this machine has a lease.
func (n *node) acceptedAsNode() {
	n.copies.newcomer.Store(false)
	n.copies.otherMachine.Store(false)
	if n.copies.machineNoted {
		return
	}
	n.copies.machineNoted = true
	n.background(func() {
		this, err := os.ReadFile(machineUUID)
		if err != nil {
			return // the firmware has none
		}
		if err := atomicfile.Write(n.machineFile(), this, 0o600); err != nil {
			n.log.Warn("this machine's UUID can't be saved", "error", err)
		}
	})
}
