//go:build linux

package vold

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// runDirName is the file that names the run directory of the daemons that used the state directory last.
const runDirName = "run-dir"

// claimState keeps other daemons from this host's identity, for as long as the result is open. With it they would take
// the host's disk groups for their own, while its iod still writes there.
func (v *vold) claimState() (*os.File, error) {
	own, err := filepath.Abs(v.RunDir)
	if err != nil {
		return nil, err
	}
	dir, err := os.Open(v.statePath(""))
	if err != nil {
		return nil, err
	}
	locked := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) == unix.EWOULDBLOCK
	last, _ := os.ReadFile(v.statePath(runDirName))
	if locked || keeper.ServesApart(string(last), own) { // an iod outlives its vold
		dir.Close()
		return nil, fmt.Errorf("%w: the daemons in %s use %s; stop them first, or give this one another --state-dir",
			supervise.ErrRunning, last, v.StateDir)
	}
	if string(last) == own {
		return dir, nil
	}
	if err := atomicfile.Write(v.statePath(runDirName), []byte(own), 0o600); err != nil {
		v.Log.Warn("the state directory does not note its run directory", "error", err) // a full disk stops no volume
	}
	return dir, nil
}
