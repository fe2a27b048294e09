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
const RefusalAdvice = "repair that; if block devices are the cause, you can also unmount and detach their volumes"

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
	release(o) // a process that was killed may have held requests back before
	o.Log.Error("iod and vold go on with the older program, since iod can't be replaced safely: "+RefusalAdvice+
		"; then restart volumed", "error", err)
	refusal := filepath.Join(o.RunDir, refusalName)
	if err := atomicfile.WriteVolatile(refusal, []byte(err.Error()), 0o600); err != nil {
		o.Log.Warn("holdfast upgrade will wait for iod in vain", "error", err)
	}
	return false
}

// release the requests that are held back, since no new iod comes to do that.
func release(o Options) {
	if o.Release == nil {
		return
	}
	if err := o.Release(); err != nil {
		o.Log.Warn("requests of block devices may still be held back: restart volumed", "error", err)
	}
}

// Refusal says why the keeper has left the old iod running; empty: it has not.
func Refusal(runDir string) string {
	text, _ := os.ReadFile(filepath.Join(runDir, refusalName))
	return string(text)
}

// ForgetRefusal before the keeper is restarted, so that an old one is not taken for the new keeper's.
func ForgetRefusal(runDir string) { _ = os.Remove(filepath.Join(runDir, refusalName)) }
