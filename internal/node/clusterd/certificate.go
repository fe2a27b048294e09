//go:build linux

package clusterd

import (
	"bytes"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
)

// This node's own certificate. With the authority's key it signs the next one itself. Without, it puts a request into
// its standing, and another member or an administrator answers through the log.

// renewAtStart comes before any connection: an older release refuses a certificate that has ended.
func (n *node) renewAtStart() {
	if !n.id.RenewalDue() || n.id.Keyless() {
		return
	}
	n.life.tell = n.id.AuthorityDue()
	if err := n.id.Renew(); err != nil {
		n.log.Error("this node can't renew its certificate; it tries again", "error", err)
	}
}

// certificateStep returns the change of files that is due, or nil.
func (n *node) certificateStep(s *statepb.State) fileStep {
	_, signer := n.id.Authorities()
	round := s.GetCertificateRound()
	due := n.id.RenewalDue() && n.now() >= n.life.renewAfter
	wanted := due || n.life.round < round || signer < n.id.AuthorityGeneration()
	renewed := func() {
		n.life.round, n.life.request = round, nil
		if n.id.RenewalDue() { // the signer's clock is years behind this one, and its next answer would be no better
			n.life.renewAfter = n.now() + time.Hour
		}
	}
	if wanted {
		n.life.keyless = n.id.Keyless()
	}
	switch request := n.life.request; {
	case !n.life.keyless && n.id.AuthorityDue():
		// An arbiter of an older release goes by the authority's dates.
		return func() (func(), error) { return func() { n.life.tell = true }, n.id.ExtendAuthority() }
	case !wanted:
		n.life.request = nil
	case !n.life.keyless:
		return func() (func(), error) { return renewed, n.id.Renew() }
	case request == nil:
		return func() (func(), error) {
			made, err := identity.NewRequest()
			return func() { n.life.request = made }, err
		}
	case bytes.Equal(s.GetCertified()[n.id.Node].GetRequest(), request.Public):
		answer := s.GetCertified()[n.id.Node].GetCertificates()
		n.life.request = nil // if the answer does not fit, a new request gets another
		return func() (func(), error) {
			if err := n.id.Install(request, answer); err != nil {
				return nil, err
			}
			return func() {
				renewed()
				n.life.tell = true // the answer may have extended the authority
			}, nil
		}
	}
	return nil
}

// signStep answers the request of one keyless member, if that is this node's job.
func (n *node) signStep(s *statepb.State) fileStep {
	isSigner := state.Signer(s) == n.id.Node && !n.life.keyless && s.GetProtocol() >= state.CredentialsProtocol
	if !isSigner || n.id.AuthorityGeneration() != state.Generation(s.GetAuthority()) {
		return nil
	}
	for _, m := range s.GetView().GetMembers() {
		name := m.GetNode()
		request := state.OpenRequest(s, name)
		if len(request) == 0 || n.life.answered[string(request)] {
			continue
		}
		generation := s.GetCertificates()[state.CertificateOf(name)]
		formerEnd := time.UnixMilli(s.GetStandings()[name].GetCertificateEndsMs())
		return func() (func(), error) {
			authority, err := n.id.Authority()
			if err != nil {
				return nil, err
			}
			answer, err := authority.Answer(name, generation, request, formerEnd)
			return func() { n.certify(&statepb.Certify{Node: name, Request: request, Certificates: answer}) }, err
		}
	}
	return nil
}

func (n *node) certify(c *statepb.Certify) {
	n.life.answered[string(c.GetRequest())] = true
	n.propose(&statepb.Command{Change: &statepb.Command_Certify{Certify: c}})
}

// propose a command for whose outcome nobody waits.
func (n *node) propose(c *statepb.Command) { n.local = append(n.local, engine.Propose{Command: c}) }
