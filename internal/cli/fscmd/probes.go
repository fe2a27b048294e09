package fscmd

import (
	"context"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// awaitProbes waits until the chosen members have looked at a new resource: the cluster refuses orders before that.
// After its limit, that refusal says why.
func (r run) awaitProbes(ctx context.Context, only []string) error {
	end := time.Now().Add(kit.CallLimit)
	unknown := func(m *v1.ClusterFSMount) bool { return m.GetState() == "unknown" }
	return r.Wait(ctx, func(*kit.Progress) (bool, error) {
		err := r.find(ctx, r.fs.GetVolume())
		return !slices.ContainsFunc(r.chosen(only), unknown) || time.Now().After(end), err
	})
}
