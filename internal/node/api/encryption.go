package api

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// encryptionProtocol is the first that only releases with encrypted volumes speak.
const encryptionProtocol = 4

// mayEncrypt refuses a service with ways to unlock it while an older node might make its volume, and ignore those.
func (s *server) mayEncrypt(ctx context.Context, unlock []string) error {
	if len(unlock) == 0 {
		return nil
	}
	l, err := s.look(ctx)
	if err == nil && l.GetProtocol() < encryptionProtocol {
		return fail(errcode.Conflict, "upgrade and start all nodes; holdfast cluster security shows their versions",
			"not all nodes are known to have encrypted volumes")
	}
	return err
}
