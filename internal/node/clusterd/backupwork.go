//go:build linux

package clusterd

import (
	"context"
	"path/filepath"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/backupwork"
)

var _ api.BackupBackend = (*backend)(nil)

func (b *backend) WorkOnBackups(ctx context.Context, q *v1.BackupWorkRequest, show func(string)) (
	*v1.BackupWorkResponse, error,
) {
	return backupwork.Run(ctx, filepath.Join(b.n.o.RunDir, APISocket), q, show)
}
