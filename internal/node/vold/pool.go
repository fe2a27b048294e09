package vold

import (
	"context"
	"encoding/json"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/volume/pool"
)

// poolPatience keeps a disk of the pool that hangs from holding up all other disks.
const poolPatience = 10 * time.Second

// activatePool returns the shared paths, with the pool's slices under the names that they have now.
func (v *vold) activatePool(shared []string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), poolPatience)
	defer cancel()
	err := pool.Pool{StateDir: v.StateDir}.Activate(ctx, shared, func(next []string) error {
		shared = next
		text, err := json.Marshal(next)
		if err != nil {
			return err
		}
		return atomicfile.Write(v.statePath(sharedName), text, 0o600)
	})
	if err != nil {
		v.Log.Warn("a part of the pool can't be used", "error", err)
	}
	return shared
}
