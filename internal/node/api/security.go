package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// Keys and certificates: showing them, and replacing them.

func (s *clusterServer) Rotate(
	ctx context.Context, req *connect.Request[v1.RotateRequest],
) (*connect.Response[v1.RotateResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	rotate := &statepb.Rotate{Node: l.local.Node}
	c := &statepb.Command{Change: &statepb.Command_Rotate{Rotate: rotate}}
	offline := req.Msg.GetOfflineAuthority()
	switch req.Msg.GetWhat() {
	case v1.Rotatable_ROTATABLE_HEARTBEAT_KEY:
		rotate.What = statepb.Rotate_WHAT_HEARTBEAT_KEY
		rotate.Next, err = s.nextSecret(ctx, l, rotate.What)
	case v1.Rotatable_ROTATABLE_AUTHORITY:
		if l.rotatesTo(offline) {
			return connect.NewResponse(&v1.RotateResponse{}), nil
		}
		rotate.What = statepb.Rotate_WHAT_AUTHORITY
		rotate.Next, err = s.nextAuthority(ctx, l, offline)
	case v1.Rotatable_ROTATABLE_CERTIFICATES:
		rotate.What = statepb.Rotate_WHAT_CERTIFICATES
		err = l.maySign(offline)
	case v1.Rotatable_ROTATABLE_SITE_KEY:
		seed := &statepb.ChangeSites_LaterSeed{LaterSeed: randomBytes(ed25519.SeedSize)}
		c = sitesCommand(&statepb.ChangeSites{What: seed})
	default:
		err = fail(CodeBadRequest, "", "say what to rotate: the heartbeat key, the authority, "+
			"the nodes' certificates, or the site's key")
	}
	if err != nil {
		return nil, err
	}
	if err := s.submit(ctx, c); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.RotateResponse{}), nil
}

func (s *server) nextSecret(ctx context.Context, l *look, what statepb.Rotate_What) (*statepb.Secret, error) {
	r := health.RotationOf(l.State, what)
	if r.GetPhase() != statepb.RotationPhase_ROTATION_PHASE_UNSPECIFIED {
		return nil, fail(CodeConflict, "holdfast cluster security shows its progress",
			"a rotation is under way already")
	}
	if !l.quorum() {
		return nil, fail(CodeNoQuorum, "", "no quorum: %s can't change anything now", l.local.Node)
	}
	next, err := s.b.MakeSecret(ctx, what, state.Generation(r)+1)
	return next, Answered(err)
}

func (s *server) nextAuthority(ctx context.Context, l *look, offline []byte) (*statepb.Secret, error) {
	if err := l.mayAnswerRequests(offline); err != nil {
		return nil, err
	}
	if len(offline) == 0 {
		return s.nextSecret(ctx, l, statepb.Rotate_WHAT_AUTHORITY)
	}
	generation, _, err := identity.InspectAuthority(l.GetCluster().GetUuid(), offline)
	if err != nil {
		return nil, fail(CodeBadRequest, "", "the next authority: %v", err)
	}
	if generation <= state.Generation(l.GetAuthority()) {
		return nil, fail(CodeConflict, "", "that authority is not a new one: name a new directory for the next one")
	}
	sum := sha256.Sum256(offline)
	return &statepb.Secret{Generation: generation, Fingerprint: sum[:], Certificate: offline, Offline: true}, nil
}

// rotatesTo says whether the rotation under way is the one to this offline authority.
func (l *look) rotatesTo(offline []byte) bool {
	r, uuid := l.GetAuthority(), l.GetCluster().GetUuid()
	goal := cmp.Or(r.GetNext(), r.GetCurrent())
	if r.GetPhase() == statepb.RotationPhase_ROTATION_PHASE_UNSPECIFIED || !goal.GetOffline() {
		return false
	}
	_, wanted, _ := identity.InspectAuthority(uuid, goal.GetCertificate()) // checked when the rotation began
	_, shown, err := identity.InspectAuthority(uuid, offline)
	return err == nil && bytes.Equal(shown, wanted)
}

// mayAnswerRequests: only newer releases carry the certificates of keyless nodes.
func (l *look) mayAnswerRequests(offline []byte) error {
	refused := state.NeedCredentialsProtocol(l.State)
	if refused != nil && len(offline)+len(state.KeylessNodes(l.State)) > 0 {
		return fail(refused.Code, "", "nodes without ca.key need a signature from elsewhere, but %v", refused)
	}
	return nil
}

// maySign refuses to begin a renewal that nobody could end.
func (l *look) maySign(offline []byte) error {
	if len(offline) == 0 && state.Signer(l.State) == "" {
		return fail(CodeConflict, "name the directory that has it with --authority DIR",
			"no member has the authority's key, ca.key")
	}
	if len(offline) > 0 {
		_, fingerprint, err := identity.InspectAuthority(l.GetCluster().GetUuid(), offline)
		if err != nil || !bytes.Equal(fingerprint, l.signingAuthority()) {
			return fail(CodeConflict, "use the directory of the last rotate-authority",
				"that is not the present authority of this cluster")
		}
	}
	return l.mayAnswerRequests(offline)
}

// signingAuthority returns its fingerprint. The log may be ahead of this node's files, but lacks the first authority.
func (l *look) signingAuthority() []byte {
	current := l.GetAuthority().GetCurrent().GetCertificate()
	if _, fingerprint, err := identity.InspectAuthority(l.GetCluster().GetUuid(), current); err == nil {
		return fingerprint
	}
	return l.local.Authority
}

func (s *clusterServer) Certify(
	ctx context.Context, req *connect.Request[v1.CertifyRequest],
) (*connect.Response[v1.CertifyResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	node := req.Msg.GetNode()
	request := state.OpenRequest(l.State, node)
	c := &statepb.Certify{Node: node, Request: request, Certificates: req.Msg.GetCertificates()}
	to := identity.Principal{Kind: identity.KindNode, Name: node, ClusterUUID: l.GetCluster().GetUuid(),
		Generation: l.GetCertificates()[state.CertificateOf(node)]}
	if _, _, err := identity.CheckAnswer(c.Certificates, to, c.Request, l.signingAuthority()); err != nil {
		return nil, fail(CodeStale, "", "the certificate for %s: %v", echoed(node), err)
	}
	if err := s.submit(ctx, &statepb.Command{Change: &statepb.Command_Certify{Certify: c}}); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.CertifyResponse{}), nil
}

func (s *clusterServer) Security(
	ctx context.Context, _ *connect.Request[v1.SecurityRequest],
) (*connect.Response[v1.SecurityResponse], error) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	resp := &v1.SecurityResponse{
		Source: l.source(), Protocol: max(l.GetProtocol(), 1), Lineage: l.GetLineage(),
		HeartbeatKey:         l.facts().Rotation(statepb.Rotate_WHAT_HEARTBEAT_KEY),
		Authority:            l.facts().Rotation(statepb.Rotate_WHAT_AUTHORITY),
		AuthorityFingerprint: hex.EncodeToString(l.local.Authority),
		Credentials:          state.Credentials(l.State), SiteKey: l.siteKey(),
	}
	if !l.local.AuthorityEnds.IsZero() {
		resp.AuthorityEndsMs = l.local.AuthorityEnds.UnixMilli()
	}
	for _, name := range state.SortedKeys(l.GetNodes()) {
		st := l.GetStandings()[name]
		resp.Nodes = append(resp.Nodes, &v1.NodeSecurity{
			Node: name, Version: st.GetVersion(), ProtocolMin: st.GetProtocolMin(), ProtocolMax: st.GetProtocolMax(),
			HeartbeatKey: st.GetHeartbeatSends(), Authority: st.GetAuthorityUses(),
			CertificateEndsMs: st.GetCertificateEndsMs(), Keyless: st.GetKeyless(),
			CertificateRequest: state.OpenRequest(l.State, name), Absent: state.MemberOf(l.State, name) == nil,
			CertificateGeneration: l.GetCertificates()[state.CertificateOf(name)],
		})
	}
	return connect.NewResponse(resp), nil
}

func (l *look) siteKey() *v1.RotationInfo {
	if l.GetSites() == nil {
		return nil
	}
	info := &v1.RotationInfo{Generation: uint64(1 + len(l.GetSites().GetLaterSeeds()))}
	if sites := state.SitesWithOldKey(l.State); len(sites) > 0 {
		info.Progress = "waiting for site " + strings.Join(sites, ", ") + ", which may still accept the old key"
	}
	return info
}
