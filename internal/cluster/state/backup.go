package state

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A backup is a line that says so, SHA-256 of what follows, and a statepb.Backup
// (docs/formats/state.md). Earlier ones were a State.
const (
	backupHeader = "holdfast-backup-2\n"
	backupFirst  = "holdfast-backup-1\n"
)

// ErrBackup: what was read is no backup, or a damaged one.
var ErrBackup = errors.New("this is not a backup of a cluster")

// Backup of what a cluster is: configuration, intents, users, and its authority if that is given.
func Backup(s *pb.State, authority *pb.SealedAuthority) []byte {
	b := proto.CloneOf(s)
	b.Invitations, b.Requests, b.Standings, b.Events, b.Decisions, b.Operations, b.Triggers = nil, nil, nil, nil, nil, nil, nil
	b.Sites = nil         // it has a private key, and old votes must not count again
	b.Runs = nil          // their requests may have secrets
	b.ConfigHistory = nil // it may have secrets that were taken out since
	raw := Marshal(&pb.Backup{State: Marshal(b), Authority: authority})
	sum := sha256.Sum256(raw)
	return append(append([]byte(backupHeader), sum[:]...), raw...)
}

// FromBackup reads one. The authority is nil if it has none.
func FromBackup(raw []byte) (*pb.State, *pb.SealedAuthority, error) {
	rest, ok := bytes.CutPrefix(raw, []byte(backupHeader))
	first := false
	if !ok {
		rest, first = bytes.CutPrefix(raw, []byte(backupFirst))
	}
	if !ok && !first || len(rest) < sha256.Size {
		return nil, nil, fmt.Errorf("%w: it does not begin with %q", ErrBackup, backupHeader[:len(backupHeader)-1])
	}
	content := rest[sha256.Size:]
	if sum := sha256.Sum256(content); !bytes.Equal(sum[:], rest[:sha256.Size]) {
		return nil, nil, fmt.Errorf("%w: it is damaged or cut off", ErrBackup)
	}
	b := &pb.Backup{State: content}
	if !first {
		if err := proto.Unmarshal(content, b); err != nil {
			return nil, nil, fmt.Errorf("%w: %w", ErrBackup, err)
		}
	}
	s, err := Unmarshal(b.GetState())
	return s, b.GetAuthority(), err
}

// Anew is the state with which one node begins a new lineage from what is left
// of a cluster: it is the only member, by a raft id that was never used, nothing
// is known to run anywhere, and what the administrators wanted is kept.
func Anew(s *pb.State, node, lineage string) (*pb.State, error) {
	if s.GetNodes()[node] == nil {
		return nil, fmt.Errorf("the cluster has no node %s", node)
	}
	n := Clone(s)
	n.Lineage = lineage
	// Both leap, so that no view and no incarnation of the old lineage has the same number, also of those that this
	// state has not heard of: what coordination points have promised about these binds nobody of the new one.
	n.NextRaftId += 1 << 20
	n.View = &pb.View{Epoch: n.View.GetEpoch() + 1<<20, Members: []*pb.Member{{Node: node, RaftId: n.NextRaftId}}}
	n.NextRaftId++
	n.Learners, n.Standings, n.Requests, n.Invitations, n.StartedBy = map[string]*pb.Member{}, nil, map[string]*pb.Requests{}, nil, nil
	n.Witness = nil  // its register belongs to the old lineage
	n.Triggers = nil // nobody is left who waits for them
	n.Runs = nil     // the lost nodes may have ended them
	n.Sites = nil    // the lost nodes may have committed later votes
	// A record outvotes the disks of its group. One that lacks later changes may call a stale mirror complete.
	n.DiskGroups = nil
	n.Clones, n.Mounted, n.Lockspaces = nil, nil, nil
	for _, attributes := range n.NodeAttributes {
		attributes.UntilReboot = nil
	}
	for _, name := range SortedKeys(n.Nodes) {
		number := n.NodeStatus[name].GetNumber()
		n.NodeStatus[name] = &pb.NodeStatus{Phase: pb.NodePhase_NODE_PHASE_DOWN, Number: number}
		if name != node { // they rejoin as new machines
			n.Certificates = refusedFrom(n.Certificates, name)
		}
	}
	n.NodeStatus[node].Phase = pb.NodePhase_NODE_PHASE_RUNNING
	for _, name := range SortedKeys(n.Groups) {
		old := n.GroupStatus[name]
		n.GroupStatus[name] = &pb.GroupStatus{SwitchingOff: old.GetSwitchingOff(), Freeze: old.GetFreeze(), Disabled: old.GetDisabled(), Instances: map[string]*pb.Instance{}}
		for key, b := range old.GetInstances() {
			n.GroupStatus[name].Instances[key] = &pb.Instance{
				HeldOffline: b.GetHeldOffline(), AutoStarted: b.GetHeldOffline(), LastOnline: b.GetLastOnline(),
				Generation: b.GetGeneration(), Promoting: true, // there may have been leaders since
				Lead: restoredLead(b.GetLead()),
			}
		}
	}
	for _, op := range n.Operations {
		if op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
			op.State, op.Message = v1.OperationState_OPERATION_STATE_FAILED, "the quorum was given up meanwhile"
		}
	}
	n.PlanRevision++
	n.ConfigRevision++
	Refit(n)
	return n, nil
}

func refusedFrom(all map[string]uint64, node string) map[string]uint64 {
	if all == nil {
		all = map[string]uint64{}
	}
	all[CertificateOf(node)]++
	return all
}
