//go:build linux

package guardd

import (
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard"
)

// notePermit tells agents whether the machine may be restarted.
func notePermit(o Options) error {
	path := filepath.Join(o.RunDir, guard.RestartPermit)
	if o.MayRestart {
		return os.WriteFile(path, nil, 0o600)
	}
	return os.RemoveAll(path)
}
