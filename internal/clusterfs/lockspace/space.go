package lockspace

import (
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plock"
)

// errNotAnnounced is EPERM. A mount by hand gets it.
const errNotAnnounced clusterfs.Errno = 1

// space is a lockspace that the kernel has.
type space struct {
	*Node
	name string
	id   uint32
	// number is that of this node's member; 0: the mount was refused.
	number uint64
	// The last rounds in which the kernel has stopped and started.
	stopped, started uint64
	// joined: it has started once. leaving: the unmount waits. released: the kernel is about to drop it.
	joined, leaving, released bool
	// members has the number of each member that the kernel knows, by its node's id.
	members map[uint32]uint64
	locks   *plock.Locks
}

func (s *space) inRecord() *v1.Lockspace { return s.record.GetSpaces()[s.name] }

// me returns the member that this lockspace has begun as; nil: that is lost or gone.
func (s *space) me() *v1.LockspaceMember {
	if m := s.own(s.inRecord()); m.GetNumber() == s.number {
		return m
	}
	return nil
}

func (s *space) begin(record *v1.Lockspace, m *v1.LockspaceMember) {
	s.id, s.number = record.GetId(), m.GetNumber()
	s.locks = plock.New(s.name, plock.Peer{Node: m.GetNode(), ID: m.GetNodeId()}, s.machine)
	s.machine.AddSpace(s.name, s.id)
}

// release lets the kernel drop the lockspace.
func (s *space) release(errno clusterfs.Errno) {
	if s.number != 0 {
		s.machine.Stop(s.name)
		s.setMembers(nil)
		s.machine.RemoveSpace(s.name)
	}
	s.released, s.locks = true, nil
	s.machine.Finish(s.name, errno)
}

func (s *space) stop() {
	me := s.me()
	switch {
	case s.released:
	case me == nil && s.joined: // it has left; else the node were reset
		s.release(clusterfs.OK)
	case me == nil || s.leaseOver:
		s.release(clusterfs.ENOLCK)
	case me.Phase == state.Entered && s.stopped != s.inRecord().Round:
		s.machine.Stop(s.name)
		s.locks.Stop()
		s.stopped = s.inRecord().Round
	}
}

func (s *space) start() {
	record := s.inRecord()
	if s.released || s.me().Phase != state.Entered || !record.Started || s.started == record.Round {
		return
	}
	entered := state.MembersIn(record, state.Entered)
	s.setMembers(entered)
	s.machine.Start(s.name)
	s.started = record.Round
	if !s.joined {
		s.joined = true
		s.machine.Finish(s.name, clusterfs.OK)
	}
	var peers []plock.Peer
	for _, m := range entered {
		peers = append(peers, plock.Peer{Node: m.Node, ID: m.NodeId})
	}
	s.locks.Start(record.Round, peers)
}

// setMembers also replaces a member whose node has left and returned: the kernel would take it for the old one (G3).
func (s *space) setMembers(members []*v1.LockspaceMember) {
	wanted := map[uint32]uint64{}
	for _, m := range members {
		wanted[m.NodeId] = m.Number
	}
	for _, id := range slices.Sorted(maps.Keys(s.members)) {
		if wanted[id] != s.members[id] {
			s.machine.RemoveMember(s.name, id)
		}
	}
	for _, m := range members {
		if s.members[m.NodeId] != m.Number {
			s.machine.AddMember(s.name, m.NodeId)
		}
	}
	s.members = wanted
}

// propose what the record does not show yet.
func (s *space) propose() {
	if s.released {
		return
	}
	change := &v1.ChangeLockspaceRequest{Lockspace: s.name, Member: s.number}
	switch me := s.me(); {
	case me.Phase == state.Announced:
		change.Kind = v1.ChangeLockspaceRequest_KIND_ENTER
	case s.leaving:
		change.Kind, change.Boot = v1.ChangeLockspaceRequest_KIND_LEAVE, s.boot
	case me.Stopped != s.stopped:
		change.Kind, change.Round = v1.ChangeLockspaceRequest_KIND_STOPPED, s.stopped
	default:
		return
	}
	s.machine.Propose(change)
}
