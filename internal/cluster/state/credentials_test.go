package state

import (
	"fmt"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

func TestEndingsGrowMoreUrgent(t *testing.T) {
	s, end := three(t), time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
	s.Protocol = CredentialsProtocol
	s.Users = map[string]*v1.User{"gail": {Name: "gail"}}
	note := &pb.NoteUserCertificate{User: "gail", EndsMs: end.UnixMilli()}
	wants(t, "note", do(s, &pb.Command{Change: &pb.Command_NoteUserCertificate{NoteUserCertificate: note}}), "")
	wants(t, "stand", do(s, standing(s, "n1", func(st *pb.Standing) {
		st.AuthorityEndsMs, st.ConsoleEndsMs = end.UnixMilli(), end.UnixMilli()
	})), "")
	for daysLeft, want := range map[int]string{
		200: "",
		100: " authority WARNING",
		60:  " authority WARNING user WARNING",
		12:  " authority ERROR console WARNING user ERROR",
		-1:  " authority CRITICAL console CRITICAL user CRITICAL",
		-40: " authority CRITICAL console CRITICAL",
	} {
		got := ""
		for _, e := range Endings(s, end.AddDate(0, 0, -daysLeft)) {
			got += fmt.Sprint(" ", e.GetKind(), " ", e.Severity.String()[len("SEVERITY_"):])
		}
		if got != want {
			t.Errorf("%d days before the end:%s", daysLeft, got)
		}
	}
}

func TestNodeThatIsConfiguredAwayIsRevoked(t *testing.T) {
	for protocol, want := range map[uint32]uint64{CredentialsProtocol - 1: 0, CredentialsProtocol: 1} {
		s := three(t)
		without := &pb.Configure{BaseRevision: s.GetConfigRevision(), Configuration: Configuration(s)}
		s.Protocol, s.Nodes["n4"] = protocol, &v1.Node{Name: "n4"}
		wants(t, "configure", do(s, &pb.Command{Change: &pb.Command_Configure{Configure: without}}), "")
		if got := s.GetCertificates()[CertificateOf("n4")]; got != want {
			t.Errorf("protocol %d accepts generation %d", protocol, got)
		}
	}
}
