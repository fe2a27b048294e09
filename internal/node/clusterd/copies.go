//go:build linux

package clusterd

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
)

// Copies of a node's machine (docs/design/copies.md). The peers' guards keep a copy out. A newcomer may be a copy or
// meet one, so it listens for heartbeats before it meets a peer.

var (
	errOtherMachine = errors.New("this node has last run on another machine, so it waits for a node with a quorum")
	errListening    = errors.New("this node has just started, and waits for that node's heartbeats")
)

// nameInUseFor outlasts the pause between two attempts to connect.
const nameInUseFor = 2 * time.Second

// machineUUID is the firmware's. Hypervisors give a clone another one.
var machineUUID = "/sys/class/dmi/id/product_uuid"

type copies struct {
	// What guard has said last, for the transport's goroutines.
	own       atomic.Uint64
	peers     atomic.Pointer[guardpb.Peers]
	peerinact atomic.Int64
	// firstHello has the time for each boot of a peer that has called before guard chose it.
	firstHello sync.Map

	// newcomer: this boot has not had a lease yet.
	newcomer atomic.Bool
	// otherMachine: the node has last run on a machine with another UUID, or on one that a point has shown.
	otherMachine atomic.Bool
	// nameInUseUntil: a peer hears another boot of this node.
	nameInUseUntil time.Duration
	machineNoted   bool
	// reported are the duplicates that have raised their event.
	reported []uint64
}

// Own implements peer.Boots.
func (f fromPeers) Own() uint64 { return f.n.copies.own.Load() }

// Of implements peer.Boots.
func (f fromPeers) Of(node string) (speaker, duplicate uint64) {
	return bootsOf(f.n.copies.peers.Load(), node)
}

// CheckMeeting implements peer.Boots. A newcomer waits for its guard to choose among the peer's boots.
func (f fromPeers) CheckMeeting(node string, boot uint64) error {
	c := &f.n.copies
	p := peerIn(c.peers.Load(), node)
	switch {
	case !c.newcomer.Load():
		return nil
	case c.otherMachine.Load() && (!heard(p.GetState()) || !p.GetHoldsLease()):
		// It joins a quorum, but never helps to make one: the original may have gone on without this peer.
		return errOtherMachine
	case boot == 0, boot == p.GetBoot():
		return nil
	}
	// Heartbeats may never come: only a connection brings a key that this node has missed, or reveals a firewall.
	first, _ := c.firstHello.LoadOrStore(boot, f.n.now())
	if f.n.now()-first.(time.Duration) < time.Duration(c.peerinact.Load()) {
		return errListening
	}
	return nil
}

// NameInUse implements peer.Boots.
func (f fromPeers) NameInUse(peer string, duplicate bool) {
	n := f.n
	n.post(func() {
		n.copies.nameInUseUntil = n.now() + nameInUseFor
		// Without being seeded it runs no group, even with a lease of its own.
		if duplicate && (n.copies.newcomer.Load() || n.guard.peers != nil && !n.guard.peers.GetSeeded()) {
			n.giveUp(fmt.Sprintf("another machine runs as node %s already, says %s: switch the copy off; "+
				"if this machine is the original, reboot it afterwards", n.id.Node, peer))
		}
	})
}

func peerIn(table *guardpb.Peers, node string) *guardpb.PeerState {
	for _, p := range table.GetPeers() {
		if p.GetNode() == node {
			return p
		}
	}
	return nil
}

func bootsOf(table *guardpb.Peers, node string) (speaker, duplicate uint64) {
	p := peerIn(table, node)
	return p.GetBoot(), p.GetDuplicate()
}

func (n *node) bootIs(w *guardpb.Welcome, peerinact time.Duration) {
	// The boot comes last: the transport meets peers once it has that.
	n.copies.newcomer.Store(w.GetRebooted())
	n.copies.peerinact.Store(int64(peerinact))
	// A guard of an older release names no boot, also not in its heartbeats. So peers accept any.
	n.copies.own.Store(max(w.GetBoot(), 1))
	n.local = append(n.local, engine.PointsAllowed{})
}

// bootsOn ends the connections of boots that guard no longer hears as their nodes.
func (n *node) bootsOn(now *guardpb.Peers) {
	before := n.copies.peers.Swap(now)
	changed := false
	for _, p := range now.GetPeers() {
		speaker, duplicate := bootsOf(before, p.GetNode())
		changed = changed || p.GetBoot() != speaker || p.GetDuplicate() != duplicate
	}
	if changed && n.peers != nil {
		n.peers.Recheck()
	}
	n.reportDuplicates()
}

// reportDuplicates waits for a lease, since an event is lost without a quorum.
func (n *node) reportDuplicates() {
	if !n.guard.lease.GetHeld() {
		return
	}
	before := n.copies.reported
	n.copies.reported = nil
	for _, p := range n.copies.peers.Load().GetPeers() {
		if p.GetDuplicate() == 0 {
			continue
		}
		n.copies.reported = append(n.copies.reported, p.GetDuplicate())
		if !slices.Contains(before, p.GetDuplicate()) {
			n.note(&v1.Event{Severity: v1.Severity_SEVERITY_CRITICAL, Code: "node.duplicate", Node: p.GetNode(),
				Message: fmt.Sprintf("%s hears two machines that run as node %s", n.id.Node, p.GetNode())})
		}
	}
}

func (n *node) machineFile() string { return filepath.Join(n.id.Dir, identity.FileMachine) }

// unknownMachine stands in the machine file for one that a coordination point has shown.
const unknownMachine = "another machine\n"

// rememberOtherMachine for good: it may run groups while the point is down, or while it is detached.
func (n *node) rememberOtherMachine() {
	if !n.isOtherMachine() {
		n.saveMachine([]byte(unknownMachine))
	}
	n.copies.otherMachine.Store(true)
}

func (n *node) saveMachine(uuid []byte) {
	if err := atomicfile.Write(n.machineFile(), uuid, 0o600); err != nil {
		n.log.Warn("the node's last machine can't be saved", "error", err)
	}
}

func (n *node) isOtherMachine() bool {
	last, _ := os.ReadFile(n.machineFile()) // without either file, nothing speaks against this machine
	if string(last) == unknownMachine {
		return true
	}
	this, _ := os.ReadFile(machineUUID)
	return len(last) > 0 && len(this) > 0 && !bytes.EqualFold(last, this)
}

// acceptedAsNode: this machine has a lease.
func (n *node) acceptedAsNode() {
	if n.copies.newcomer.Swap(false) {
		n.local = append(n.local, engine.PointsAllowed{})
	}
	n.copies.otherMachine.Store(false)
	n.reportDuplicates()
	if n.copies.machineNoted {
		return
	}
	n.copies.machineNoted = true
	n.background(func() {
		this, err := os.ReadFile(machineUUID) // the firmware may have none
		if err == nil || n.isOtherMachine() {
			n.saveMachine(this)
		}
	})
}
