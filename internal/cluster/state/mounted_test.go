package state

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

const home = "data/home"

func fsCommand(q *v1.ChangeMountedFSRequest) *pb.Command {
	q.Volume = home
	return &pb.Command{Change: &pb.Command_ChangeMounted{ChangeMounted: q}}
}

func mountOn(node string) *pb.Command {
	return fsCommand(&v1.ChangeMountedFSRequest{Kind: v1.ChangeMountedFSRequest_KIND_MOUNT, Node: node})
}

func bySession(kind v1.ChangeMountedFSRequest_Kind, session, other uint64) *pb.Command {
	return fsCommand(&v1.ChangeMountedFSRequest{Kind: kind, Session: session, OtherSession: other, Why: "a reason"})
}

// mountedByThree has the sessions 1 to 3, on n1 to n3, and n1 serves.
func mountedByThree(t *testing.T) *pb.State {
	s := three(t)
	s.Protocol = MountedProtocol - 1
	refused(t, s, mountOn("n1"), CodeConflict)
	s.Protocol = MountedProtocol
	for _, node := range []string{"n1", "n2", "n3"} {
		must(t, s, mountOn(node))
	}
	must(t, s, bySession(v1.ChangeMountedFSRequest_KIND_START, 1, 0))
	return s
}

func TestLostNodeServesUntilItIsProvenStopped(t *testing.T) {
	for _, silence := range []time.Duration{time.Second, 300 * time.Millisecond} {
		s := mountedByThree(t)
		must(t, s, evict(s, time.Hour, "n1", statement(s, "n2", "n1", time.Second), statement(s, "n3", "n1", silence)))
		if silence < time.Second {
			refused(t, s, bySession(v1.ChangeMountedFSRequest_KIND_START, 2, 0), CodeStale)
			proof := &pb.Proven{Node: "n1", RaftId: 1, Proof: pb.Proof_PROOF_TIME}
			must(t, s, &pb.Command{Change: &pb.Command_Proven{Proven: proof}})
		}
		if m := s.Mounted[home]; SessionOf(m, "n1") != nil || m.Server != 2 || m.Number != 0 {
			t.Errorf("after %v of silence: %v", silence, m)
		}
		refused(t, s, bySession(v1.ChangeMountedFSRequest_KIND_START, 1, 0), CodeStale)
	}
}

func TestChoiceOfServer(t *testing.T) {
	s := mountedByThree(t)
	for i, step := range []struct {
		kind                   v1.ChangeMountedFSRequest_Kind
		session, other, server uint64
	}{
		{v1.ChangeMountedFSRequest_KIND_HAND_OVER, 1, 3, 3},
		{v1.ChangeMountedFSRequest_KIND_RESIGN, 3, 0, 1},
		{v1.ChangeMountedFSRequest_KIND_HAND_OVER, 1, 0, 2},
		{v1.ChangeMountedFSRequest_KIND_HAND_OVER, 2, 0, 1}, // not the one that has failed
		{v1.ChangeMountedFSRequest_KIND_EXPEL, 1, 2, 1},
		{v1.ChangeMountedFSRequest_KIND_UNMOUNT, 1, 0, 3}, // nor one that is ending
		{v1.ChangeMountedFSRequest_KIND_UNMOUNT, 3, 0, 0},
	} {
		must(t, s, bySession(step.kind, step.session, step.other))
		if got := s.Mounted[home].GetServer(); got != step.server {
			t.Fatalf("step %d: session %d serves, not %d", i, got, step.server)
		}
	}
	if m := s.Mounted[home]; len(m.Sessions) != 1 || FSTrouble(m) != "a reason" {
		t.Errorf("an expelled session stays until its node confirms: %v", m)
	}
	must(t, s, mountOn("n2"))
	if m := s.Mounted[home]; len(m.Sessions) != 1 || m.Server != 5 {
		t.Errorf("a new mount replaces the node's session, with a number that was never used: %v", m)
	}
	must(t, s, bySession(v1.ChangeMountedFSRequest_KIND_UNMOUNT, 5, 0))
	if len(s.Mounted) > 0 {
		t.Errorf("a record is left: %v", s.Mounted)
	}
}
