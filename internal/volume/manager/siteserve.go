package manager

import (
	"context"
	"crypto/ed25519"

	"google.golang.org/protobuf/proto"
)

// DoForSite does a request of package sitepb, in the calling fiber. site is the key that this machine has proved, and
// caller the one that the other side has. The manager decides what that key may do.
func (m *Manager) DoForSite(
	ctx context.Context, site, caller ed25519.PublicKey, q proto.Message,
) (proto.Message, error) {
	return nil, Unavailable.Errorf("this machine does not have that site now")
}
