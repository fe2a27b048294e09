//go:build linux

package keeper

import (
	"context"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// refusalName is the file in the run directory that says why the keeper has left the old iod running.
const refusalName = "volumed.refusal"

// RefusalAdvice is what to do about a [Refusal].
const RefusalAdvice = "repair that, or unmount and detach the volumes that holdfast volume list shows with a device"

// mayRenew reports whether daemons that run an older program may be replaced: K6. An iod can't take SIGTERM back, so
// this is decided before.
func mayRenew(ctx context.Context, o Options, program string) bool {
	ForgetRefusal(o.RunDir)
	if o.Drain == nil || !supervise.Replaced(filepath.Join(o.RunDir, IodLockName), program) {
		return true
	}
	err := o.Drain(ctx)
	if err == nil {
		return true
	}
	o.Log.Error("iod and vold go on with the older program, since block devices would get errors: "+RefusalAdvice+
		", and restart volumed", "error", err)
	refusal := filepath.Join(o.RunDir, refusalName)
	if err := atomicfile.WriteVolatile(refusal, []byte(err.Error()), 0o600); err != nil {
		o.Log.Warn("holdfast upgrade will wait for iod in vain", "error", err)
	}
	return false
}

// Refusal says why the keeper has left the old iod running; empty: it has not.
func Refusal(runDir string) string {
	text, _ := os.ReadFile(filepath.Join(runDir, refusalName))
	return string(text)
}

// ForgetRefusal before the keeper is restarted, so that an old one is not taken for the new keeper's.
func ForgetRefusal(runDir string) { _ = os.Remove(filepath.Join(runDir, refusalName)) }
