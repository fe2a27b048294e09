package lockspace_test

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/lockspace"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plock"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
)

// machine is one boot of a node. It implements lockspace.Machine, and checks each order against the whole world.
type machine struct {
	w          *world
	index      int
	name, boot string
	raftID     uint64
	core       *lockspace.Node
	// record is the newest that the core has got.
	record                 *v1.Lockspaces
	off, paused, leaseOver bool
	// attached: the volume takes its writes.
	attached bool
	// connections has a number for each node that the kernel knows, which is new with each AddNode.
	connections map[uint32]int
	counter     int
	local       uint32
	spaces      map[string]*kernelSpace
	ready       map[string]uint64
}

// kernelSpace is a lockspace in a kernel, and so a mount.
type kernelSpace struct {
	host             *machine
	name             string
	id, node         uint32
	member, round    uint64
	running, mounted bool
	leaving, done    bool
	// configured has what configfs lists, and members what the last start has found.
	configured, members map[uint32]*kernelMember
	programs            []*program
	// unread ops wait for the daemon, and unanswered ones for its answer.
	unread, unanswered []plock.Op
}

type kernelMember struct {
	connection int
	mount      *kernelSpace
}

const handMade = "by-hand"

func (w *world) newMachine(index int) *machine {
	m := &machine{
		w: w, index: index, name: fmt.Sprint("n", index), boot: fmt.Sprint("boot", len(w.all)),
		connections: map[uint32]int{}, spaces: map[string]*kernelSpace{}, ready: map[string]uint64{},
	}
	m.core = lockspace.New(m.name, m.boot, m)
	w.all = append(w.all, m)
	return m
}

func (m *machine) runs() bool { return !m.off && !m.paused }

// daemon returns the core as dlmd's loop does: after a look at the lease.
func (m *machine) daemon() *lockspace.Node {
	m.core.SetLease(m.leaseOver)
	for _, s := range m.spaces {
		if m.leaseOver && s.mounted && !s.done && !m.off {
			violate("G4: %s goes on without its lease", m.name)
		}
	}
	return m.core
}

func (m *machine) hear(i int) {
	record := m.w.records[i]
	if record.GetRevision() >= m.record.GetRevision() {
		m.record = record
	}
	m.daemon().SetRecord(record)
}

// advanceMount does the next step of the agent, or of a kernel that drops a lockspace.
func (m *machine) advanceMount(name string) {
	for _, name := range []string{name, handMade} {
		if s := m.spaces[name]; s != nil && s.done {
			delete(m.spaces, name)
			m.daemon().Gone(name)
			return
		}
	}
	if m.spaces[name] != nil || !m.w.inView(m) || m.leaseOver {
		return
	}
	change := &v1.ChangeLockspaceRequest{Lockspace: name, Node: m.name, Boot: m.boot, Device: devices[name]}
	switch member := state.MemberOn(m.w.space(name), m.name); {
	case member == nil:
		m.attached = m.attached || name == onVolume
		change.Kind = v1.ChangeLockspaceRequest_KIND_ANNOUNCE
		m.w.change(change)
	case member.Phase != state.Announced:
		change.Kind, change.Member = v1.ChangeLockspaceRequest_KIND_LEAVE, member.Number
		m.Propose(change)
	case m.ready[name] == member.Number:
		delete(m.ready, name)
		m.spaces[name] = &kernelSpace{host: m, name: name, node: m.local, member: member.Number}
		m.daemon().Joining(name)
	}
}

// unmount a file system, or give up the mount that is about to begin. Its withdrawal may arrive late.
func (m *machine) unmount(name string) {
	s, member := m.spaces[name], state.MemberOn(m.w.space(name), m.name)
	switch {
	case s == nil && member.GetPhase() == state.Announced:
		m.Propose(&v1.ChangeLockspaceRequest{
			Kind: v1.ChangeLockspaceRequest_KIND_WITHDRAW, Lockspace: name, Member: member.Number,
		})
	case s != nil && s.running && !s.leaving:
		s.leaving, s.programs, s.unread = true, nil, nil
		m.w.seen["unmount"]++
		m.daemon().Leaving(name)
	}
}

func (m *machine) mountByHand() {
	if m.spaces[handMade] == nil {
		m.spaces[handMade] = &kernelSpace{host: m, name: handMade}
		m.daemon().Joining(handMade)
		if s := m.spaces[handMade]; !s.done || s.mounted {
			violate("G5: %s has not refused a mount by hand", m.name)
		}
	}
}

func (m *machine) AddNode(id uint32, _ string, local bool) {
	if m.connections[id] != 0 || local && m.local != 0 {
		violate("%s adds node %d twice", m.name, id)
	}
	m.counter++
	m.connections[id] = m.counter
	if local {
		m.local = id
	}
}

func (m *machine) RemoveNode(id uint32) {
	for _, s := range m.spaces {
		if id == m.local && s.name != handMade || s.running && s.members[id] != nil {
			violate("%s removes node %d under its lockspace %s", m.name, id, s.name)
		}
	}
	if delete(m.connections, id); id == m.local {
		m.local = 0
	}
}

func (m *machine) AddSpace(name string, id uint32) {
	m.spaces[name].id, m.spaces[name].configured = id, map[uint32]*kernelMember{}
}

func (m *machine) RemoveSpace(name string) {
	if len(m.spaces[name].configured) > 0 {
		violate("%s removes %s with its members", m.name, name)
	}
}

func (m *machine) AddMember(name string, id uint32) {
	if m.connections[id] == 0 || m.spaces[name].configured[id] != nil {
		violate("%s adds member %d of %s twice, or without its node", m.name, id, name)
	}
	m.spaces[name].configured[id] = &kernelMember{connection: m.connections[id]}
}

func (m *machine) RemoveMember(name string, id uint32) { delete(m.spaces[name].configured, id) }

func (m *machine) Stop(name string) { m.spaces[name].running = false }

// mayWrite says whether a mount can still change its device.
func (s *kernelSpace) mayWrite() bool {
	return s.mounted && !s.leaving && !s.host.off && (s.name != onVolume || s.host.attached)
}

func (m *machine) Start(name string) {
	s, record := m.spaces[name], m.record.Spaces[name]
	if s.running {
		violate("%s starts %s, which runs", m.name, name)
	}
	s.round = record.Round
	for _, other := range m.w.all {
		o := other.spaces[name]
		if o == nil || o == s || o.round > s.round { // a start that comes late finds no partner
			continue
		}
		switch listed := s.configured[o.node] != nil && state.MemberOn(record, other.name).GetNumber() == o.member; {
		case listed && o.running && o.round < s.round:
			violate("G1: %s starts round %d of %s while %s runs round %d", m.name, s.round, name, other.name, o.round)
		case !listed && o.mayWrite():
			violate("G2: %s starts %s while %s can write", m.name, name, other.name)
		}
	}
	for id, old := range s.members {
		m.checkRecovery(s, id, old)
	}
	s.members, s.running = maps.Clone(s.configured), true
	for _, member := range state.MembersIn(record, state.Entered) {
		for _, other := range m.w.all {
			if o := other.spaces[name]; o != nil && o.member == member.Number {
				s.members[member.NodeId].mount = o
			}
		}
	}
}

// checkRecovery is G3 for one member of the last start.
func (m *machine) checkRecovery(s *kernelSpace, id uint32, old *kernelMember) {
	record := m.record.Spaces[s.name]
	if old.mount == nil || state.MemberOn(record, old.mount.host.name).GetNumber() == old.mount.member {
		return
	}
	if s.configured[id] == old {
		violate("G3: %s takes the new mount of %s for the old one", m.name, old.mount.host.name)
	}
	if old.mount.mounted && !old.mount.leaving {
		m.w.seen["replay"]++
		if m.connections[id] == old.connection {
			violate("G3: %s does not replay the journal of %s", m.name, old.mount.host.name)
		}
	}
}

func (m *machine) Finish(name string, errno clusterfs.Errno) {
	switch s := m.spaces[name]; {
	case s.done || s.mounted && !s.leaving:
		violate("%s finishes %s, for which nothing waits", m.name, name)
	case s.leaving || errno != 0:
		s.done = true
	case !s.running:
		violate("%s lets a mount of %s go on before its start", m.name, name)
	default:
		s.mounted = true
	}
}

func (m *machine) Send(node string, message *plockpb.Message) {
	to := slices.IndexFunc(m.w.machines, func(other *machine) bool { return other.name == node })
	if pipe, there := m.w.pipes[[2]int{m.index, to}]; there {
		m.w.pipes[[2]int{m.index, to}] = append(pipe, proto.CloneOf(message))
	}
}

func (m *machine) Propose(c *v1.ChangeLockspaceRequest) {
	same := func(other *v1.ChangeLockspaceRequest) bool { return proto.Equal(c, other) }
	if !slices.ContainsFunc(m.w.proposals, same) {
		m.w.proposals = append(m.w.proposals, c)
	}
}

func (m *machine) ProposeIfRefused(_, node string, c *v1.ChangeLockspaceRequest) {
	if !slices.ContainsFunc(m.w.all, func(other *machine) bool {
		return other.name == node && other.attached && !other.off
	}) {
		m.Propose(c)
	}
}

func (m *machine) Ready(name string, member uint64) { m.ready[name] = member }

func (m *machine) Reset(why string) {
	expelled := m.record.GetNodes()[m.name].GetExpelled() != ""
	if m.w.inView(m) && !m.leaseOver && !expelled {
		violate("%s is healthy, and is reset: %s", m.name, why)
	}
	m.w.seen["reset"]++
	m.off = true
}
