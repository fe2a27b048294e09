package state

import (
	"bytes"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Certificates that pass through the log: those of nodes that can't sign their own, and the ends of users' ones.

// CredentialsProtocol is the first with which all members know these commands, and the later keys and roles of sites.
const CredentialsProtocol = 4

// NeedCredentialsProtocol says that an older member would not follow; nil: all would.
func NeedCredentialsProtocol(s *pb.State) *Refused {
	if s.GetProtocol() < CredentialsProtocol {
		return refuse(CodeConflict, "a member runs an older release that can't do this: upgrade all nodes first")
	}
	return nil
}

// Signer is the member that answers the requests of keyless nodes; empty: none has the authority's key.
func Signer(s *pb.State) string {
	for _, m := range s.GetView().GetMembers() {
		if !s.GetStandings()[m.GetNode()].GetKeyless() {
			return m.GetNode()
		}
	}
	return ""
}

// KeylessNodes are those off which an administrator keeps the authority's key.
func KeylessNodes(s *pb.State) (nodes []string) {
	for _, node := range SortedKeys(s.GetNodes()) {
		if s.GetStandings()[node].GetKeyless() {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// OpenRequest is the public key for which a node waits for a certificate; nil: none.
func OpenRequest(s *pb.State, node string) []byte {
	request := s.GetStandings()[node].GetCertificateRequest()
	if bytes.Equal(request, s.GetCertified()[node].GetRequest()) {
		return nil
	}
	return request
}

func (a *applier) certify(c *pb.Certify) *Refused {
	if refused := NeedCredentialsProtocol(a.s); refused != nil {
		return refused
	}
	if open := OpenRequest(a.s, c.GetNode()); len(open) == 0 || !bytes.Equal(open, c.GetRequest()) {
		return refuse(CodeStale, "node %s does not wait for this certificate", c.GetNode())
	}
	if a.s.Certified == nil {
		a.s.Certified = map[string]*pb.Certify{}
	}
	a.s.Certified[c.GetNode()] = proto.CloneOf(c)
	return nil
}

// certificatesStand follows what a node says of its certificates, before that replaces its standing.
func (a *applier) certificatesStand(node string, now *pb.Standing) {
	if a.s.GetProtocol() < CredentialsProtocol {
		return
	}
	if !bytes.Equal(a.s.GetCertified()[node].GetRequest(), now.GetCertificateRequest()) {
		delete(a.s.Certified, node)
	}
	if before := a.s.GetStandings()[node]; before != nil && now.GetCertificateEndsMs() > before.GetCertificateEndsMs() {
		a.nodeEvent(v1.Severity_SEVERITY_INFORMATION, "certificate.renewed", node,
			"%s has a new certificate, valid until %s", node, day(now.GetCertificateEndsMs()))
	}
}

// IsNewerUserCertificate says whether the state lacks a certificate of a user that ends so late.
func IsNewerUserCertificate(s *pb.State, user string, endsMs int64) bool {
	return s.GetProtocol() >= CredentialsProtocol && s.GetUsers()[user] != nil && endsMs > s.GetUserCertificates()[user]
}

func (a *applier) noteUserCertificate(c *pb.NoteUserCertificate) *Refused {
	if !IsNewerUserCertificate(a.s, c.GetUser(), c.GetEndsMs()) {
		return refuse(CodeStale, "that certificate of user %s is no news", c.GetUser())
	}
	if a.s.UserCertificates == nil {
		a.s.UserCertificates = map[string]int64{}
	}
	a.s.UserCertificates[c.GetUser()] = c.GetEndsMs()
	return nil
}

// revokeNode refuses all certificates that a node has had.
func (a *applier) revokeNode(name string) {
	delete(a.s.Standings, name)
	delete(a.s.Certified, name)
	for _, id := range SortedKeys(a.s.GetInvitations()) {
		if a.s.Invitations[id].GetNode().GetName() == name {
			delete(a.s.Invitations, id)
		}
	}
	a.refuseBefore(CertificateOf(name), a.nextGeneration(name))
}

func day(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.DateOnly) }
