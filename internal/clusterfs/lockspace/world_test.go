package lockspace_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/plockpb"
)

// The simulation runs the production cores: the log's state, lockspace and plock. Kernels, agents, programs, the volume
// and the network are models.

var (
	onVolume = strings.Repeat("a", 32)
	onDisk   = strings.Repeat("b", 32)
	names    = []string{onVolume, onDisk}
	devices  = map[string]string{onVolume: "/dev/holdfast/data/home", onDisk: "/dev/sdb"}
)

// violation ends a run.
type violation string

func violate(format string, args ...any) { panic(violation(fmt.Sprintf(format, args...))) }

type world struct {
	*rand.Rand
	log *statepb.State
	// records are all that the log has had, the oldest first.
	records []*v1.Lockspaces
	// machines are the present ones, and all includes those of earlier boots.
	machines, all []*machine
	// proposals reach the log in any order, or never.
	proposals []*v1.ChangeLockspaceRequest
	// pipes carry messages from one node to another. A missing one is no connection.
	pipes map[[2]int][]*plockpb.Message
	// cut is the node whose first link is down, or nil.
	cut *machine
	// seen counts what has happened, so that a test can tell whether it has tested anything.
	seen map[string]int
}

func newWorld(seed uint64, nodes int, seen map[string]int) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), pipes: map[[2]int][]*plockpb.Message{}, seen: seen}
	config := &v1.Configuration{Cluster: &v1.Cluster{Name: "c", Uuid: strings.Repeat("0", 32)}}
	for i := range nodes {
		link := &v1.Link{Name: "a", Address: fmt.Sprint("10.0.0.", i+1)}
		config.Nodes = append(config.Nodes, &v1.Node{Name: fmt.Sprint("n", i), Links: []*v1.Link{link}})
		w.machines = append(w.machines, w.newMachine(i))
	}
	// This group keeps the fence of a lost node until more than time has proven it.
	group := &v1.Group{Name: "fs", Parallel: true, Resources: []*v1.Resource{{
		Name: "fs", Type: state.GFS2MountType, Attributes: map[string]string{"BlockDevice": devices[onDisk]},
	}}}
	for _, m := range w.machines {
		group.SystemList = append(group.SystemList, m.name)
	}
	config.Groups, config.Types = []*v1.Group{group}, []*v1.ResourceType{{Name: state.GFS2MountType}}
	var err error
	if w.log, err = state.Initial(config); err != nil {
		violate("%v", err)
	}
	w.log.Protocol = state.MountedProtocol
	for _, m := range w.machines {
		w.guardStarted(m)
	}
	return w
}

func (w *world) apply(c *statepb.Command) bool {
	refused := state.Apply(w.log, c).Refused
	if len(w.records) == 0 || w.log.GetLockspaces().GetRevision() != w.records[len(w.records)-1].GetRevision() {
		w.records = append(w.records, proto.CloneOf(w.log.GetLockspaces()))
	} else if !proto.Equal(w.log.GetLockspaces(), w.records[len(w.records)-1]) {
		violate("%v has changed the record without a new revision", c)
	}
	return refused == nil
}

func (w *world) change(c *v1.ChangeLockspaceRequest) bool {
	return w.apply(&statepb.Command{Change: &statepb.Command_ChangeLockspace{ChangeLockspace: c}})
}

func (w *world) space(name string) *v1.Lockspace { return w.log.GetLockspaces().GetSpaces()[name] }

func (w *world) guardStarted(m *machine) {
	member := state.MemberOf(w.log, m.name)
	m.raftID = member.GetRaftId()
	w.apply(&statepb.Command{Change: &statepb.Command_GuardStarted{GuardStarted: &statepb.GuardStarted{
		Node: m.name, RaftId: m.raftID, GuardIncarnation: member.GetGuardIncarnation() + 1, Rebooted: true,
	}}})
}

// inView says whether the cluster counts this boot of a machine as a member.
func (w *world) inView(m *machine) bool {
	return m.raftID != 0 && state.MemberOf(w.log, m.name).GetRaftId() == m.raftID
}

// evict a node whose lease may still last.
func (w *world) evict(m *machine) {
	about := state.MemberOf(w.log, m.name)
	c := &statepb.Evict{
		BaseEpoch: w.log.View.Epoch, Evictees: []*statepb.Evictee{{Node: m.name}}, ViewAge: durationpb.New(time.Hour),
	}
	for _, voter := range w.log.View.Members {
		c.Statements = append(c.Statements, &statepb.Statement{
			Voter: voter.Node, VoterRaftId: voter.RaftId, VoterGuardIncarnation: voter.GuardIncarnation,
			About: m.name, AboutRaftId: about.GetRaftId(), Age: durationpb.New(time.Millisecond),
		})
	}
	if w.apply(&statepb.Command{Change: &statepb.Command_Evict{Evict: c}}) {
		w.seen["eviction"]++
	}
}

// prove that an evicted node has stopped. Time does not stop one that is paused.
func (w *world) prove(m *machine, proof statepb.Proof) {
	fence := w.log.NodeStatus[m.name].GetFence()
	if fence == nil {
		return
	}
	m.leaseOver = true
	m.off = m.off || proof == statepb.Proof_PROOF_POWER
	w.apply(&statepb.Command{Change: &statepb.Command_Proven{Proven: &statepb.Proven{
		Node: m.name, RaftId: fence.GetRaftId(), Proof: proof,
	}}})
}

// reboot a machine that is off. Its node has stayed a member, or joins anew.
func (w *world) reboot(old *machine) {
	m := w.newMachine(old.index)
	w.machines[m.index] = m
	w.seen["reboot"]++
	for i := range w.machines {
		delete(w.pipes, [2]int{i, m.index})
		delete(w.pipes, [2]int{m.index, i})
	}
	if state.MemberOf(w.log, m.name) == nil {
		id := w.log.NextRaftId
		w.apply(&statepb.Command{Change: &statepb.Command_Join{Join: &statepb.Join{
			Node: m.name, RaftId: id, EndedRaftId: w.log.NodeStatus[m.name].GetFence().GetRaftId(),
		}}})
		w.apply(&statepb.Command{Change: &statepb.Command_Promote{Promote: &statepb.Promote{
			Node: m.name, RaftId: id, BaseEpoch: w.log.View.Epoch,
		}}})
	}
	w.guardStarted(m)
}

func (w *world) commit(i int) {
	c := w.proposals[i]
	w.proposals = slices.Delete(w.proposals, i, i+1)
	w.change(c)
}

func (w *world) connect(from, to *machine) {
	_, there := w.pipes[[2]int{from.index, to.index}]
	if !there && from != to && from.runs() && to.runs() && w.cut != from && w.cut != to {
		w.pipes[[2]int{from.index, to.index}] = nil
		from.daemon().Connected(to.name)
	}
}

// deliver the next message of a pipe, and say whether there was one.
func (w *world) deliver(from, to *machine) bool {
	key := [2]int{from.index, to.index}
	if len(w.pipes[key]) == 0 || !to.runs() || w.cut == from || w.cut == to {
		return false
	}
	m := w.pipes[key][0]
	w.pipes[key] = w.pipes[key][1:]
	to.daemon().Receive(from.name, m)
	return true
}

// step does one thing that may happen in a healthy cluster.
func (w *world) step() {
	m, other := w.machines[w.IntN(len(w.machines))], w.machines[w.IntN(len(w.machines))]
	name := names[w.IntN(len(names))]
	switch choice := w.IntN(100); {
	case choice < 12 && len(w.proposals) > 0:
		w.commit(w.IntN(len(w.proposals)))
	case choice < 45:
		for n := 1 + w.IntN(4); n > 0 && w.deliver(m, other); n-- {
		}
	case choice < 50:
		w.connect(m, other)
	case !m.runs():
	case choice < 62:
		m.hear(len(w.records) - 1 - w.IntN(2)*w.IntN(min(len(w.records), 4)))
	case choice < 63:
		m.daemon().Tick()
	case choice < 70:
		m.advanceMount(name)
	case choice < 85:
		m.passOp(name)
	default:
		m.runProgram(name)
	}
}

// strike does one thing that disturbs it.
func (w *world) strike() {
	m, other := w.machines[w.IntN(len(w.machines))], w.machines[w.IntN(len(w.machines))]
	switch choice := w.IntN(100); {
	case choice < 3:
		m.off = true
	case choice < 8:
		m.paused = true
	case choice < 16:
		m.paused = false
	case choice < 36 && !m.runs():
		w.evict(m)
	case choice < 37:
		w.evict(m) // it is cut off, and learns of that when its lease ends
	case choice < 50:
		w.prove(m, statepb.Proof_PROOF_TIME)
	case choice < 54:
		w.prove(m, statepb.Proof_PROOF_POWER)
	case choice < 64:
		w.dismiss()
	case choice < 72 && m.off:
		w.reboot(m)
	case choice < 82:
		delete(w.pipes, [2]int{m.index, other.index})
	case choice < 86 && len(w.proposals) > 0:
		w.proposals = w.proposals[1:]
	case choice < 88 && m.runs():
		m.mountByHand()
	case m.runs():
		m.unmount(names[w.IntN(len(names))])
	}
}

// dismiss makes the volume refuse the nodes outside the view, as its master does some time after an eviction.
func (w *world) dismiss() {
	for _, m := range w.machines {
		m.attached = m.attached && state.MemberOf(w.log, m.name) != nil
	}
}

// calm lets everything happen that is due, without a new fault.
func (w *world) calm() {
	for _, m := range w.machines {
		for _, other := range w.machines {
			w.connect(m, other)
			for w.deliver(m, other) {
			}
		}
		if m.runs() {
			m.hear(len(w.records) - 1)
			m.daemon().Tick()
		}
		for _, name := range names {
			if m.runs() {
				m.advanceMount(name)
			}
			for m.runs() && m.passOp(name) {
			}
		}
	}
	for len(w.proposals) > 0 {
		w.commit(0)
	}
}

// heal ends all faults, and requires that every node mounts both file systems.
func (w *world) heal() {
	for range 30 {
		for _, m := range w.machines {
			m.paused = false
			m.off = m.off || !w.inView(m)
			if m.off {
				w.reboot(m)
			}
		}
		w.calm()
	}
	for _, name := range names {
		w.requireRunning(name, w.machines)
	}
}

// requireRunning requires that the kernels of some machines run a lockspace with each other.
func (w *world) requireRunning(name string, machines []*machine) {
	for _, m := range machines {
		if s := m.spaces[name]; m.off || s == nil || !s.running || len(s.members) != len(machines) {
			violate("%s does not run %s with %d members: %v", m.name, name, len(machines), w.log.GetLockspaces())
		}
	}
}
