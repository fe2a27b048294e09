package statedir

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
)

// JoinFailure says what to do about an error of [Join].
func JoinFailure(err error) error {
	f := &failure.Error{Code: errcode.Unreachable, Message: "no member has let this machine join: " + err.Error(),
		Next: "nothing was changed; check that a member is reachable over TCP, and retry with the same token"}
	switch {
	case errors.Is(err, peer.ErrToken):
		f = &failure.Error{Code: errcode.Usage, Message: err.Error(),
			Next: "holdfast node token NODE on a member makes one"}
	case errors.Is(err, peer.ErrRefused):
		f = &failure.Error{Code: errcode.Conflict, Message: err.Error()}
	case errors.Is(err, errTokenSpent):
		f.Message, f.Next = err.Error(), "fix that, and make a new token with holdfast node token NODE on a member"
	case errors.Is(err, errNotEmpty):
		f = &failure.Error{Code: errcode.Conflict, Message: err.Error(),
			Next: "if this machine has left its cluster, move the directory aside and retry"}
	}
	return f
}

var errTokenSpent = errors.New("the token is used up, but the state directory could not be written")

var errNotEmpty = errors.New("is not empty: this machine may be a node already; nothing was changed")

// Join makes this machine a node with a token, and writes its state directory.
func Join(ctx context.Context, token, stateDir string) (node, cluster string, err error) {
	inv, err := peer.ParseToken(token)
	if err != nil {
		return "", "", err
	}
	if identity.Occupied(stateDir) {
		return "", "", fmt.Errorf("%s %w", stateDir, errNotEmpty)
	}
	applicant, err := identity.NewApplicant()
	if err != nil {
		return "", "", err
	}
	r, err := peer.Enroll(ctx, inv, applicant)
	if err != nil {
		return "", "", err
	}
	err = applicant.Write(filepath.Clean(stateDir), identity.Enrolled{
		Node: r.GetNode(), ClusterName: r.GetClusterName(), ClusterUUID: r.GetClusterUuid(), Lineage: r.GetLineage(),
		Certificate: r.GetCertificate(), Authority: r.GetAuthority(), AuthorityKey: r.GetAuthorityKey(),
		Key: identity.Key{Generation: r.GetHeartbeatKeyGeneration(), Secret: r.GetHeartbeatKey()}, Nodes: r.GetNodes(),
		GuardIncarnation: r.GetGuardIncarnation(),
	})
	if err != nil {
		return "", "", fmt.Errorf("%w: %w", errTokenSpent, err)
	}
	return r.GetNode(), r.GetClusterName(), nil
}
