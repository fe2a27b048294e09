package trust

import (
	"bytes"
	"crypto/subtle"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

const (
	tokenPrefix = "hfsite1."
	tokenSum    = 4 // bytes that tell a token which was copied wrongly
)

func EncodeToken(t *sitepb.Token) string {
	b, _ := proto.Marshal(t) // its strings were checked
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(b, Digest(b)[:tokenSum]...))
}

// DecodeToken ignores the white space that copying adds.
func DecodeToken(text string) (*sitepb.Token, error) {
	text, ours := strings.CutPrefix(strings.Join(strings.Fields(text), ""), tokenPrefix)
	b, err := base64.RawURLEncoding.DecodeString(text)
	t, end := &sitepb.Token{}, len(b)-tokenSum
	if !ours || err != nil || end < 0 || !bytes.Equal(Digest(b[:end])[:tokenSum], b[end:]) ||
		proto.Unmarshal(b[:end], t) != nil || t.Site == nil {
		return nil, calls.Invalid.Errorf(
			"that is not a complete pairing token: copy all that holdfast replica pair has " +
				"printed at the other site")
	}
	return t, nil
}

// Invitations of a site that have not expired.
func Invitations(s *recordpb.Site, now time.Time) []*recordpb.Invitation {
	return slices.DeleteFunc(slices.Clone(s.GetInvitations()), func(i *recordpb.Invitation) bool {
		return !now.Before(i.Expires.AsTime())
	})
}

// Redeem the secret of a token, once, for a new peer.
func Redeem(next *recordpb.Group, p *recordpb.Peer, secret []byte, now time.Time) error {
	hash := Digest(secret)
	valid := Invitations(next.Site, now)
	i := slices.IndexFunc(valid, func(i *recordpb.Invitation) bool {
		return subtle.ConstantTimeCompare(i.Hash, hash) == 1
	})
	if i < 0 {
		return calls.Refused.Errorf("the token has expired, or was used: holdfast replica pair there makes a new one")
	}
	next.Site.Invitations = slices.Delete(valid, i, i+1)
	return AddPeer(next, p)
}
