package state

import (
	"bytes"
	"testing"

	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func rotationByN3(what pb.Rotate_What, generation uint64, key byte, offline bool) *pb.Command {
	sum := bytes.Repeat([]byte{key}, 32)
	next := &pb.Secret{Generation: generation, Fingerprint: sum, Certificate: sum, Offline: offline}
	return &pb.Command{Change: &pb.Command_Rotate{Rotate: &pb.Rotate{What: what, Node: "n3", Next: next}}}
}

func TestOnlyALaterOfflineAuthorityOvertakes(t *testing.T) {
	const what = pb.Rotate_WHAT_AUTHORITY
	s := three(t)
	s.Protocol = CredentialsProtocol
	wants(t, "the first", do(s, rotationByN3(what, 2, 'a', true)), "")
	wants(t, "the same generation", do(s, rotationByN3(what, 2, 'b', true)), "already")
	wants(t, "one that the nodes keep", do(s, rotationByN3(what, 3, 'b', false)), "already")
	wants(t, "a later one", do(s, rotationByN3(what, 3, 'b', true)), "")
	if r := s.GetAuthority(); Generation(r) != 1 || r.GetNext().GetGeneration() != 3 {
		t.Error(r)
	}
}

func TestHeartbeatKeyThatIsLostWithItsMaker(t *testing.T) {
	const what = pb.Rotate_WHAT_HEARTBEAT_KEY
	for n1Has, refusal := range map[uint64]string{1: "", 2: "already"} {
		s := three(t)
		s.Protocol = CredentialsProtocol
		wants(t, "the first", do(s, rotationByN3(what, 2, 'a', false)), "")
		s.View.Members = s.View.Members[:2]
		delete(s.Nodes, "n3")
		wants(t, "stand", do(s, standing(s, "n1", func(st *pb.Standing) { st.HeartbeatAccepts = n1Has })), "")
		wants(t, "the next", do(s, rotationByN3(what, 2, 'b', false)), refusal)
	}
}
