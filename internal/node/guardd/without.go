//go:build linux

package guardd

import (
	"log/slog"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
)

// StopProtected ends what guard protects as guard would, for a clusterd whose
// guard is gone.
func StopProtected(log *slog.Logger, runDir string, what []*guardpb.Protect, within time.Duration) error {
	s, err := newStopper(log, runDir)
	if err != nil {
		return err
	}
	defer s.close()
	_, err = s.stop(&guard.Stop{Protected: what, Within: within})
	return err
}
