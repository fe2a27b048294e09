package vold

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/health"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

// healthEvery is how often disks are asked. On some of them a SMART command holds up all other requests.
const healthEvery = 5 * time.Minute

func (v *vold) health() manager.Health {
	if v.Health.Failing != nil || v.OnlyFiles {
		return v.Health
	}
	monitor := health.Open(health.System)
	var inUse sync.Mutex
	context.AfterFunc(v.life, func() {
		inUse.Lock()
		defer inUse.Unlock()
		monitor.Close()
	})
	failing := func(ctx context.Context, paths []string) (reasons map[string]string) {
		v.loop.Outside(func() {
			inUse.Lock()
			defer inUse.Unlock()
			if v.life.Err() == nil {
				reasons = monitor.Failing(ctx, paths)
			}
		})
		return reasons
	}
	return manager.Health{Failing: failing, Every: healthEvery}
}
